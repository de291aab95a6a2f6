// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

class LeaderLoopTest extends DaemonTestBase {
  @Test
  void theCallerGetsCheckedExceptionsAndErrors() {
    assertThrows(IOException.class, () -> client.lead("e", "a", term -> {
      throw new IOException();
    }));
    assertThrows(StackOverflowError.class, () -> client.lead("e", "a", term -> {
      throw new StackOverflowError();
    }));
    assertTrue(daemon.isFree("e"));
  }

  @Test
  void aTermNeverSharesTheOwnerOfItsThread() throws InterruptedException {
    assertNotEquals(client.acquire("outer").owner(), client.lead("e", "a", HeldLock::owner));
  }

  @Test
  void workThatWaitsForItsOwnElectionIsAnError() throws InterruptedException {
    LockOptions waits = DEFAULTS.withWait(Duration.ofSeconds(5));
    client.lead("e", "a", term -> {
      String message = assertThrows(SelfWaitException.class, () -> client.acquire("e", waits)).getMessage();
      assertTrue(message.contains("withOwner"), message);
      assertThrows(SelfWaitException.class, () -> client.acquireAll(List.of("k", "e"), waits.withoutReentry()));
      assertThrows(SelfWaitException.class, () -> client.acquire("e", waits.withOwner("0123456789abcdef")));
      assertThrows(SelfWaitException.class, () -> client.acquireSessionless("e", waits));
      assertThrows(SelfWaitException.class, () -> client.asLock("e").lock());
      assertThrows(SelfWaitException.class, () -> client.campaign("e", "b"));
      assertThrows(SelfWaitException.class, () -> client.lead("e", "b", inner -> null));
      assertThrows(SelfWaitException.class, () -> client.lead("f", "b", inner -> client.acquire("e", waits)));
      assertTrue(client.tryAcquire("e").isEmpty());
      long reentered =
          client.withLock("e", waits.withOwner(term.owner()), outer -> client.withLock("e", waits, HeldLock::token));
      assertEquals(term.token(), reentered);
      return null;
    });
    assertTrue(client.acquire("e", waits).isHeld());
  }

  @Test
  void aLossInterruptsTheWorkButNotTheCaller() throws Exception {
    AtomicInteger terms = new AtomicInteger();
    assertEquals("second", client.lead("e", "a", term -> {
      if (terms.incrementAndGet() == 1) {
        daemon.cli("force-release", "e");
        Thread.sleep(Long.MAX_VALUE);
      }
      return "second";
    }));
    assertFalse(Thread.interrupted());
  }
}
