// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

class SessionlessTest extends DaemonTestBase {
  @Test
  void optionsThatNeedASessionAreErrors() {
    Duration span = Duration.ofSeconds(5);
    for (LockOptions options : List.of(DEFAULTS.withOwner("0123456789abcdef"), DEFAULTS.withMinHold(span),
        DEFAULTS.withHeartbeat(span), DEFAULTS.withReconnectGrace(span))) {
      assertThrows(InvalidArgumentException.class, () -> client.acquireSessionless("k", options));
    }
  }

  @Test
  void aNullArgumentIsNamed() throws InterruptedException {
    SessionlessLock lock = client.acquireSessionless("k", DEFAULTS);
    assertNamed("key", () -> client.acquireSessionless(null, DEFAULTS));
    assertNamed("options", () -> client.acquireSessionless("k", null));
    assertNamed("options", () -> client.tryAcquireSessionless("k", null));
    assertNamed("serialized", () -> client.restore(null));
    assertNamed("lease", () -> lock.renew(null));
    assertNamed("key", () -> client.inspect(null));
    assertNamed("key", () -> client.asFencedLock(null));
    assertNamed("election", () -> client.lead(null, "a", term -> null));
    assertNamed("value", () -> client.lead("e", null, term -> null));
  }

  private static void assertNamed(String name, Executable call) {
    assertEquals(name, assertThrows(NullPointerException.class, call).getMessage());
  }

  @Test
  void anInterruptedThreadCanRelease() throws InterruptedException {
    client = daemon.client(HoldfastClient.builder().name("web 1"));
    SessionlessLock lock = client.tryAcquireSessionless("k", DEFAULTS).orElseThrow();
    assertTrue(client.tryAcquireSessionless("k", DEFAULTS).isEmpty());
    assertEquals("web 1", client.inspect("k").holders().get(0).client().name());
    Thread.currentThread().interrupt();
    lock.release();
    assertTrue(Thread.interrupted());
    assertTrue(daemon.isFree("k"));
  }
}
