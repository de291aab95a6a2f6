// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Scope;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReadWriteLock;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

@EnabledIfEnvironmentVariable(named = "HOLDFAST_ADDRESS", matches = ".+")
@Timeout(60)
class HoldfastClientTest {
  private static final LockOptions DEFAULTS = LockOptions.defaults();
  private static HoldfastClient client;
  private final String key = UUID.randomUUID().toString();

  @BeforeAll
  static void connect() {
    client = HoldfastClient.builder().connectTimeout(Duration.ofMinutes(1)).build();
  }

  @AfterAll
  static void disconnect() {
    client.close();
  }

  private boolean isFree() {
    return client.acquireAsync(key, DEFAULTS.withWait(Duration.ZERO))
        .thenCompose(HeldLock::releaseAsync)
        .handle((result, failure) -> failure == null)
        .join();
  }

  @Test
  void viewIsReentrantAndBelongsToItsThread() {
    client.asLock(key).lock();
    assertTrue(client.asLock(key).tryLock());
    Throwable failure = CompletableFuture.runAsync(client.asLock(key)::unlock, task -> new Thread(task).start())
        .handle((result, thrown) -> thrown.getCause())
        .join();
    assertInstanceOf(IllegalMonitorStateException.class, failure);
    client.asLock(key).unlock();
    assertFalse(isFree());
    client.asLock(key).unlock();
    assertTrue(isFree());
  }

  @Test
  void readerCannotUpgrade() {
    ReadWriteLock view = client.asReadWriteLock(key);
    view.readLock().lock();
    assertThrows(SelfWaitException.class, view.writeLock()::lock);
    assertThrows(IllegalMonitorStateException.class, view.writeLock()::unlock);
    view.readLock().unlock();
  }

  @Test
  void threadGetsAnotherOwnerAfterItsLastRelease() throws InterruptedException {
    HeldLock first = client.acquire(key);
    first.releaseAsync().join();
    try (HeldLock second = client.acquire(key)) {
      assertNotEquals(first.owner(), second.owner());
    }
  }

  @Test
  void interruptAndTimeoutLeaveNothingHeld() throws InterruptedException {
    HeldLock holder = client.acquireAsync(key, DEFAULTS).join();
    assertThrows(CompletionException.class,
        client.acquireAsync(key, DEFAULTS).orTimeout(50, TimeUnit.MILLISECONDS)::join);
    CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS).execute(Thread.currentThread()::interrupt);
    assertThrows(InterruptedException.class, () -> client.acquire(key));
    holder.close();
    client.acquire(key, DEFAULTS.withWait(Duration.ofSeconds(20))).close();
  }

  @Test
  void lossSurvivesTryWithResourcesAndStopsReentry() {
    LockLostException loss = assertThrows(LockLostException.class, () -> {
      client.withLock(key, DEFAULTS.withMaxHold(Duration.ofSeconds(1)), lock -> {
        lock.whenLost().join();
        assertThrows(LockLostException.class, () -> client.acquire(key));
        lock.ensureHeld();
        return null;
      });
    });
    assertEquals(LossReason.MAX_HOLD, loss.reason());
  }

  @Test
  void callbacksMayBlock() {
    client.acquireAsync(key, DEFAULTS).thenAccept(HeldLock::close).join();
    assertTrue(isFree());
  }

  @Test
  void badKeysLeaveOtherLocksHeld() throws InterruptedException {
    try (HeldLock lock = client.acquire(key)) {
      for (String bad : List.of("\ud800", "k".repeat(32 << 20), "")) {
        assertThrows(InvalidArgumentException.class, () -> client.acquire(bad));
      }
      assertTrue(lock.isHeld());
    }
  }

  @Test
  void closeFailsWaitersAndObservers() throws InterruptedException {
    HoldfastClient other = HoldfastClient.create();
    HeldLock leadership = other.campaign(key, "first");
    CompletableFuture<HeldLock> waiter = other.campaignAsync(key, "second");
    LeaderObserver observer = other.observe(key);
    assertEquals(Optional.of(new Leader("first", leadership.token())), observer.next());
    other.close();
    assertFalse(leadership.isHeld());
    assertInstanceOf(IllegalStateException.class, assertThrows(CompletionException.class, waiter::join).getCause());
    assertThrows(IllegalStateException.class, observer::next);
  }

  @Test
  void traceparentComesFromTheCurrentSpan() {
    String trace = "1".repeat(32);
    String span = "2".repeat(16);
    SpanContext context = SpanContext.create(trace, span, TraceFlags.getSampled(), TraceState.getDefault());
    try (Scope scope = Span.wrap(context).makeCurrent()) {
      LockRequest request = LockRequest.of("", List.of(key), DEFAULTS, false);
      assertEquals("00-" + trace + "-" + span + "-01", request.terms().getTraceparent());
    }
  }
}
