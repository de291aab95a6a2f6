// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Set;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;

/** Blocking waits that throw a failure as it is, with the caller's stack trace. */
final class Futures {
  private static final Set<String> LAZY_TYPES = Set.of(
      CompletionStage.class.getName(), Flow.Publisher.class.getName(), "org.reactivestreams.Publisher");
  private static final ClassValue<Boolean> IS_LAZY = new ClassValue<>() {
    @Override
    protected Boolean computeValue(Class<?> type) {
      return LAZY_TYPES.contains(type.getName())
          || (type.getSuperclass() != null && get(type.getSuperclass()))
          || Stream.of(type.getInterfaces()).anyMatch(this::get);
    }
  };

  private Futures() {}

  /** Whether the value stands for work that is yet to end. */
  static boolean isUnfinished(Object value) {
    return value instanceof Future<?> future ? !future.isDone() : value != null && IS_LAZY.get(value.getClass());
  }

  static <T> T get(CompletableFuture<T> future) throws InterruptedException {
    awaitCompletion(future);
    try {
      return future.get();
    } catch (ExecutionException e) {
      throw rethrown(e.getCause());
    }
  }

  /** Waits without interruption. */
  static <T> T join(CompletableFuture<T> future) {
    try {
      awaitCompletion(future);
    } catch (InterruptedException e) {
      // A stopped pool interrupts each wait that it knows of, and it does not know of a semaphore.
      Semaphore completion = new Semaphore(0);
      future.whenComplete((_, _) -> completion.release());
      completion.acquireUninterruptibly();
      Thread.currentThread().interrupt();
    }
    try {
      return future.join();
    } catch (CompletionException e) {
      throw rethrown(e.getCause());
    }
  }

  static Throwable unwrap(Throwable failure) {
    return failure instanceof CompletionException && failure.getCause() != null ? failure.getCause() : failure;
  }

  /**
   * A {@code ForkJoinPool} worker that waits for the future itself runs other tasks meanwhile, and fails if the pool
   * cannot replace it. One that waits for a queue does neither, and still lets the pool add a spare worker.
   */
  private static void awaitCompletion(CompletableFuture<?> future) throws InterruptedException {
    BlockingQueue<Object> completion = new ArrayBlockingQueue<>(1);
    future.whenComplete((_, _) -> completion.add(future));
    if (!future.isDone()) {
      completion.take();
    }
  }

  private static RuntimeException rethrown(Throwable failure) {
    return (RuntimeException) failure.fillInStackTrace();
  }
}
