// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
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
