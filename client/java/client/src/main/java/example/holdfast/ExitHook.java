// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Delays the JVM's exit for a session's undelivered releases. Then it closes the session if a remote daemon would keep
 * its keys for the TTL. Shutdown hooks run beside each other and the application's threads, so it leaves the session
 * open if any of them may still use a lock.
 */
final class ExitHook {
  // Enough for short hooks, such as that of a logging framework.
  private static final int POLLS = 12;
  private static final long POLL_INTERVAL = TimeUnit.MILLISECONDS.toNanos(20);

  private final ClientSession session;
  private final CompletableFuture<Void> closed;
  private Thread hook; // null unless registered; used by the I/O thread

  ExitHook(ClientSession session, CompletableFuture<Void> closed) {
    this.session = session;
    this.closed = closed;
  }

  void setEnabled(boolean enabled) {
    try {
      if (enabled && hook == null) {
        hook = new Thread(this::run, "holdfast-exit");
        hook.setDaemon(true); // so that the hooks of other sessions do not wait for it
        Runtime.getRuntime().addShutdownHook(hook);
      } else if (!enabled && hook != null) {
        Runtime.getRuntime().removeShutdownHook(hook);
        hook = null;
      }
    } catch (IllegalStateException e) {
      session.onExit(); // the hooks are running
    }
  }

  private void run() {
    session.onExit().join();
    if (session.terms().lingersAfterExit()) {
      closeIfUnused();
    }
  }

  private void closeIfUnused() {
    for (int poll = 0; poll < POLLS && !session.isIdle(); poll++) {
      if (applicationHasStopped()) {
        session.endAndRelease(new IllegalStateException("the JVM is exiting"));
        closed.copy().completeOnTimeout(null, StreamHealth.CLOSE_TIMEOUT, TimeUnit.NANOSECONDS).join();
        return;
      }
      LockSupport.parkNanos(POLL_INTERVAL);
    }
  }

  /** A daemon thread counts only if it has acquired one of the locks. */
  private boolean applicationHasStopped() {
    List<Thread> exiting = Thread.getAllStackTraces().keySet().stream().filter(ExitHook::awaitsHooks).toList();
    // Listed again, because only now is it certain that all hooks have started.
    Set<Thread> running = new HashSet<>(Thread.getAllStackTraces().keySet());
    running.removeIf(thread -> thread.isDaemon() || thread.getName().equals("DestroyJavaVM"));
    for (HeldLock lock : session.locks()) {
      if (lock.acquirer == null && lock.request.scoped()) {
        return false;
      }
      if (lock.acquirer != null && lock.acquirer.isAlive()) {
        running.add(lock.acquirer);
      }
    }
    return !exiting.isEmpty() && exiting.containsAll(running);
  }

  private static boolean awaitsHooks(Thread thread) {
    return Arrays.stream(thread.getStackTrace()).anyMatch(frame -> frame.getClassName().equals("java.lang.Shutdown"))
        && thread.getState() == Thread.State.WAITING;
  }
}
