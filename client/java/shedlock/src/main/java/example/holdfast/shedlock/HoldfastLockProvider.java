// SPDX-License-Identifier: Apache-2.0

package example.holdfast.shedlock;

import example.holdfast.HeldLock;
import example.holdfast.HoldfastClient;
import example.holdfast.LockBusyException;
import example.holdfast.LockLostException;
import example.holdfast.LockOptions;
import example.holdfast.LossReason;
import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A ShedLock provider. A lock ends at {@code lockAtMostFor}, or a reconnect grace after its process dies. Closing the
 * client does not free the lock of a running task.
 *
 * <p>The store enforces the first 24 hours of the initial {@code lockAtLeastFor}, so that survives the process.
 * Holdfast's limits are fixed at the grant, so this process enforces the rest, {@code lockAtMostFor}, and the times
 * given to {@code extend}.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
  private static final Logger LOG = LoggerFactory.getLogger(HoldfastLockProvider.class);
  private static final Duration DEFAULT_GRACE = Duration.ofSeconds(30); // the default lease; more would not help
  private static final Duration MAX_MIN_HOLD = Duration.ofHours(24);
  private static final String OVERLAP = "Task {} may have overlapped with another run";

  private final HoldfastClient client;
  private final LockOptions options;

  /**
   * Uses each lock's name as its key, in the client's namespace. The caller closes the client. ShedLock cannot stop a
   * task, so its locks have a reconnect grace of at least 30 s and survive a daemon crash.
   */
  public HoldfastLockProvider(HoldfastClient client) {
    this(client, DEFAULT_GRACE);
  }

  /** With another reconnect grace; see {@link LockOptions#withReconnectGrace}. Zero leaves the client's. */
  public HoldfastLockProvider(HoldfastClient client, Duration reconnectGrace) {
    this.client = Objects.requireNonNull(client);
    options = LockOptions.defaults().withMaxHold(Duration.ZERO).withReconnectGrace(reconnectGrace).withNote("ShedLock");
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    Duration atLeast = until(configuration.getLockAtLeastUntil());
    boolean fitsStore = atLeast.compareTo(MAX_MIN_HOLD) <= 0;
    LockOptions tryOnce = options.withWait(Duration.ZERO).withMinHold(fitsStore ? atLeast : MAX_MIN_HOLD);
    CompletableFuture<HeldLock> granted = new CompletableFuture<>();
    // A scope tells the client that work is running. Completing it releases the lock.
    CompletableFuture<Void> scope = new CompletableFuture<>();
    client.withLockAsync(configuration.getName(), tryOnce, lock -> {
      granted.complete(lock);
      return scope;
    }).whenComplete((result, failure) -> {
      if (failure != null) {
        granted.completeExceptionally(failure);
      }
    });
    // In join, a ForkJoinPool worker would run other tasks, or fail if its pool is full.
    Semaphore answered = new Semaphore(0);
    granted.whenComplete((_, _) -> answered.release());
    answered.acquireUninterruptibly();
    try {
      return Optional.of(new TimedLock(configuration, granted.join(), scope, fitsStore));
    } catch (CompletionException e) {
      if (e.getCause() instanceof LockBusyException) {
        return Optional.empty();
      }
      throw e.getCause() instanceof RuntimeException cause ? cause : e;
    }
  }

  /** Keeps a finished task's key until the time. If an outage takes the lock, it waits for the key again. */
  private void keepUntil(HeldLock lock, Instant time, Runnable release) {
    lock.whenLost().completeOnTimeout(null, until(time).toMillis(), TimeUnit.MILLISECONDS).thenAccept(loss -> {
      release.run();
      if (loss != null && loss.reason() != LossReason.FORCED && !until(time).isZero()) {
        client.acquireAsync(lock.keys().get(0), options.withWait(until(time)))
            .thenAccept(next -> keepUntil(next, time, next::releaseAsync));
      }
    });
  }

  private static Duration until(Instant time) {
    Duration remaining = Duration.between(ClockProvider.now(), time);
    return remaining.isNegative() ? Duration.ZERO : remaining;
  }

  private final class TimedLock extends AbstractSimpleLock {
    private final HeldLock lock;
    private final CompletableFuture<Void> scope;
    private final boolean storeKeepsAtLeast;
    /** Completing it with false calls the release at lockAtMostFor off. */
    private final CompletableFuture<Boolean> expiry = new CompletableFuture<>();

    TimedLock(LockConfiguration configuration, HeldLock lock, CompletableFuture<Void> scope, boolean inStore) {
      super(configuration);
      this.lock = lock;
      this.scope = scope;
      storeKeepsAtLeast = inStore;
      expiry.thenAccept(due -> {
        if (due) {
          scope.complete(null);
        }
      });
      expiry.completeOnTimeout(true, until(configuration.getLockAtMostUntil()).toMillis(), TimeUnit.MILLISECONDS);
    }

    @Override
    protected void doUnlock() {
      expiry.complete(false);
      if (!storeKeepsAtLeast && !until(lockConfiguration.getLockAtLeastUntil()).isZero()) {
        if (!holdsKey()) {
          LOG.error(OVERLAP, lockConfiguration.getName());
        }
        keepUntil(lock, lockConfiguration.getLockAtLeastUntil(), () -> scope.complete(null));
        return;
      }
      try {
        lock.close();
      } catch (LockLostException e) {
        // ShedLock unlocks in a finally block, where an exception would hide the task's own result.
        if (!e.isKeyKept()) {
          LOG.error(OVERLAP, lockConfiguration.getName(), e);
        }
      } finally {
        scope.complete(null);
      }
    }

    @Override
    protected Optional<SimpleLock> doExtend(LockConfiguration next) {
      if (!until(lockConfiguration.getLockAtMostUntil()).isZero() && holdsKey() && expiry.complete(false)) {
        return Optional.of(new TimedLock(next, lock, scope, false));
      }
      return Optional.empty();
    }

    private boolean holdsKey() {
      try {
        lock.ensureHeld();
        return true;
      } catch (LockLostException e) {
        return e.isKeyKept();
      } catch (IllegalStateException e) {
        return false; // released at lockAtMostFor
      }
    }
  }
}
