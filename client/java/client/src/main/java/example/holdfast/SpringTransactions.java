// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Follows the calling thread's transaction if the application has spring-tx, an optional dependency. */
final class SpringTransactions {
  private static final boolean AVAILABLE = isAvailable();

  private SpringTransactions() {}

  static boolean isOpen() {
    // Synchronization is still active in afterCommit callbacks, but not in afterCompletion.
    return AVAILABLE
        && TransactionSynchronizationManager.isActualTransactionActive()
        && TransactionSynchronizationManager.isSynchronizationActive();
  }

  static boolean mayWrite() {
    return isOpen() && !TransactionSynchronizationManager.isCurrentTransactionReadOnly();
  }

  private static boolean isAvailable() {
    try {
      Class.forName("org.springframework.transaction.support.TransactionSynchronizationManager");
      return true;
    } catch (ClassNotFoundException e) {
      return false;
    }
  }

  /**
   * Warns unless the transaction has already committed, which Spring reveals only by skipping the callback. Those of a
   * client are equal, so that a transaction keeps one. Load this class only if a transaction is open.
   */
  record EarlyRelease(Warnings warnings, String key) implements TransactionSynchronization {
    static void register(Warnings warnings, String key) {
      TransactionSynchronizationManager.registerSynchronization(new EarlyRelease(warnings, key));
    }

    @Override
    public void beforeCompletion() {
      warnings.openTransaction(key);
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof EarlyRelease release && release.warnings == warnings;
    }

    @Override
    public int hashCode() {
      return warnings.hashCode();
    }
  }

  /** Releases a lock after its transaction. Load this class only if one is open. */
  record Release(HeldLock lock) implements TransactionSynchronization {
    static void register(HeldLock lock) {
      TransactionSynchronizationManager.registerSynchronization(new Release(lock));
      lock.transactional = true;
    }

    @Override
    public void beforeCommit(boolean readOnly) {
      lock.ensureHeld();
    }

    @Override
    public void afterCompletion(int status) {
      lock.transactional = false;
      try {
        lock.close();
      } catch (LockLostException e) {
        if (status != STATUS_ROLLED_BACK) {
          Log.warn("The " + lock + " was lost during the commit of its transaction.", e);
        }
      }
    }
  }
}
