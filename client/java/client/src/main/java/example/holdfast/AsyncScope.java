// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.function.Function;

/** Runs asynchronous work under a lock, which it releases when the work's stage completes. */
final class AsyncScope<T> {
  private final CompletableFuture<T> result = new CompletableFuture<>();
  private final Function<HeldLock, ? extends CompletionStage<T>> work;
  private boolean started; // guarded by this

  private AsyncScope(Function<HeldLock, ? extends CompletionStage<T>> work) {
    this.work = work;
  }

  static <T> CompletableFuture<T> run(
      SessionPool.Acquisition acquisition, Function<HeldLock, ? extends CompletionStage<T>> work, Executor executor) {
    AsyncScope<T> scope = new AsyncScope<>(work);
    scope.result.whenComplete((value, failure) -> scope.withdraw(acquisition));
    acquisition.result.whenCompleteAsync((lock, failure) -> {
      if (failure != null) {
        scope.result.completeExceptionally(failure);
      } else if (scope.start()) {
        scope.call(lock).whenComplete((value, thrown) -> scope.finish(lock, value, thrown));
      }
    }, executor);
    return scope.result;
  }

  private synchronized boolean start() {
    started = !result.isDone();
    return started;
  }

  /** Work that has started keeps its lock: completing a future does not stop what computes it. */
  private synchronized void withdraw(SessionPool.Acquisition acquisition) {
    if (!started) {
      acquisition.cancel();
    }
  }

  private CompletionStage<T> call(HeldLock lock) {
    try {
      return Objects.requireNonNull(work.apply(lock), "the work returned null instead of a CompletionStage");
    } catch (Throwable e) { // also an Error, which must not leak the lock
      return CompletableFuture.failedFuture(e);
    }
  }

  private void finish(HeldLock lock, T value, Throwable thrown) {
    lock.releaseAsync().whenComplete((unused, releaseFailure) -> {
      if (thrown != null) {
        if (releaseFailure != null) {
          Futures.unwrap(thrown).addSuppressed(Futures.unwrap(releaseFailure));
        }
        result.completeExceptionally(Futures.unwrap(thrown));
      } else if (releaseFailure != null) {
        result.completeExceptionally(Futures.unwrap(releaseFailure));
      } else {
        result.complete(value);
      }
    });
  }
}
