// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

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
    assertThrows(LockLostException.class, lock::tryLock);
    assertFalse(lock.isHeldByCurrentThread());
    assertThrows(LockLostException.class, lock::token);
    assertThrows(LockLostException.class, lock::unlock);
    assertTrue(client.asFencedLock("k").tryLock());
  }

  @Test
  void aGuardedUnlockDoesNotBarTheThreadsNextTask() throws Exception {
    FencedLock lock = client.asFencedLock("k");
    lock.lock();
    lock.lock();
    long first = lock.token();
    lose("--immediate", "k");
    assertFalse(lock.isHeldByCurrentThread());
    assertTrue(lock.tryLock());
    assertTrue(lock.token() > first);
    lock.unlock();
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void everyViewReportsALossOnceAndKeepsTheKeyForItsWork() throws Exception {
    ReadWriteLock pair = client.asReadWriteLock("k");
    for (Lock lock : List.of(client.asFencedLock("k"), client.asLock("k"), pair.readLock(), pair.writeLock())) {
      lock.lock();
      lose("k");
      assertThrows(LockLostException.class, lock::tryLock);
      assertFalse(pair.writeLock().tryLock());
      assertThrows(LockLostException.class, lock::unlock);
      assertTrue(daemon.becomesFree("k"));
    }
  }

  @Test
  void aGuardedUnlockFreesAKeyThatTheDaemonStillRenews(@TempDir Path folder) throws Exception {
    try (Relay relay = new Relay(folder.resolve("relay"), daemon.address());
        HoldfastClient remote = HoldfastClient.builder()
            .addresses(relay.address).ttl(Duration.ofMinutes(1)).releaseOnDisconnect(true).build()) {
      FencedLock lock = remote.asFencedLock("k", DEFAULTS.withMaxHold(Duration.ZERO).withLease(Duration.ofSeconds(2)));
      lock.lock();
      CompletableFuture<?> lost = InternalTestAccess.whenEnded(List.of(remote), "k");
      relay.freeze();
      lost.get();
      relay.thaw();
      assertFalse(daemon.isFree("k"));
      assertFalse(lock.isHeldByCurrentThread());
      assertTrue(daemon.becomesFree("k"));
    }
  }

  private void lose(String... arguments) throws Exception {
    CompletableFuture<?> lost = InternalTestAccess.whenEnded(List.of(client), "k");
    daemon.cli(Stream.concat(Stream.of("force-release"), Stream.of(arguments)).toArray(String[]::new));
    lost.get();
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
