// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class WaitingTest extends DaemonTestBase {
  private CompletableFuture<Void> passThrough(String key, Runnable work) {
    return client.withLockAsync(key, DEFAULTS, lock -> {
      work.run();
      return CompletableFuture.completedFuture(null);
    });
  }

  @Test
  void hotKeyServesItsWaitersInOrderAndFailsNoOtherKey() throws InterruptedException {
    HeldLock holder = daemon.client().acquire("hot");
    List<Integer> order = IntStream.range(0, 2500).boxed().toList();
    BlockingQueue<Integer> served = new LinkedBlockingQueue<>();
    List<CompletableFuture<Void>> waiters = order.stream().map(i -> passThrough("hot", () -> served.add(i))).toList();
    client.acquire("other").close();
    assertThrows(LockBusyException.class, () -> client.acquire("hot", DEFAULTS.withWait(Duration.ofMillis(50))));
    client.acquire("hot", DEFAULTS.withOwner(holder.owner())).close();
    client.acquireAsync("hot", DEFAULTS).cancel(false);
    holder.close();
    waiters.forEach(CompletableFuture::join);
    assertEquals(order, List.copyOf(served));
    assertTrue(daemon.isFree("hot"));
  }

  @Test
  void manyBusyKeysDoNotStarveOneThatBecomesFree() {
    HoldfastClient other = daemon.client();
    List<String> keys = IntStream.range(0, 2200).mapToObj(i -> "k" + i).toList();
    List<HeldLock> held =
        keys.stream().map(key -> other.acquireAsync(key, DEFAULTS)).toList().stream().map(Futures::join).toList();
    List<CompletableFuture<Void>> waiters = keys.stream().map(key -> passThrough(key, () -> { })).toList();
    passThrough("free", () -> { }).join();
    held.get(2199).close();
    waiters.get(2199).join();
    assertEquals(1, waiters.stream().filter(CompletableFuture::isDone).count());
    other.close();
    waiters.forEach(CompletableFuture::join);
  }

  @Test
  void observerDoesNotAnnounceADeposedLeaderAgain() throws IOException, InterruptedException {
    HeldLock deposed = client.campaign("e", "first");
    // A quiet observer inspects the election after one TTL.
    LeaderObserver observer = daemon.client(HoldfastClient.builder().ttl(Duration.ofSeconds(2))).observe("e");
    assertEquals("first", observer.next().orElseThrow().value());
    daemon.cli("force-release", "e");
    assertEquals(Optional.empty(), observer.next());
    client.campaignAsync("e", "second");
    CompletableFuture.delayedExecutor(3, TimeUnit.SECONDS).execute(deposed::releaseAsync);
    assertEquals("second", observer.next().orElseThrow().value());
  }

  @Test
  void missingDaemonErrorSaysHowToStartOne() {
    String address = daemon.address() + "-missing";
    ClientBuilder builder = HoldfastClient.builder().addresses(address).connectTimeout(Duration.ofMillis(200));
    try (HoldfastClient lonely = builder.build()) {
      for (UnavailableException failure : List.of(
          assertThrows(UnavailableException.class, () -> lonely.acquire("k")),
          assertThrows(UnavailableException.class, lonely.observe("k")::next))) {
        assertTrue(Stream.of(address, "holdfastd", "HOLDFAST_ADDRESS").allMatch(failure.getMessage()::contains));
      }
    }
  }
}
