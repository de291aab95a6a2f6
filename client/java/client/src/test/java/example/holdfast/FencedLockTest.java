// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class FencedLockTest extends DaemonTestBase {
  @Test
  void onlyTheHoldingThreadHasAToken() throws InterruptedException {
    FencedLock lock = client.asFencedLock("k");
    assertThrows(IllegalMonitorStateException.class, lock::token);
    lock.lock();
    assertTrue(lock.isHeldByCurrentThread());
    assertEquals(client.inspect("k").holders().get(0).token(), lock.token());
    assertFalse(CompletableFuture.supplyAsync(lock::isHeldByCurrentThread, task -> new Thread(task).start()).join());
    lock.unlock();
    assertFalse(lock.isHeldByCurrentThread());
  }

  @Test
  void itSeesTheThreadsOtherLocksButCannotUnlockRunningWork() throws InterruptedException {
    FencedLock lock = client.asFencedLock("k");
    client.withLock(List.of("j", "k"), DEFAULTS, held -> {
      assertEquals(held.tokens().get(1), lock.token());
      return null;
    });
    client.withLock("k", held -> assertThrows(IllegalMonitorStateException.class, lock::unlock));
    for (LockOptions options : List.of(DEFAULTS.withShared(), DEFAULTS.withoutReentry())) {
      assertFalse(client.<Boolean, RuntimeException>withLock("k", options, held -> lock.isHeldByCurrentThread()));
    }
  }

  @Test
  void anExpiredLockIsNotSilentlyTakenAgain() {
    FencedLock lock = client.asFencedLock("k", DEFAULTS.withMaxHold(Duration.ofSeconds(1)));
    lock.lock();
    assertTrue(daemon.becomesFree("k"));
    assertFalse(lock.isHeldByCurrentThread());
    assertThrows(LockLostException.class, lock::token);
    assertThrows(LockLostException.class, lock::tryLock);
    assertThrows(LockLostException.class, lock::unlock);
    assertTrue(client.asFencedLock("k").tryLock());
  }

  @Test
  void closingTheClientKeepsTheKeyUntilUnlock() {
    FencedLock lock = client.asFencedLock("k");
    lock.lock();
    client.close();
    assertFalse(daemon.isFree("k"));
    assertTrue(assertThrows(LockLostException.class, lock::unlock).isKeyKept());
    assertTrue(daemon.becomesFree("k"));
  }
}
