// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.SubmissionPublisher;
import org.junit.jupiter.api.Test;

class UnprotectedWorkTest extends DaemonTestBase {
  @Test
  void workThatReturnsAnUnfinishedFutureWarnsOnce() throws Exception {
    try (LoggedWarnings warnings = new LoggedWarnings()) {
      client.withLock("k", lock -> CompletableFuture.completedFuture(1));
      client.withLock("k", lock -> "text");
      assertEquals(List.of(), warnings.containing("withLockAsync"));
      client.withLock("k", lock -> new CompletableFuture<>());
      client.withLock("k", lock -> new CompletableFuture<>());
      assertEquals(1, warnings.containing("withLockAsync").size());
      daemon.client().withLock("k", lock -> new SubmissionPublisher<>());
      assertEquals(1, warnings.containing("withLockAsync").size());
    }
  }

  @Test
  void aPoolsNextTaskWarnsIfItReentersButANestedCallDoesNot() throws Exception {
    ExecutorService pool = Executors.newSingleThreadExecutor();
    try (LoggedWarnings warnings = new LoggedWarnings()) {
      try (HeldLock outer = client.acquire("nested")) {
        assertEquals(outer.token(), client.withLock("nested", HeldLock::token));
      }
      client.withLock("nested", lock -> client.withLock("nested", HeldLock::token));
      assertEquals(List.of(), warnings.containing("withoutReentry"));
      for (int task = 0; task < 3; task++) {
        assertTrue(pool.submit(() -> client.tryAcquire("export")).get().isPresent());
      }
      assertEquals(1, warnings.containing("withoutReentry").size());
    } finally {
      pool.shutdown();
    }
  }
}
