// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/**
 * A counting semaphore. Each acquire takes one permit, whichever thread calls it, and any thread may release the
 * permit. Thread-safe. The methods behave as those of {@link HoldfastClient} do.
 */
public class DistributedSemaphore {
  private final HoldfastClient client;
  private final String key;
  private final int permits;

  DistributedSemaphore(HoldfastClient client, String key, int permits) {
    this.client = client;
    this.key = Wire.checkText("key", key, LockRequest.MAX_KEY_BYTES);
    this.permits = LockRequest.checkPermits(permits);
  }

  public HeldLock acquire() throws InterruptedException {
    return acquire(LockOptions.defaults());
  }

  public HeldLock acquire(LockOptions options) throws InterruptedException {
    return client.acquire(key, permit(options));
  }

  public Optional<HeldLock> tryAcquire() {
    return tryAcquire(LockOptions.defaults());
  }

  public Optional<HeldLock> tryAcquire(LockOptions options) {
    return client.tryAcquire(key, permit(options));
  }

  public CompletableFuture<HeldLock> acquireAsync(LockOptions options) {
    return client.acquireAsync(key, permit(options));
  }

  public <T, E extends Exception> T withPermit(LockedWork<T, E> work) throws E, InterruptedException {
    return withPermit(LockOptions.defaults(), work);
  }

  public <T, E extends Exception> T withPermit(LockOptions options, LockedWork<T, E> work)
      throws E, InterruptedException {
    return client.withLock(key, permit(options), work);
  }

  public <T> CompletableFuture<T> withPermitAsync(
      LockOptions options, Function<HeldLock, ? extends CompletionStage<T>> work) {
    return client.withLockAsync(key, permit(options), work);
  }

  private LockOptions permit(LockOptions options) {
    if (!options.template.getOwner().isEmpty() || options.template.getModeValue() != 0) {
      throw new InvalidArgumentException("a semaphore's options cannot use withOwner, withShared or withPermits");
    }
    return options.withPermits(permits).withoutReentry();
  }
}
