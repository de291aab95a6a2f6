// SPDX-License-Identifier: Apache-2.0

package example.holdfast.shedlock;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.DaemonTestBase;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.junit.jupiter.api.Test;

class TaskProtectionTest extends DaemonTestBase {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Duration WEEK = Duration.ofDays(7);

  private SimpleLock lock(Duration atMost, Duration atLeast) {
    return new HoldfastLockProvider(client)
        .lock(new LockConfiguration(Instant.now(), "job", atMost, atLeast))
        .orElseThrow();
  }

  @Test
  void closedClientKeepsAndExtendsTheLockOfARunningTask() {
    SimpleLock lock = lock(HOUR, Duration.ZERO);
    client.close();
    SimpleLock extended = lock.extend(HOUR, Duration.ZERO).orElseThrow();
    assertFalse(daemon.isFreeWithin("job", Duration.ofMillis(200)));
    extended.unlock();
    assertTrue(daemon.isFree("job"));
  }

  @Test
  void poolWorkerRunsNoOtherTaskWhileItWaitsForTheLock() {
    try (ForkJoinPool pool = new ForkJoinPool(
        1, ForkJoinPool.defaultForkJoinWorkerThreadFactory, null, false, 0, 1, 1, null, 60, TimeUnit.SECONDS)) {
      pool.submit(() -> {
        CompletableFuture<Void> other = CompletableFuture.runAsync(() -> { }, pool);
        lock(HOUR, Duration.ZERO).unlock();
        assertFalse(other.isDone());
      }).join();
    }
  }

  @Test
  void lockSurvivesADaemonCrashByDefault() throws IOException {
    SimpleLock lock = lock(HOUR, Duration.ZERO);
    daemon.kill();
    daemon.start();
    assertFalse(daemon.isFree("job"));
    lock.extend(HOUR, Duration.ZERO).orElseThrow().unlock();
    assertTrue(daemon.isFree("job"));
  }

  @Test
  void unlockDuringAnOutageDoesNotFailTheTask() throws IOException {
    SimpleLock lock = lock(HOUR, Duration.ZERO);
    daemon.kill();
    assertDoesNotThrow(lock::unlock);
    daemon.start();
    assertTrue(daemon.becomesFree("job"));
  }

  @Test
  void aLostLockThatIsNeverUnlockedBarsNoLaterRun() throws IOException {
    lock(HOUR, Duration.ZERO);
    daemon.cli("force-release", "--immediate", "job");
    SimpleLock next = lock(HOUR, Duration.ZERO);
    assertFalse(daemon.isFree("job"));
    next.unlock();
    assertTrue(daemon.isFree("job"));
  }

  @Test
  void weekLongMinimumOutlivesTheTaskAndItsClient() {
    lock(WEEK, WEEK).unlock();
    assertFalse(daemon.isFree("job"));
    client.close();
    assertFalse(daemon.isFreeWithin("job", Duration.ofMillis(200)));
  }

  @Test
  void processKeepsWhatTheStoreCannotAndTakesItBackAfterAnOutage() throws IOException {
    new HoldfastLockProvider(client, Duration.ZERO)
        .lock(new LockConfiguration(Instant.now(), "job", HOUR, Duration.ZERO))
        .flatMap(lock -> lock.extend(WEEK, WEEK))
        .orElseThrow()
        .unlock();
    assertFalse(daemon.isFree("job"));
    daemon.kill();
    daemon.startEmpty();
    while (daemon.isFree("job")) {
      Thread.yield();
    }
    client.close();
    assertTrue(daemon.becomesFree("job"));
  }
}
