// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;

/** A key as a {@link Lock}. It has no state, so all views of a key are interchangeable. */
record LockView(HoldfastClient client, String key, LockOptions options) implements Lock {
  private static final Duration UNLIMITED = Duration.ofNanos(BootClock.FOREVER);

  record Pair(Lock readLock, Lock writeLock) implements ReadWriteLock {}

  @Override
  public void lock() {
    client.acquireUninterruptibly(key, options.withWait(UNLIMITED));
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    client.acquire(key, options.withWait(UNLIMITED));
  }

  @Override
  public boolean tryLock() {
    return client.tryAcquire(key, options).isPresent();
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    try {
      client.acquire(key, options.withWait(Duration.ofNanos(Math.max(unit.toNanos(time), 0))));
      return true;
    } catch (LockBusyException e) {
      return false;
    }
  }

  @Override
  public void unlock() {
    client.threadLocks.get()
        .find(key, lock -> lock.keys().size() == 1
            && !lock.request.scoped()
            && lock.request.terms().getMode() == options.template.getMode())
        .orElseThrow(() -> new IllegalMonitorStateException("this thread does not hold '" + key + "'"))
        .close();
  }

  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("a distributed lock has no conditions");
  }
}
