// SPDX-License-Identifier: Apache-2.0

package example.holdfast.shedlock;

import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.HoldfastClient;
import example.holdfast.LockOptions;
import java.time.Duration;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/** ShedLock's own suite, with no test excluded. */
@EnabledIfEnvironmentVariable(named = "HOLDFAST_ADDRESS", matches = ".+")
class HoldfastLockProviderTest extends AbstractExtensibleLockProviderIntegrationTest {
  private static HoldfastClient client;

  @BeforeAll
  static void connect() throws InterruptedException {
    client = HoldfastClient.builder().connectTimeout(Duration.ofMinutes(1)).build();
    client.acquire("warm-up").close();
  }

  @AfterAll
  static void disconnect() {
    client.close();
  }

  @Override
  protected ExtensibleLockProvider getLockProvider() {
    return new HoldfastLockProvider(client);
  }

  @Override
  protected void assertLocked(String name) {
    assertTrue(client.tryAcquire(name).isEmpty());
  }

  @Override
  protected void assertUnlocked(String name) {
    // The wait allows for a late timer, and is shorter than what any of the suite's live locks has left.
    client.acquireAsync(name, LockOptions.defaults().withWait(Duration.ofSeconds(1))).join().close();
  }
}
