// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.Test;

class ReentryTest extends DaemonTestBase {
  private static final LockOptions BRIEF = DEFAULTS.withMaxHold(Duration.ofSeconds(1));

  @Test
  void nonReentrantCallsNeitherReenterNorAreReentered() throws InterruptedException {
    try (HeldLock job = client.acquire("k", DEFAULTS.withoutReentry())) {
      assertTrue(client.tryAcquire("k").isEmpty());
      assertThrows(InvalidArgumentException.class,
          () -> client.acquire("k", DEFAULTS.withoutReentry().withOwner(job.owner())));
    }
    try (HeldLock outer = client.acquire("k")) {
      assertTrue(client.tryAcquire("k", DEFAULTS.withoutReentry()).isEmpty());
    }
    Lock view = client.asLock("k", DEFAULTS.withoutReentry());
    view.lock();
    assertFalse(view.tryLock());
    view.unlock();
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void waitingPoolWorkerRunsNoOtherTaskInsideItsLock() throws InterruptedException {
    HeldLock blocker = client.acquireAsync("busy", DEFAULTS).join();
    CountDownLatch finish = new CountDownLatch(1);
    CountDownLatch occupied = new CountDownLatch(1);
    // The pool's other worker is kept busy, so that it cannot steal the task.
    ForkJoinPool.commonPool().submit(() -> {
      occupied.countDown();
      return finish.await(60, TimeUnit.SECONDS);
    });
    occupied.await();
    CompletableFuture<Boolean> entered = new CompletableFuture<>();
    ForkJoinPool.commonPool().submit(() -> client.withLock("k", lock -> {
      CompletableFuture.runAsync(() -> entered.complete(client.tryAcquire("k").isPresent()));
      assertThrows(LockBusyException.class, () -> client.acquire("busy", DEFAULTS.withWait(Duration.ofMillis(200))));
      finish.countDown();
      return Futures.join(entered);
    }));
    assertFalse(entered.join());
    blocker.close();
  }

  @Test
  void taskThatAWorkerRunsWhileItWaitsForAFutureIsAnotherOwner() throws InterruptedException {
    try (ForkJoinPool pool = poolWithoutSpareWorkers()) {
      pool.submit(() -> client.withLock("k", lock -> {
        Thread holder = Thread.currentThread();
        FencedLock view = client.asFencedLock("k");
        CompletableFuture.runAsync(() -> {
          assertEquals(holder, Thread.currentThread());
          assertFalse(view.isHeldByCurrentThread());
          assertFalse(view.tryLock());
          assertFalse(assertDoesNotThrow(() -> view.tryLock(10, TimeUnit.MILLISECONDS)));
          assertThrows(SelfWaitException.class, view::lock);
          assertDoesNotThrow(() -> client.withLock("other", outer -> client.withLock("other", HeldLock::token)));
        }, pool).join();
        assertTrue(view.isHeldByCurrentThread());
        return client.withLock("k", HeldLock::token);
      })).join();
    }
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void taskThatAWorkerRunsWhileItWaitsDoesNotWaitForANonReentrantLockBeneathIt() {
    try (ForkJoinPool pool = poolWithoutSpareWorkers()) {
      pool.submit(() -> client.withLock("k", DEFAULTS.withoutReentry(), lock -> CompletableFuture.runAsync(
          () -> assertThrows(SelfWaitException.class, () -> client.acquire("k")), pool).join())).join();
    }
  }

  @Test
  void workerOfAStoppedPoolWaitsForALockWithoutSpinning() throws InterruptedException {
    HeldLock blocker = client.acquireAsync("k", DEFAULTS).join();
    CompletableFuture<Thread> worker = new CompletableFuture<>();
    try (ForkJoinPool pool = new ForkJoinPool(1)) {
      pool.execute(() -> {
        pool.shutdownNow();
        worker.complete(Thread.currentThread());
        client.asLock("k").lock();
        client.asLock("k").unlock();
      });
      long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(20);
      Thread.State state;
      while ((state = worker.join().getState()) != Thread.State.WAITING && System.nanoTime() < deadline) {
        Thread.sleep(10);
      }
      blocker.close();
      assertEquals(Thread.State.WAITING, state);
    }
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void workerWaitsForALockEvenIfItsPoolCannotReplaceIt() {
    HeldLock blocker = client.acquireAsync("k", DEFAULTS).join();
    try (ForkJoinPool pool = poolWithoutSpareWorkers()) {
      pool.submit(() -> {
        assertThrows(LockBusyException.class, () -> client.acquire("k", DEFAULTS.withWait(Duration.ofMillis(200))));
        blocker.close();
        return client.lead("k", "value", HeldLock::token);
      }).join();
    }
    assertTrue(daemon.isFree("k"));
  }

  private static ForkJoinPool poolWithoutSpareWorkers() {
    return new ForkJoinPool(
        1, ForkJoinPool.defaultForkJoinWorkerThreadFactory, null, false, 0, 1, 1, null, 60, TimeUnit.SECONDS);
  }

  @Test
  void semaphoreLimitsTheTasksOfOneDispatcher() throws InterruptedException {
    DistributedSemaphore semaphore = client.semaphore("s", 3);
    List<HeldLock> permits = List.of(semaphore.acquire(), semaphore.acquire(), semaphore.acquire());
    assertTrue(semaphore.tryAcquire().isEmpty());
    CompletableFuture<Long> fourth =
        semaphore.withPermitAsync(DEFAULTS, permit -> CompletableFuture.completedFuture(permit.token()));
    CompletableFuture.runAsync(permits.get(0)::close).join();
    fourth.join();
    assertTrue(semaphore.withPermit(permit -> semaphore.tryAcquire()).isEmpty());
    assertThrows(InvalidArgumentException.class, () -> semaphore.acquire(DEFAULTS.withOwner(permits.get(1).owner())));
    assertThrows(InvalidArgumentException.class, () -> client.semaphore("s", 0));
  }

  @Test
  void reentryNeedsNoDaemon() throws IOException, InterruptedException {
    LockOptions options = DEFAULTS.withReconnectGrace(Duration.ofSeconds(30));
    HeldLock outer = client.acquire("k", options);
    daemon.kill();
    client.acquire("k").close();
    client.acquire("k", DEFAULTS.withShared()).close();
    HeldLock inner = client.acquireAsync("k", DEFAULTS.withOwner(outer.owner())).join();
    assertEquals(outer.token(), inner.token());
    assertThrows(InvalidArgumentException.class, () -> client.acquire("k", DEFAULTS.withLease(Duration.ofMillis(1))));
    outer.close();
    daemon.start();
    assertFalse(daemon.isFree("k"));
    inner.close();
    assertTrue(daemon.isFree("k"));
  }

  @Test
  void localAndRemoteReentriesAreReleasedInAnyOrder() throws InterruptedException {
    List<HeldLock> locks = List.of(
        client.acquire("k"),
        client.acquire("k"),
        client.acquireAll(List.of("j", "k"), DEFAULTS),
        client.acquire("k", DEFAULTS.withLease(Duration.ofSeconds(40))));
    for (int index : List.of(0, 3, 2, 1)) {
      assertFalse(daemon.isFree("k"));
      locks.get(index).close();
    }
    assertTrue(daemon.isFree("k") && daemon.isFree("j"));
  }

  @Test
  void threadDoesNotEnterAKeyThatAnotherTaskHoldsAsItsOwner() throws InterruptedException {
    HeldLock outer = client.acquire("outer");
    for (HoldfastClient other : List.of(client, daemon.client())) {
      try (HeldLock guest = other.acquireAsync("k", DEFAULTS.withOwner(outer.owner())).join()) {
        assertTrue(client.tryAcquire("k").isEmpty());
        assertTrue(guest.isHeld());
      }
      assertTrue(daemon.becomesFree("k"));
    }
    assertEquals(outer.owner(), client.acquire("k").owner());
  }

  @Test
  void nestedAcquireTreatsItsOwnersOtherWorkAsARivalInEveryMode() throws InterruptedException {
    HeldLock outer = client.acquire("outer");
    for (HoldfastClient other : List.of(client, daemon.client())) {
      for (LockOptions mode : List.of(DEFAULTS, DEFAULTS.withShared(), DEFAULTS.withPermits(2))) {
        try (HeldLock guest = other.acquireAsync("k", mode.withOwner(outer.owner())).join()) {
          assertTrue(client.tryAcquire("k").isEmpty());
          for (Duration wait : List.of(Duration.ZERO, Duration.ofMillis(100))) {
            assertThrows(
                LockBusyException.class, () -> client.acquireAll(List.of("outer", "k"), DEFAULTS.withWait(wait)));
          }
          assertTrue(guest.isHeld());
        }
        assertTrue(daemon.becomesFree("k"));
      }
    }
    assertFalse(daemon.isFree("outer"));
    outer.close();
    assertTrue(daemon.becomesFree("outer"));
  }

  @Test
  void multiKeyReentryWaitsForItsOwnersOtherWork() throws InterruptedException {
    HeldLock outer = client.acquire("outer");
    HeldLock guest = daemon.client().acquire("k", DEFAULTS.withOwner(outer.owner()));
    client.acquire("timer", BRIEF.withoutReentry()).whenLost().thenRun(guest::close);
    try (HeldLock both = client.acquireAll(List.of("outer", "k"), DEFAULTS)) {
      assertEquals(outer.token(), both.token());
      assertTrue(both.tokens().get(1) > guest.token());
    }
  }

  @Test
  void readerCannotUpgradeInAMultiKeyAcquire() throws InterruptedException {
    client.acquire("k", DEFAULTS.withShared());
    assertThrows(SelfWaitException.class,
        () -> client.acquireAll(List.of("j", "k"), DEFAULTS.withWait(Duration.ofSeconds(10))));
  }

  @Test
  void retryInsideALockDoesNotInheritTheInterruptedCallsGrant() throws InterruptedException {
    client.acquire("outer");
    HeldLock timer = client.acquire("timer", BRIEF.withoutReentry());
    daemon.freeze();
    Thread caller = Thread.currentThread();
    timer.whenLost().thenRun(caller::interrupt);
    assertThrows(InterruptedException.class, () -> client.acquire("k", DEFAULTS.withMinHold(Duration.ofHours(1))));
    CompletableFuture.runAsync(() -> {
      while (caller.getState() != Thread.State.WAITING) {
        Thread.yield();
      }
      daemon.thaw();
    });
    client.acquire("k", DEFAULTS.withWait(Duration.ofSeconds(10))).close();
    assertTrue(daemon.becomesFree("k"));
  }

  @Test
  void expiredLockDoesNotFailTheThreadsNextCall() throws InterruptedException {
    HeldLock other = client.acquire("other");
    HeldLock forgotten = client.acquire("k", BRIEF);
    forgotten.whenLost().join();
    try (HeldLock next = client.acquire("k")) {
      assertTrue(next.token() > forgotten.token());
      assertThrows(LockLostException.class, forgotten::close);
      assertFalse(daemon.isFree("k"));
    }
    other.close();
  }

  @Test
  void viewReportsAnExpiredLockAtUnlock() throws InterruptedException {
    Lock view = client.asLock("k", BRIEF);
    view.lock();
    assertTrue(daemon.becomesFree("k"));
    assertThrows(LockLostException.class, view::unlock);
    assertThrows(IllegalMonitorStateException.class, view::unlock);
  }

  @Test
  void expiredLocksAreGarbage() throws InterruptedException {
    WeakReference<HeldLock> first = new WeakReference<>(client.acquire("first", BRIEF));
    for (int i = 0; i < 300; i++) {
      client.acquire("k" + i, BRIEF);
    }
    while (first.get() != null) {
      System.gc();
      client.acquire("tick", BRIEF.withoutReentry()).whenLost().join();
    }
    assertTrue(daemon.isFree("first"));
  }
}
