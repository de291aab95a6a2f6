// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executor;

/**
 * The future of an asynchronous acquire. It gives up a lock that nobody would receive: if it was cancelled or timed
 * out, or if every stage that was chained to it has been.
 */
final class LockFuture extends CompletableFuture<HeldLock> {
  private final Queue<CompletableFuture<?>> stages = new ConcurrentLinkedQueue<>();

  LockFuture(SessionPool.Acquisition acquisition, Executor executor) {
    whenComplete((lock, failure) -> {
      if (lock == null) {
        acquisition.cancel();
      }
    });
    stages.clear(); // the stage above is not the caller's
    acquisition.result.whenCompleteAsync((lock, failure) -> {
      if (failure != null) {
        completeExceptionally(failure);
      } else if (isAbandoned()) {
        cancel(false);
      } else if (!complete(lock)) {
        lock.discard();
      }
      stages.clear();
    }, executor);
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    CompletableFuture<U> stage = new CompletableFuture<>();
    if (!isDone()) {
      stages.add(stage);
    }
    return stage;
  }

  /** Dependents also count the constructor's stage, blocked threads and combinations such as allOf. */
  private boolean isAbandoned() {
    return !stages.isEmpty()
        && stages.stream().allMatch(CompletableFuture::isDone)
        && getNumberOfDependents() <= stages.size() + 1;
  }
}
