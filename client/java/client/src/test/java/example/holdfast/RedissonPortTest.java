// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.locks.ReadWriteLock;
import org.junit.jupiter.api.Test;

/** What docs/migrating.md tells Redisson's users. */
class RedissonPortTest extends DaemonTestBase {
  @Test
  void theHoldCountFollowsThisThreadsLocks() {
    FencedLock lock = client.asFencedLock("k");
    lock.lock();
    lock.lock();
    assertEquals(2, lock.getHoldCount());
    lock.unlock();
    assertEquals(1, lock.getHoldCount());
    client.close();
    assertEquals(0, lock.getHoldCount());
    assertThrows(LockLostException.class, lock::unlock);
  }

  @Test
  void bothSidesOfAReadWriteLockTakeTheOptions() throws InterruptedException {
    ReadWriteLock pair = client.asReadWriteLock("k", DEFAULTS.withNote("catalog").withMaxHold(Duration.ZERO));
    pair.readLock().lock();
    assertEquals("catalog", client.inspect("k").holders().get(0).note());
    assertTrue(daemon.client().asReadWriteLock("k").readLock().tryLock());
    assertThrows(InvalidArgumentException.class, () -> client.asReadWriteLock("k", DEFAULTS.withShared()));
  }

  @Test
  void thereIsNeitherAnUpgradeNorADowngrade() {
    ReadWriteLock pair = client.asReadWriteLock("k");
    pair.readLock().lock();
    assertThrows(SelfWaitException.class, pair.writeLock()::tryLock);
    pair.readLock().unlock();
    pair.writeLock().lock();
    pair.readLock().lock();
    pair.writeLock().unlock();
    assertFalse(daemon.client().asReadWriteLock("k").readLock().tryLock());
  }
}
