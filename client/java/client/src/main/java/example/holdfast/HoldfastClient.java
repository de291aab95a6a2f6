// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;

/**
 * Acquires distributed locks over one shared session, which it replaces if it ends. Thread-safe: create one for the
 * whole process.
 *
 * <pre>{@code
 * try (HeldLock lock = client.acquire("order:1001")) {
 *   submit(lock.token());
 * }
 * }</pre>
 *
 * <p>Blocking calls are reentrant within a thread. Each asynchronous call is a separate owner; use those for a lock
 * that outlives the current task of a pooled thread. Futures never complete on the I/O thread, so callbacks may block.
 * After a failure, an interrupt or a cancellation, nothing stays held.
 */
public final class HoldfastClient implements AutoCloseable {
  final ThreadLocal<ThreadLocks> threadLocks = ThreadLocal.withInitial(ThreadLocks::new);
  private final Set<LeaderObserver> observers = ConcurrentHashMap.newKeySet();
  private final Dialer dialer;
  private final SessionPool sessions;

  HoldfastClient(Settings settings) {
    dialer = new Dialer(settings);
    sessions = new SessionPool(dialer);
  }

  /** Creates a client from the HOLDFAST_* environment variables. */
  public static HoldfastClient create() {
    return builder().build();
  }

  public static ClientBuilder builder() {
    return new ClientBuilder();
  }

  /** Waits for an exclusive lock, which is lost after its max hold of 3 minutes by default. */
  public HeldLock acquire(String key) throws InterruptedException {
    return acquire(key, LockOptions.defaults());
  }

  /** Waits for the lock, and throws {@link LockBusyException} if the options' wait passes. */
  public HeldLock acquire(String key, LockOptions options) throws InterruptedException {
    return acquireAll(List.of(key), options);
  }

  /** Acquires 1 to 16 keys, all or none, without deadlock in any order. The lock is lost if any of its keys is. */
  public HeldLock acquireAll(List<String> keys, LockOptions options) throws InterruptedException {
    ThreadLocks own = threadLocks.get();
    return own.add(await(keys, own.nest(keys, options)));
  }

  /** Returns empty instead of waiting for another holder. */
  public Optional<HeldLock> tryAcquire(String key) {
    return tryAcquire(key, LockOptions.defaults());
  }

  /** Returns empty instead of waiting for another holder, whatever the options' wait. */
  public Optional<HeldLock> tryAcquire(String key, LockOptions options) {
    try {
      return Optional.of(acquireUninterruptibly(key, options.withWait(Duration.ZERO)));
    } catch (LockBusyException e) {
      return Optional.empty();
    }
  }

  /** Acquires as a separate owner. Cancelling or timing out the returned future withdraws the request. */
  public CompletableFuture<HeldLock> acquireAsync(String key, LockOptions options) {
    return acquireAllAsync(List.of(key), options);
  }

  /** The multi-key form of {@link #acquireAsync}. */
  public CompletableFuture<HeldLock> acquireAllAsync(List<String> keys, LockOptions options) {
    SessionPool.Acquisition acquisition = start(keys, options);
    CompletableFuture<HeldLock> future = new CompletableFuture<>();
    acquisition.result.whenCompleteAsync((lock, failure) -> {
      if (failure != null) {
        future.completeExceptionally(failure);
      } else if (!future.complete(lock)) {
        lock.startRelease();
      }
    }, dialer.settings.executor());
    future.whenComplete((lock, failure) -> {
      if (lock == null) {
        acquisition.cancel();
      }
    });
    return future;
  }

  /** A reentrant view of the key. Its {@code unlock} throws {@link LockLostException} if the lock was lost. */
  public Lock asLock(String key) {
    return asLock(key, LockOptions.defaults());
  }

  /** As {@link #asLock(String)}. The view's methods determine the wait. */
  public Lock asLock(String key, LockOptions options) {
    return new LockView(this, key, options);
  }

  /** A read-write view. A read lock taken inside the write lock keeps the key exclusive until both are released. */
  public ReadWriteLock asReadWriteLock(String key) {
    return new LockView.Pair(asLock(key, LockOptions.defaults().withShared()), asLock(key));
  }

  /**
   * Waits until the caller leads the election, and publishes the value to observers. Candidates are elected in order
   * of arrival. Leadership has no max hold: close the lock to resign.
   */
  public HeldLock campaign(String election, String value) throws InterruptedException {
    return await(List.of(election), candidacy(value));
  }

  /** The non-blocking form of {@link #campaign}. */
  public CompletableFuture<HeldLock> campaignAsync(String election, String value) {
    return acquireAsync(election, candidacy(value));
  }

  /** Follows the leaders of an election. */
  public LeaderObserver observe(String election) {
    LeaderObserver observer = new LeaderObserver(dialer, election, observers::remove);
    observers.add(observer);
    if (sessions.isClosed()) {
      observer.close();
    }
    return observer;
  }

  /** Releases all locks, which their handles report as lost, and fails waiting calls. */
  @Override
  public void close() {
    sessions.close();
    observers.forEach(LeaderObserver::close);
    dialer.close();
  }

  HeldLock acquireUninterruptibly(String key, LockOptions options) {
    ThreadLocks own = threadLocks.get();
    return own.add(HeldLock.join(start(List.of(key), own.nest(List.of(key), options)).result));
  }

  private static LockOptions candidacy(String value) {
    return LockOptions.defaults().withFifo().withMaxHold(Duration.ZERO).withNote(value);
  }

  private SessionPool.Acquisition start(List<String> keys, LockOptions options) {
    return sessions.acquire(LockRequest.of(dialer.settings.namespace(), keys, options), options.waitNanos);
  }

  private HeldLock await(List<String> keys, LockOptions options) throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    SessionPool.Acquisition acquisition = start(keys, options);
    try {
      return acquisition.result.get();
    } catch (ExecutionException e) {
      throw HeldLock.rethrown(e.getCause());
    } catch (InterruptedException e) {
      acquisition.cancel();
      throw e;
    }
  }
}
