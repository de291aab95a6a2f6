// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.concurrent.locks.Lock;

/**
 * A reentrant {@link Lock} on one key that tells the calling thread about its hold. Conditions are not supported.
 *
 * <p>{@code unlock} throws {@link LockLostException} if the lock was lost, and {@link IllegalMonitorStateException} if
 * this thread has not locked it.
 *
 * <p>Locking a lost lock again throws {@link LockLostException}, unless such a call, {@link #isHeldByCurrentThread} or
 * {@link #token} has already reported the loss. From then on the thread waits for the key as a new owner. Unlock a lost
 * lock anyway: that frees the key before its lease ends.
 */
public interface FencedLock extends Lock {
  /** Whether this thread has locked the key and has not lost it. It reads the clock and does no I/O. */
  boolean isHeldByCurrentThread();

  /** How many times this thread has locked the key without unlocking it. It is zero after a loss. */
  default int getHoldCount() {
    return isHeldByCurrentThread() ? 1 : 0;
  }

  /**
   * This thread's fencing token; see {@link HeldLock#token}.
   *
   * @throws IllegalMonitorStateException if this thread has not locked the key
   * @throws LockLostException if it has lost it
   */
  long token();
}
