// SPDX-License-Identifier: Apache-2.0

package example.holdfast.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.DaemonTestBase;
import example.holdfast.FencedLock;
import example.holdfast.InvalidArgumentException;
import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeoutException;
import org.junit.jupiter.api.Test;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

class HoldfastLockRegistryTest extends DaemonTestBase {
  @Test
  void executeLockedExcludesOtherProcessesAndReenters() throws InterruptedException {
    HoldfastLockRegistry registry = new HoldfastLockRegistry(client);
    HoldfastLockRegistry other = new HoldfastLockRegistry(daemon.client());
    registry.executeLocked("k", () -> {
      long token = registry.obtain("k").token();
      assertEquals(token, registry.executeLocked("k", () -> registry.obtain("k").token()));
      assertThrows(TimeoutException.class, () -> other.executeLocked("k", Duration.ofMillis(10), () -> 0));
    });
    assertTrue(daemon.isFree("k"));
    assertThrows(InvalidArgumentException.class, () -> registry.obtain(new Object()));
  }

  @Test
  void aLockSurvivesADaemonCrash() throws Exception {
    FencedLock lock = new HoldfastLockRegistry(client).obtain("k");
    lock.lock();
    daemon.kill();
    daemon.start();
    assertFalse(daemon.isFree("k"));
    assertTrue(lock.isHeldByCurrentThread());
    lock.unlock();
  }

  @Test
  void aLostLockThatIsNeverUnlockedBarsNoLaterTask() throws Exception {
    HoldfastLockRegistry registry = new HoldfastLockRegistry(client);
    registry.obtain("k").lock();
    daemon.cli("force-release", "--immediate", "k");
    while (registry.obtain("k").isHeldByCurrentThread()) {
      Thread.sleep(10);
    }
    assertEquals("ran", registry.executeLocked("k", () -> "ran"));
  }

  @Test
  void theLeaderInitiatorNoticesALossAndLeadsAgain() throws Exception {
    BlockingQueue<String> events = new LinkedBlockingQueue<>();
    LockRegistryLeaderInitiator initiator =
        new LockRegistryLeaderInitiator(new HoldfastLockRegistry(client), new DefaultCandidate("me", "role") {
          @Override
          public void onGranted(Context context) {
            events.add("granted");
          }

          @Override
          public void onRevoked(Context context) {
            events.add("revoked");
          }
        });
    initiator.setHeartBeatMillis(20);
    initiator.start();
    try {
      assertEquals("granted", events.take());
      daemon.cli("force-release", "role");
      assertEquals("revoked", events.take());
      assertEquals("granted", events.take());
    } finally {
      initiator.stop();
    }
    assertTrue(daemon.becomesFree("role"));
  }
}
