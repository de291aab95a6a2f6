// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

class BackgroundReleaseTest extends DaemonTestBase {
  @Test
  void itIsOrderedBeforeOtherSessions() {
    client = daemon.client(HoldfastClient.builder().backgroundRelease(true));
    for (int i = 0; i < 200; i++) {
      client.tryAcquire("k", DEFAULTS.withReconnectGrace(Duration.ofMinutes(i % 2))).orElseThrow().close();
    }
    client.close();
    assertFalse(client.dialer.settings.releases().hasAny(List.of("k"), null));
  }

  @Test
  void itDoesNotSplitACallChain() throws InterruptedException {
    client = daemon.client(HoldfastClient.builder().backgroundRelease(true));
    HeldLock outer = client.acquire("outer");
    for (int i = 0; i < 50; i++) {
      List<String> keys = i % 2 == 0 ? List.of("inner") : List.of("outer", "inner");
      assertEquals(outer.owner(), client.withLock(keys, DEFAULTS.withWait(Duration.ZERO), HeldLock::owner));
    }
  }
}
