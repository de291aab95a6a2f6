// SPDX-License-Identifier: Apache-2.0

package example.holdfast.shedlock;

import example.holdfast.HeldLock;
import example.holdfast.HoldfastClient;
import example.holdfast.LockBusyException;
import example.holdfast.LockLostException;
import example.holdfast.LockOptions;
import java.time.Duration;
import java.time.Instant;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A ShedLock provider. A lock ends at {@code lockAtMostFor}, or as soon as its process dies.
 *
 * <p>The store enforces the initial {@code lockAtLeastFor}, so that survives the process. Holdfast's limits are fixed
 * at the grant, so this process enforces {@code lockAtMostFor} and the times given to {@code extend}.
 */
public final class HoldfastLockProvider implements ExtensibleLockProvider {
  private static final Logger LOG = LoggerFactory.getLogger(HoldfastLockProvider.class);

  private final HoldfastClient client;

  /** Uses each lock's name as its key, in the client's namespace. The caller closes the client. */
  public HoldfastLockProvider(HoldfastClient client) {
    this.client = Objects.requireNonNull(client);
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration configuration) {
    LockOptions options = LockOptions.defaults()
        .withWait(Duration.ZERO)
        .withMaxHold(Duration.ZERO)
        .withMinHold(until(configuration.getLockAtLeastUntil()))
        .withNote("ShedLock");
    try {
      // ShedLock's locks are not reentrant, and an asynchronous acquire is always a separate owner.
      HeldLock lock = client.acquireAsync(configuration.getName(), options).join();
      return Optional.of(new TimedLock(configuration, lock, false));
    } catch (CompletionException e) {
      if (e.getCause() instanceof LockBusyException) {
        return Optional.empty();
      }
      throw e.getCause() instanceof RuntimeException cause ? cause : e;
    }
  }

  private static Duration until(Instant time) {
    Duration remaining = Duration.between(ClockProvider.now(), time);
    return remaining.isNegative() ? Duration.ZERO : remaining;
  }

  private static final class TimedLock extends AbstractSimpleLock {
    private final HeldLock lock;
    private final boolean extended;
    private final CompletableFuture<Boolean> expiry;

    TimedLock(LockConfiguration configuration, HeldLock lock, boolean extended) {
      super(configuration);
      this.lock = lock;
      this.extended = extended;
      expiry = releaseAt(configuration.getLockAtMostUntil());
    }

    /** Completing the result with false calls the release off. */
    private CompletableFuture<Boolean> releaseAt(Instant time) {
      CompletableFuture<Boolean> timer = new CompletableFuture<>();
      timer.thenAccept(due -> {
        if (due) {
          lock.releaseAsync();
        }
      });
      return timer.completeOnTimeout(true, until(time).toMillis(), TimeUnit.MILLISECONDS);
    }

    @Override
    protected void doUnlock() {
      expiry.complete(false);
      if (extended && !until(lockConfiguration.getLockAtLeastUntil()).isZero()) {
        releaseAt(lockConfiguration.getLockAtLeastUntil());
        return;
      }
      try {
        lock.close();
      } catch (LockLostException e) {
        // ShedLock unlocks in a finally block, where an exception would hide the task's own result.
        LOG.error("Task {} may have overlapped with another run", lockConfiguration.getName(), e);
      }
    }

    @Override
    protected Optional<SimpleLock> doExtend(LockConfiguration next) {
      if (!until(lockConfiguration.getLockAtMostUntil()).isZero() && lock.isHeld() && expiry.complete(false)) {
        return Optional.of(new TimedLock(next, lock, true));
      }
      return Optional.empty();
    }
  }
}
