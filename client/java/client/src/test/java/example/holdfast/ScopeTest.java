// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

class ScopeTest extends DaemonTestBase {
  private static Throwable failureOf(CompletableFuture<?> future) {
    return assertThrows(CompletionException.class, future::join).getCause();
  }

  @Test
  void withLockReleasesAndPassesOnACheckedException() {
    assertThrows(IOException.class, () -> client.withLock("k", lock -> {
      assertFalse(daemon.isFree("k"));
      throw new IOException();
    }));
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void timeoutBeforeTheGrantRunsNothingAndHoldsNothing() throws InterruptedException {
    HeldLock blocker = client.acquire("k");
    AtomicBoolean ran = new AtomicBoolean();
    CompletableFuture<Boolean> result = client
        .withLockAsync("k", DEFAULTS, lock -> CompletableFuture.completedFuture(ran.getAndSet(true)))
        .orTimeout(50, TimeUnit.MILLISECONDS);
    assertInstanceOf(TimeoutException.class, failureOf(result));
    blocker.close();
    assertTrue(daemon.becomesFree("k"));
    assertFalse(ran.get());
  }

  @Test
  void cancelledResultKeepsTheKeyUntilTheWorkEnds() {
    CompletableFuture<Void> started = new CompletableFuture<>();
    CompletableFuture<Void> work = new CompletableFuture<>();
    CompletableFuture<Void> result = client.withLockAsync("k", DEFAULTS, lock -> {
      started.complete(null);
      return work;
    });
    started.join();
    result.cancel(true);
    assertFalse(daemon.isFreeWithin("k", Duration.ofMillis(200)));
    work.complete(null);
    assertTrue(daemon.becomesFree("k"));
  }

  @Test
  void asyncWorkThatFailsInAnyWayReleases() {
    assertInstanceOf(StackOverflowError.class, failureOf(client.withLockAsync("k", DEFAULTS, lock -> {
      throw new StackOverflowError();
    })));
    assertInstanceOf(NullPointerException.class, failureOf(client.withLockAsync("k", DEFAULTS, lock -> null)));
    assertInstanceOf(IOException.class,
        failureOf(client.withLockAsync("k", DEFAULTS, lock -> CompletableFuture.failedFuture(new IOException()))));
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void asyncWorkReportsALoss() {
    assertInstanceOf(LockLostException.class,
        failureOf(client.withLockAsync("k", DEFAULTS.withMaxHold(Duration.ofSeconds(1)), HeldLock::whenLost)));
  }

  @Test
  void grantForAnAbandonedChainIsUndoneWithItsMinimumHold() throws InterruptedException {
    HeldLock blocker = client.acquire("k");
    CompletableFuture<HeldLock> acquire = client.acquireAsync("k", DEFAULTS.withMinHold(Duration.ofHours(1)));
    acquire.thenAccept(HeldLock::close).cancel(false);
    blocker.close();
    while (!acquire.isDone()) { // a join would be a receiver
      Thread.yield();
    }
    assertTrue(acquire.isCancelled());
    assertTrue(daemon.becomesFree("k"));
  }

  @Test
  void chainWithAnotherReceiverGetsItsLock() throws InterruptedException {
    HeldLock blocker = client.acquire("k");
    CompletableFuture<HeldLock> acquire = client.acquireAsync("k", DEFAULTS);
    acquire.thenRun(() -> { }).cancel(false);
    CompletableFuture<Void> all = CompletableFuture.allOf(acquire);
    blocker.close();
    all.join();
    assertTrue(acquire.join().isHeld());
  }

  @Test
  void secondCloseDuringAMoveDoesNotCutTheReleaseShort() throws IOException, InterruptedException {
    HeldLock lock = client.acquire("k");
    daemon.stop();
    Thread first = new Thread(client::close);
    first.start();
    lock.whenLost().join();
    Thread second = new Thread(client::close);
    second.start();
    while (second.isAlive() && second.getState() != Thread.State.WAITING) {
      Thread.yield();
    }
    daemon.start();
    second.join();
    assertTrue(daemon.becomesFree("k"));
    first.join();
  }

  @Test
  void closeSignalsRunningWorkAndKeepsOnlyItsKey() throws InterruptedException {
    HeldLock plain = client.acquire("plain");
    HeldLock sharing = client.acquire("k", DEFAULTS.withLease(Duration.ofSeconds(2)));
    LockLostException loss = assertThrows(LockLostException.class, () -> client.withLock("k", lock -> {
      CompletableFuture<HeldLock> waiter = client.acquireAsync("k", DEFAULTS);
      client.close();
      assertTrue(lock.whenLost().join().isKeyKept());
      assertFalse(lock.isHeld());
      assertInstanceOf(IllegalStateException.class, failureOf(waiter));
      assertTrue(daemon.isFree("plain"));
      assertFalse(assertThrows(LockLostException.class, plain::close).isKeyKept());
      assertThrows(LockLostException.class, sharing::close);
      assertFalse(daemon.isFreeWithin("k", Duration.ofSeconds(3)), "the lease is still renewed");
      return null;
    }));
    assertEquals(LossReason.SESSION_CLOSED, loss.reason());
    assertTrue(loss.isKeyKept());
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void aHeartbeatAndAReleaseSucceedInABreakThatOutlastsTheirTimeout() throws Exception {
    HoldfastClient patient = daemon.client(HoldfastClient.builder().ttl(Duration.ofMinutes(1)));
    HeldLock kept = patient.acquire("kept", DEFAULTS.withHeartbeat(Duration.ofMinutes(1)));
    CompletableFuture<?> heartbeat = patient.withLock("k", lock -> {
      daemon.kill();
      return CompletableFuture.runAsync(kept::heartbeat);
    });
    heartbeat.get();
    daemon.start();
    assertTrue(daemon.becomesFree("k"));
    assertTrue(kept.isHeld());
  }
}
