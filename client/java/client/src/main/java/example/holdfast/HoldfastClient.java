// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Lock.InspectRequest;
import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Types.Mode;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.function.Function;

/**
 * Acquires distributed locks over one shared session, which it replaces if it ends. Thread-safe: create one for the
 * whole process.
 *
 * <pre>{@code
 * Receipt receipt = client.withLock("order:1001", lock -> submit(lock.token()));
 * }</pre>
 *
 * <p>Blocking calls are reentrant within a thread, unless they use {@link LockOptions#withoutReentry}. Each
 * asynchronous call is a separate owner. Futures never complete on the I/O thread, so callbacks may block. After a
 * failure, an interrupt or a cancellation, nothing stays held.
 *
 * <p>This class and the locks, semaphores and observers that it returns are not final, so that tests can mock them.
 */
public class HoldfastClient implements AutoCloseable {
  private final ThreadLocal<ThreadLocks> threads = ThreadLocal.withInitial(ThreadLocks::new);
  final Dialer dialer;
  final SessionPool sessions;
  private final UnaryCalls unary;
  private final LeaderLoop.Turns turns = new LeaderLoop.Turns();
  private final Set<LeaderObserver> observers = ConcurrentHashMap.newKeySet();
  private final AtomicBoolean warnedOfPermitReentry = new AtomicBoolean();

  HoldfastClient(Settings settings) {
    dialer = new Dialer(settings);
    sessions = new SessionPool(dialer);
    unary = new UnaryCalls(dialer);
  }

  /** Creates a client from the HOLDFAST_* environment variables. */
  public static HoldfastClient create() {
    return builder().build();
  }

  public static ClientBuilder builder() {
    return new ClientBuilder(System.getenv());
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
    return notePlain(acquireInThread(keys, options, false), options);
  }

  /** As {@link #acquireForTransaction(List, LockOptions)}, for one key. */
  public HeldLock acquireForTransaction(String key, LockOptions options) throws InterruptedException {
    return acquireForTransaction(List.of(key), options);
  }

  /**
   * Acquires a lock that is released after this thread's Spring transaction has committed or rolled back, and not by
   * closing the lock or the client. If it is lost before the commit, the transaction rolls back with
   * {@link LockLostException}. Call it before the transaction's first read.
   *
   * @throws IllegalStateException if the thread has no transaction
   */
  public HeldLock acquireForTransaction(List<String> keys, LockOptions options) throws InterruptedException {
    if (!SpringTransactions.isOpen()) {
      throw new IllegalStateException("acquireForTransaction needs an open Spring transaction in this thread");
    }
    HeldLock lock = acquireInThread(keys, options, true);
    SpringTransactions.Release.register(lock);
    return lock;
  }

  /** Runs the work under an exclusive lock; see {@link #withLock(String, LockOptions, LockedWork)}. */
  public <T, E extends Exception> T withLock(String key, LockedWork<T, E> work) throws E, InterruptedException {
    return withLock(key, LockOptions.defaults(), work);
  }

  /**
   * Runs the work in this thread under the lock, and returns its result. The key stays held until the work returns,
   * even if the client is closed meanwhile. For work that returns a future, use {@link #withLockAsync}.
   *
   * @throws LockLostException if the lock was lost while the work ran
   */
  public <T, E extends Exception> T withLock(String key, LockOptions options, LockedWork<T, E> work)
      throws E, InterruptedException {
    return withLock(List.of(key), options, work);
  }

  /** The multi-key form of {@link #withLock(String, LockOptions, LockedWork)}. */
  public <T, E extends Exception> T withLock(List<String> keys, LockOptions options, LockedWork<T, E> work)
      throws E, InterruptedException {
    Objects.requireNonNull(work, "work");
    try (HeldLock lock = acquireInThread(keys, options, true)) {
      T result = work.run(lock);
      if (Futures.isUnfinished(result)) {
        dialer.settings.warnings().unfinishedWork(keys.get(0));
      }
      return result;
    }
  }

  /**
   * Acquires as a separate owner, starts the work, and releases when the work's stage completes. The result completes
   * after the release, as {@link #withLock(String, LockOptions, LockedWork)} would return or throw.
   *
   * <p>Cancelling or timing out the result withdraws a request that still waits. Work that has started keeps the key
   * until its own stage completes, so put a timeout on the result and not on that stage.
   */
  public <T> CompletableFuture<T> withLockAsync(
      String key, LockOptions options, Function<HeldLock, ? extends CompletionStage<T>> work) {
    return withLockAsync(List.of(key), options, work);
  }

  /** The multi-key form of {@link #withLockAsync(String, LockOptions, Function)}. */
  public <T> CompletableFuture<T> withLockAsync(
      List<String> keys, LockOptions options, Function<HeldLock, ? extends CompletionStage<T>> work) {
    Objects.requireNonNull(work, "work");
    return AsyncScope.run(start(keys, options, true), work, dialer.settings.executor());
  }

  /** A semaphore with 1 to 1,000 permits. All users of the key must give the same number. */
  public DistributedSemaphore semaphore(String key, int permits) {
    return new DistributedSemaphore(this, key, permits);
  }

  /** Returns empty instead of waiting for another holder. */
  public Optional<HeldLock> tryAcquire(String key) {
    return tryAcquire(key, LockOptions.defaults());
  }

  /** Returns empty instead of waiting for another holder, whatever the options' wait. */
  public Optional<HeldLock> tryAcquire(String key, LockOptions options) {
    try {
      return Optional.of(notePlain(acquireUninterruptibly(key, options.withWait(Duration.ZERO), false), options));
    } catch (LockBusyException e) {
      return Optional.empty();
    }
  }

  /**
   * Acquires as a separate owner. Cancelling or timing out the returned future withdraws the request. Prefer
   * {@link #withLockAsync}: a chain of stages that fails before it closes the lock leaves the key held.
   */
  public CompletableFuture<HeldLock> acquireAsync(String key, LockOptions options) {
    return acquireAllAsync(List.of(key), options);
  }

  /** The multi-key form of {@link #acquireAsync}. */
  public CompletableFuture<HeldLock> acquireAllAsync(List<String> keys, LockOptions options) {
    return new LockFuture(start(keys, options, false), dialer.settings.executor());
  }

  /** A reentrant view of the key. Its {@code unlock} throws {@link LockLostException} if the lock was lost. */
  public Lock asLock(String key) {
    return asLock(key, LockOptions.defaults());
  }

  /** As {@link #asLock(String)}. The view's methods determine the wait. */
  public Lock asLock(String key, LockOptions options) {
    return new LockView(this, key, options, false);
  }

  /**
   * A reentrant view of the key that also tells whether this thread holds it, and its token. The code between lock and
   * unlock is treated as the work of {@code withLock}: closing the client does not free its key.
   */
  public FencedLock asFencedLock(String key) {
    return asFencedLock(key, LockOptions.defaults());
  }

  /** As {@link #asFencedLock(String)}. The view's methods determine the wait. */
  public FencedLock asFencedLock(String key, LockOptions options) {
    return new LockView(this, Objects.requireNonNull(key, "key"), Objects.requireNonNull(options, "options"), true);
  }

  /** A read-write view. A read lock taken inside the write lock keeps the key exclusive until both are released. */
  public ReadWriteLock asReadWriteLock(String key) {
    return asReadWriteLock(key, LockOptions.defaults());
  }

  /** As {@link #asReadWriteLock(String)}, with options for both sides. They must not set a mode. */
  public ReadWriteLock asReadWriteLock(String key, LockOptions options) {
    if (options.template.getModeValue() != 0) {
      throw new InvalidArgumentException("a read-write lock's options cannot use withShared or withPermits");
    }
    return new LockView.Pair(asLock(key, options.withShared()), asLock(key, options));
  }

  /**
   * Waits until the caller leads the election, and publishes the value to observers. Candidates are elected in order
   * of arrival. Leadership has no max hold: close the lock to resign.
   */
  public HeldLock campaign(String election, String value) throws InterruptedException {
    LockOptions options = candidacy(value);
    threadLocks().checkNotLeading(List.of(election), options);
    return await(List.of(election), options, false);
  }

  /** The non-blocking form of {@link #campaign}. */
  public CompletableFuture<HeldLock> campaignAsync(String election, String value) {
    return acquireAsync(election, candidacy(value));
  }

  /**
   * Campaigns, and runs the work in a new thread while this process leads the election. That thread is interrupted if
   * the term is lost, the caller is interrupted or the client is closed. Nothing is released before the work has ended.
   *
   * <p>After a loss it logs what the work threw, and campaigns again. It outlasts outages of any length, also if no
   * daemon has started yet. If the work ends while it leads, it resigns and returns or throws what the work did.
   *
   * <p>A blocking call of the work that would wait for the election's key throws {@link SelfWaitException}.
   *
   * @throws InterruptedException if the caller was interrupted; it has resigned
   * @throws IllegalStateException if the client is closed
   * @throws HoldfastException if an argument is invalid, or the credentials or the policy refuse the campaign
   */
  public <T, E extends Exception> T lead(String election, String value, LockedWork<T, E> work)
      throws E, InterruptedException {
    Objects.requireNonNull(work, "work");
    Objects.requireNonNull(election, "election");
    LockOptions options = candidacy(value);
    LockRequest request = dialer.settings.request(List.of(election), options, true);
    ThreadLocks own = threadLocks();
    own.checkNotLeading(request.keys(), options);
    return new LeaderLoop<>(sessions, turns, request, own.asTermWork(threads, work)).run();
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

  /**
   * Returns who holds the key and who waits for it. It takes no lock and opens no session.
   *
   * @throws UnavailableException if no daemon or store responds for the connect timeout
   */
  public KeyState inspect(String key) throws InterruptedException {
    InspectRequest request = InspectRequest.newBuilder()
        .setNamespace(dialer.settings.namespace())
        .setKey(LockRequest.checkKey(key))
        .build();
    try (UnaryCalls.Exchange exchange = unary.open()) {
      exchange.awaitReleases(List.of(key));
      return KeyState.of(exchange
          .retry(0, () -> exchange.once(LockServiceGrpc.getInspectMethod(), request, CallTable.RESPONSE_TIMEOUT))
          .getState());
    }
  }

  /**
   * Waits like {@link #acquire(String, LockOptions)} for a lock that another process can take over. Each call is a new
   * owner. The lock lasts for its lease unless it is renewed, and at most for its max hold. An owner, a minimum hold, a
   * heartbeat and a reconnect grace are errors.
   */
  public SessionlessLock acquireSessionless(String key, LockOptions options) throws InterruptedException {
    SessionlessAcquire acquire = new SessionlessAcquire(unary, key, options);
    threadLocks().checkNotLeading(List.of(key), options);
    return acquire.run();
  }

  /** Returns empty instead of waiting for another holder, whatever the options' wait. */
  public Optional<SessionlessLock> tryAcquireSessionless(String key, LockOptions options) throws InterruptedException {
    Objects.requireNonNull(options, "options");
    try {
      return Optional.of(acquireSessionless(key, options.withWait(Duration.ZERO)));
    } catch (LockBusyException e) {
      return Optional.empty();
    }
  }

  /**
   * Returns the lock that {@link SessionlessLock#serialize} wrote, in any Holdfast library. It does no I/O, so the lock
   * does not count as held until it has been renewed.
   */
  public SessionlessLock restore(String serialized) {
    Objects.requireNonNull(serialized, "serialized");
    return new SessionlessLock(unary, HoldName.parse(serialized), Long.MIN_VALUE);
  }

  /**
   * Returns the address of a daemon that can grant locks now and accepts the client's credentials. It tries each
   * address once, and takes no lock.
   *
   * @throws HoldfastException if there is none
   */
  public String checkHealth() throws InterruptedException {
    return HealthCheck.run(unary);
  }

  /**
   * Fails waiting calls, and reports every lock as lost. Locks from {@code acquire} are released. Those of running
   * {@code withLock} and {@code withLockAsync} work stay held until it ends, which this method does not wait for.
   * It then waits for background releases, and leaves sessionless locks held.
   */
  @Override
  public void close() {
    CompletableFuture<Void> undone = unary.close();
    Runnable endSessions = sessions.close(undone);
    observers.forEach(LeaderObserver::close);
    // Only the following steps wait for a daemon, which may be silent.
    dialer.settings.releases().close();
    endSessions.run();
    Futures.join(undone);
  }

  ThreadLocks threadLocks() {
    return threads.get().ofRunningTask();
  }

  HeldLock acquireUninterruptibly(String key, LockOptions options, boolean scoped) {
    List<String> keys = List.of(key);
    return threadLocks().add(Futures.join(start(keys, nest(keys, options), scoped).result), options.reentrant);
  }

  HeldLock acquireInThread(List<String> keys, LockOptions options, boolean scoped) throws InterruptedException {
    return threadLocks().add(await(keys, nest(keys, options), scoped), options.reentrant);
  }

  /** A plain lock can outlive the task of a pooled thread, whose next task would reenter it. */
  private static HeldLock notePlain(HeldLock lock, LockOptions options) {
    lock.site = options.reentrant ? CallSite.current() : null;
    return lock;
  }

  private LockOptions nest(List<String> keys, LockOptions options) {
    ThreadLocks own = threadLocks();
    LockOptions nested = own.nest(keys, options);
    own.checkNotLeading(keys, nested);
    own.checkNotSuspended(keys, nested);
    if (nested != options && options.template.getMode() != Mode.MODE_PERMIT) {
      List<HeldLock> outers = own.reenterable(keys);
      if (!outers.isEmpty() && outers.stream().allMatch(outer -> outer.site != null && !outer.site.isRunning())) {
        dialer.settings.warnings().staleReentry(outers.get(0).keys().get(0), outers.get(0).site);
      }
    }
    if (nested != options
        && options.template.getMode() == Mode.MODE_PERMIT
        && own.reenterable(keys).stream().anyMatch(HeldLock::isHeld)
        && !warnedOfPermitReentry.getAndSet(true)) {
      Log.warn("This thread reenters its permit for " + keys + " and takes no second one. "
          + "Use HoldfastClient.semaphore to count each acquire.");
    }
    return nested;
  }

  private static LockOptions candidacy(String value) {
    Objects.requireNonNull(value, "value");
    return LockOptions.defaults().withFifo().withMaxHold(Duration.ZERO).withNote(value);
  }

  private SessionPool.Acquisition start(List<String> keys, LockOptions options, boolean scoped) {
    if (!options.reentrant && !options.template.getOwner().isEmpty()) {
      throw new InvalidArgumentException("withOwner reenters a lock, so it cannot be combined with withoutReentry");
    }
    return sessions.acquire(dialer.settings.request(keys, options, scoped), options);
  }

  private HeldLock await(List<String> keys, LockOptions options, boolean scoped) throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    return start(keys, options, scoped).await();
  }
}
