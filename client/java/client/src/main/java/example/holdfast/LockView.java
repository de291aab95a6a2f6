// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Types.Mode;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.function.Predicate;

/**
 * A key as a {@link Lock}. It has no state, so all views of a key are interchangeable. With {@code scoped}, the code
 * between lock and unlock counts as running work.
 */
record LockView(HoldfastClient client, String key, LockOptions options, boolean scoped) implements FencedLock {
  private static final Duration UNLIMITED = Duration.ofNanos(BootClock.FOREVER);

  record Pair(Lock readLock, Lock writeLock) implements ReadWriteLock {}

  @Override
  public void lock() {
    client.acquireUninterruptibly(key, options.withWait(UNLIMITED), scoped).viewed = true;
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    acquire(UNLIMITED);
  }

  @Override
  public boolean tryLock() {
    try {
      client.acquireUninterruptibly(key, options.withWait(Duration.ZERO), scoped).viewed = true;
      return true;
    } catch (LockBusyException e) {
      return false;
    }
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    try {
      acquire(Duration.ofNanos(Math.max(unit.toNanos(time), 0)));
      return true;
    } catch (LockBusyException e) {
      return false;
    }
  }

  @Override
  public void unlock() {
    client.threadLocks()
        .find(key, lock -> lock.keys().size() == 1
            && (lock.viewed || !lock.request.scoped())
            && lock.request.terms().getMode() == options.template.getMode())
        .orElseThrow(this::notHeld)
        .close();
  }

  @Override
  public boolean isHeldByCurrentThread() {
    boolean held = current().filter(HeldLock::isHeld).isPresent();
    if (!held) {
      client.threadLocks().lossReported(key);
    }
    return held;
  }

  @Override
  public int getHoldCount() {
    return isHeldByCurrentThread()
        ? (int) client.threadLocks().all(key).stream().filter(own()).filter(HeldLock::isHeld).count()
        : 0;
  }

  @Override
  public long token() {
    HeldLock lock = current().orElseThrow(this::notHeld);
    if (!isHeldByCurrentThread()) {
      lock.ensureHeld();
    }
    return lock.tokens().get(lock.keys().indexOf(key));
  }

  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("a distributed lock has no conditions");
  }

  private void acquire(Duration wait) throws InterruptedException {
    client.acquireInThread(List.of(key), options.withWait(wait), scoped).viewed = true;
  }

  private Optional<HeldLock> current() {
    return client.threadLocks().find(key, own());
  }

  /** A lock without reentry may belong to an earlier task of this thread, unless a view took it. */
  private Predicate<HeldLock> own() {
    List<HeldLock> reenterable = client.threadLocks().reenterable(List.of(key));
    return lock -> (lock.viewed || reenterable.contains(lock)) && covers(lock);
  }

  private boolean covers(HeldLock lock) {
    Mode held = lock.request.terms().getMode();
    Mode asked = options.template.getMode();
    return held == asked || (asked == Mode.MODE_SHARED && held != Mode.MODE_PERMIT);
  }

  private IllegalMonitorStateException notHeld() {
    return new IllegalMonitorStateException("this thread does not hold '" + key + "'");
  }
}
