// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;

/** Blocking waits that throw a failure as it is, with the caller's stack trace. */
final class Futures {
  private Futures() {}

  static <T> T get(CompletableFuture<T> future) throws InterruptedException {
    try {
      return isolated(future).get();
    } catch (ExecutionException e) {
      throw rethrown(e.getCause());
    }
  }

  /** Waits without interruption. */
  static <T> T join(CompletableFuture<T> future) {
    try {
      return isolated(future).join();
    } catch (CompletionException e) {
      throw rethrown(e.getCause());
    }
  }

  static Throwable unwrap(Throwable failure) {
    return failure instanceof CompletionException && failure.getCause() != null ? failure.getCause() : failure;
  }

  /**
   * A worker of a future's default executor runs other tasks while it waits, and those would reenter the thread's
   * locks. The returned future has no such workers.
   */
  private static <T> CompletableFuture<T> isolated(CompletableFuture<T> future) {
    CompletableFuture<T> copy = new CompletableFuture<>() {
      @Override
      public Executor defaultExecutor() {
        return Runnable::run;
      }
    };
    future.whenComplete((value, failure) -> {
      if (failure == null) {
        copy.complete(value);
      } else {
        copy.completeExceptionally(failure);
      }
    });
    return copy;
  }

  private static RuntimeException rethrown(Throwable failure) {
    return (RuntimeException) failure.fillInStackTrace();
  }
}
