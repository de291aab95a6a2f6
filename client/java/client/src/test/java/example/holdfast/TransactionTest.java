// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

class TransactionTest extends DaemonTestBase {
  private final List<String> ends = new ArrayList<>();
  private final AbstractPlatformTransactionManager transactions = new AbstractPlatformTransactionManager() {
    @Override
    protected Object doGetTransaction() {
      return new Object();
    }

    @Override
    protected void doBegin(Object transaction, TransactionDefinition definition) {}

    @Override
    protected void doCommit(DefaultTransactionStatus status) {
      ends.add(isLocked() ? "commit under the lock" : "commit");
    }

    @Override
    protected void doRollback(DefaultTransactionStatus status) {
      ends.add(isLocked() ? "rollback under the lock" : "rollback");
    }
  };

  private boolean isLocked() {
    try (HeldLock probe = daemon.client().tryAcquire("k").orElse(null)) {
      return probe == null;
    }
  }

  @Test
  void theLockEndsAfterTheCommitEvenIfItWasClosed() throws Exception {
    TransactionStatus transaction = transactions.getTransaction(null);
    try (HeldLock lock = client.acquireForTransaction("k", DEFAULTS)) {
      assertEquals(lock.token(), client.acquireForTransaction("k", DEFAULTS).token());
    }
    transactions.commit(transaction);
    assertEquals(List.of("commit under the lock"), ends);
    assertFalse(isLocked());
  }

  @Test
  void theLockEndsAfterTheRollback() throws Exception {
    TransactionStatus transaction = transactions.getTransaction(null);
    client.acquireForTransaction("k", DEFAULTS);
    transactions.rollback(transaction);
    assertEquals(List.of("rollback under the lock"), ends);
    assertFalse(isLocked());
  }

  @Test
  void aLossRollsTheTransactionBack() throws Exception {
    TransactionStatus transaction = transactions.getTransaction(null);
    client.acquireForTransaction("k", DEFAULTS);
    client.close();
    assertThrows(LockLostException.class, () -> transactions.commit(transaction));
    assertEquals(List.of("rollback under the lock"), ends);
  }

  @Test
  void withoutATransactionNothingIsAcquired() {
    assertThrows(IllegalStateException.class, () -> client.acquireForTransaction("k", DEFAULTS));
    assertFalse(isLocked());
  }

  @Test
  void onlyAReleaseBeforeTheCommitWarns() throws Exception {
    try (LoggedWarnings warnings = new LoggedWarnings(); HeldLock outside = client.acquire("k")) {
      TransactionStatus transaction = transactions.getTransaction(null);
      assertEquals(outside.token(), client.withLock("k", HeldLock::token));
      client.semaphore("permits", 2).withPermit(HeldLock::token);
      client.acquireForTransaction("kept", DEFAULTS);
      TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
        @Override
        public void afterCommit() {
          client.tryAcquire("committed").orElseThrow().close();
        }
      });
      transactions.commit(transaction);
      assertEquals(List.of(), warnings.containing("transaction"));
      transaction = transactions.getTransaction(null);
      client.acquireAll(List.of("k", "early"), DEFAULTS).close();
      client.withLock("again", HeldLock::token);
      transactions.commit(transaction);
      List<String> logged = warnings.containing("transaction");
      assertTrue(logged.size() == 1 && logged.get(0).contains("'early'"), logged.toString());
    }
  }
}
