// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.Lock;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FrozenDaemonTest extends DaemonTestBase {
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private Relay relay;
  private HoldfastClient tested;

  @BeforeEach
  void startRelay(@TempDir Path folder) throws IOException {
    relay = new Relay(folder.resolve("relay"), daemon.address());
  }

  @AfterEach
  void stopRelay() {
    if (tested != null) {
      relay.thaw();
      tested.close();
      relay.close();
    }
    threads.shutdownNow();
  }

  private ClientBuilder relayFirst() {
    return HoldfastClient.builder().addresses(relay.address, daemon.address()).connectTimeout(Duration.ofMinutes(1));
  }

  private void awaitWaiter(String key) throws InterruptedException {
    while (client.inspect(key).waiterCount() == 0) {
      Thread.sleep(10);
    }
  }

  @Test
  void closeSignalsAndFailsCallsBeforeItFlushes() throws Exception {
    tested = relayFirst().backgroundRelease(true).ttl(Duration.ofMinutes(1)).build();
    client.acquire("busy");
    FencedLock working = tested.asFencedLock("work");
    working.lock();
    CompletableFuture<?> loss = tested.sessions.locksOn("work").get(0).whenLost();
    HeldLock released = tested.acquire("k");
    Future<?> waiter = tested.acquireAsync("busy", DEFAULTS);
    relay.freeze();
    released.close();
    LeaderObserver observer = tested.observe("k");
    List<Future<?>> waiting = List.of(waiter, threads.submit(() -> tested.inspect("k")),
        threads.submit(() -> tested.acquireSessionless("k", DEFAULTS)), threads.submit(observer::next));

    Future<?> closed = threads.submit(tested::close);
    loss.get();
    for (Future<?> call : waiting) {
      assertInstanceOf(IllegalStateException.class, assertThrows(ExecutionException.class, call::get).getCause());
    }
    assertThrows(IllegalStateException.class, () -> tested.tryAcquire("new"));
    assertTrue(tested.dialer.settings.releases().hasAny(List.of("k"), null), "the release was given up first");
    assertThrows(TimeoutException.class, () -> closed.get(1, SECONDS));
    relay.thaw();
    closed.get();
    assertThrows(LockLostException.class, working::unlock);
  }

  @Test
  void closeWaitsForAReleaseThatIsTheSessionsLastCall() throws Exception {
    tested = relayFirst().backgroundRelease(true).ttl(Duration.ofMinutes(1)).build();
    HeldLock released = tested.acquire("k");
    relay.freeze();
    released.close();
    Future<?> closed = threads.submit(tested::close);
    assertThrows(TimeoutException.class, () -> closed.get(2, SECONDS));
    relay.thaw();
    closed.get();
  }

  @Test
  void finishedWorkSucceedsInEveryFormAndKindOfSession() throws Exception {
    List<HoldfastClient> clients = List.of(
        daemon.client(HoldfastClient.builder().ttl(Duration.ofMinutes(1))),
        daemon.client(HoldfastClient.builder().ttl(Duration.ZERO)),
        daemon.client(HoldfastClient.builder().ttl(Duration.ofMinutes(1)).releaseOnDisconnect(true)),
        daemon.client(HoldfastClient.builder().reconnectGrace(Duration.ofMinutes(1))));
    CountDownLatch working = new CountDownLatch(4 * clients.size());
    CompletableFuture<String> frozen = new CompletableFuture<>();
    LockedWork<String, RuntimeException> work = lock -> {
      working.countDown();
      return frozen.join();
    };
    List<Future<String>> results = new ArrayList<>();
    for (HoldfastClient each : clients) {
      String prefix = clients.indexOf(each) + "/";
      results.add(threads.submit(() -> each.withLock(prefix + "scoped", work)));
      results.add(threads.submit(() -> each.semaphore(prefix + "permit", 1).withPermit(work)));
      results.add(each.withLockAsync(
          prefix + "async", DEFAULTS, lock -> CompletableFuture.supplyAsync(() -> work.run(lock), threads)));
      results.add(threads.submit(() -> {
        Lock view = each.asLock(prefix + "view");
        view.lock();
        String result = work.run(null);
        view.unlock();
        return result;
      }));
    }
    working.await();
    daemon.freeze();
    try {
      frozen.complete("done");
      for (Future<String> result : results) {
        assertEquals("done", result.get());
      }
    } finally {
      daemon.thaw();
    }
  }

  @Test
  void aBusyIoThreadDoesNotUseUpTheConnectTimeout() throws Exception {
    tested = HoldfastClient.builder().addresses(relay.address).connectTimeout(Duration.ofSeconds(5)).build();
    relay.freeze();
    // As in a slow start, that thread gets to the daemon's first response only after the timeout.
    tested.dialer.schedule(() -> {
      new CompletableFuture<>().completeOnTimeout(null, 6, SECONDS).join();
      tested.dialer.schedule(relay::thaw, SECONDS.toNanos(1) / 2);
    }, SECONDS.toNanos(1) / 2);
    Future<Boolean> acquired = threads.submit(() -> tested.tryAcquire("k").isPresent());
    Future<Boolean> inspected = threads.submit(() -> !tested.inspect("other").locked());
    Future<Boolean> observed = threads.submit(() -> tested.observe("other").next().isEmpty());
    assertTrue(acquired.get() && inspected.get() && observed.get());
  }

  @Test
  void anUnlimitedWaitRepeatsItsCommandAtTheNextAddress() throws Exception {
    tested = relayFirst().build();
    tested.inspect("k");
    relay.freeze();
    SessionlessLock lock =
        threads.submit(() -> tested.acquireSessionless("k", DEFAULTS.withPermits(2))).get(25, SECONDS);
    assertEquals(1, client.inspect("k").holderCount());
    assertTrue(relay.hasForwarded(HoldName.parse(lock.serialize()).owner()), "the first attempt names the owner");
  }

  @Test
  void aRenewalMovesOnWithinItsLeaseAndLeavesNoWaiterBehind() throws Exception {
    tested = relayFirst().build();
    HeldLock busy = client.acquire("busy");
    Future<SessionlessLock> waiter = threads.submit(() -> tested.acquireSessionless("busy", DEFAULTS));
    awaitWaiter("busy");
    SessionlessLock lock = tested.acquireSessionless("k", DEFAULTS.withLease(Duration.ofSeconds(9)));
    relay.freeze();
    lock.renew();
    busy.close();
    assertTrue(waiter.get(25, SECONDS).isHeld());
  }

  @Test
  void aRenewalOutlastsAPauseOfTheOnlyDaemon() throws Exception {
    tested = HoldfastClient.builder().addresses(relay.address).connectTimeout(Duration.ofSeconds(1)).build();
    SessionlessLock lock = tested.restore(client.acquireSessionless("k", DEFAULTS).serialize());
    relay.freeze();
    Future<Boolean> renewed = threads.submit(() -> {
      lock.renew();
      return lock.isHeld();
    });
    assertThrows(TimeoutException.class, () -> renewed.get(2, SECONDS));
    relay.thaw();
    assertTrue(renewed.get());
  }
}
