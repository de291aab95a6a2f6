// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

/** Another owner held the lock for the whole wait. */
public final class LockBusyException extends HoldfastException {
  private static final long serialVersionUID = 1L;
  private final boolean deadlock;

  public LockBusyException(String message, boolean deadlock) {
    super(message);
    this.deadlock = deadlock;
  }

  /** Whether the wait was refused because it would have closed a cycle of owners. */
  public boolean isDeadlock() {
    return deadlock;
  }
}
