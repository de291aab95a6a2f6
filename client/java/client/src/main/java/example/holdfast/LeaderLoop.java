// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.nio.channels.ClosedByInterruptException;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * One call of {@link HoldfastClient#lead}. The work has a thread of its own, because the interrupt that stops it after
 * a loss could not be told from one that cancels the loop.
 */
final class LeaderLoop<T, E extends Exception> {
  /** Lets a client run the work of one term at a time for each election. Thread-safe. */
  static final class Turns {
    private final Set<String> taken = new HashSet<>();

    synchronized void take(String election) throws InterruptedException {
      while (!taken.add(election)) {
        wait();
      }
    }

    synchronized void end(String election) {
      taken.remove(election);
      notifyAll();
    }
  }

  private final SessionPool sessions;
  private final Turns turns;
  private final LockRequest request;
  private final String election;
  private final LockedWork<T, E> work;

  LeaderLoop(SessionPool sessions, Turns turns, LockRequest request, LockedWork<T, E> work) {
    this.sessions = sessions;
    this.turns = turns;
    this.request = request;
    this.work = work;
    election = request.keys().get(0);
  }

  T run() throws E, InterruptedException {
    for (int failures = 0; ; TimeUnit.NANOSECONDS.sleep(Dialer.backoff(failures))) {
      ensureNotStopped(Thread.interrupted());
      HeldLock leadership;
      try {
        leadership = sessions.campaign(request).await();
      } catch (InvalidArgumentException | UnauthenticatedException | PermissionDeniedException e) {
        throw e;
      } catch (HoldfastException e) {
        if (++failures == 1) {
          Log.warn("The campaign for '" + election + "' failed and is retried: " + e.getMessage());
        }
        continue;
      }
      failures = 0;
      Term term = new Term(leadership);
      if (term.serve()) {
        return term.result();
      }
    }
  }

  private void ensureNotStopped(boolean interrupted) throws InterruptedException {
    if (sessions.isClosed()) {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
      throw SessionPool.closedError();
    }
    if (interrupted) {
      throw new InterruptedException();
    }
  }

  private final class Term {
    private final HeldLock leadership;
    private final CompletableFuture<Void> ended = new CompletableFuture<>(); // publishes the next two
    private T value;
    private Throwable failure;

    Term(HeldLock leadership) {
      this.leadership = leadership;
    }

    /** Runs the work and resigns. Returns whether the work ended while this process led. */
    boolean serve() throws InterruptedException {
      try {
        boolean interrupted = runWork();
        boolean counts = leadership.isHeld() && !interrupted;
        if (!counts && failure != null && !isCancellation(failure)) {
          Log.warn("The work of '" + election + "' failed after its term", failure);
        }
        ensureNotStopped(interrupted);
        return counts;
      } finally {
        resign();
      }
    }

    @SuppressWarnings("unchecked") // the work throws no other checked exception
    T result() throws E {
      if (failure instanceof Error error) {
        throw error;
      }
      if (failure != null) {
        throw (E) failure;
      }
      return value;
    }

    /** Returns when the work has ended, with whether this thread was interrupted. */
    private boolean runWork() {
      Thread worker = new Thread(this::takeTurnAndWork, "holdfast-leader-" + election);
      worker.start();
      boolean interrupted = false;
      try {
        Futures.get(CompletableFuture.anyOf(ended, leadership.whenEnded()));
      } catch (InterruptedException e) {
        interrupted = true;
      }
      if (!ended.isDone()) {
        worker.interrupt();
      }
      Futures.join(ended);
      return Thread.interrupted() || interrupted;
    }

    private void takeTurnAndWork() {
      try {
        turns.take(election);
        try {
          if (leadership.isHeld() && !Thread.currentThread().isInterrupted()) {
            value = work.run(leadership);
          }
        } finally {
          turns.end(election);
        }
      } catch (Throwable e) { // also an Error, which the caller must see
        failure = e;
      } finally {
        ended.complete(null);
      }
    }

    private void resign() {
      boolean held = leadership.isHeld(); // else the loss has been logged
      try {
        leadership.close();
      } catch (HoldfastException e) {
        if (held) {
          Log.warn("Resigning from '" + election + "' failed: " + e.getMessage());
        }
      }
    }

    private boolean isCancellation(Throwable thrown) {
      Throwable cause = thrown.getCause() == null ? thrown : thrown.getCause();
      return thrown instanceof LockLostException
          || cause instanceof InterruptedException
          || cause instanceof ClosedByInterruptException;
    }
  }
}
