// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** Runs acquires on the current session, replaces a session that ends, and retries outages. Thread-safe. */
final class SessionPool {
  private final Dialer dialer;
  private final Set<Transport> transports = ConcurrentHashMap.newKeySet();
  private final Set<Acquisition> backingOff = ConcurrentHashMap.newKeySet();
  private Transport current;
  private volatile boolean closed;

  SessionPool(Dialer dialer) {
    this.dialer = dialer;
  }

  static IllegalStateException closedError() {
    return new IllegalStateException("the client is closed");
  }

  Acquisition acquire(LockRequest request, long wait) {
    Acquisition acquisition = new Acquisition(request, wait);
    acquisition.attempt();
    return acquisition;
  }

  boolean isClosed() {
    return closed;
  }

  void close() {
    synchronized (this) {
      closed = true;
    }
    transports.forEach(transport -> transport.session.end(LossReason.SESSION_CLOSED, closedError()));
    transports.forEach(transport -> transport.closed.join());
    backingOff.forEach(acquisition -> acquisition.result.completeExceptionally(closedError()));
  }

  private synchronized ClientSession submit(Call call) {
    if (closed) {
      throw closedError();
    }
    if (current == null || !current.session.acquire(call)) {
      Transport transport = new Transport(dialer);
      transports.add(transport);
      transport.closed.thenRun(() -> transports.remove(transport));
      transport.session.acquire(call);
      transport.start();
      current = transport;
    }
    return current.session;
  }

  /** One acquire with its retries. */
  final class Acquisition {
    /** Can complete on the I/O thread, so user code must not depend on it. */
    final CompletableFuture<HeldLock> result = new CompletableFuture<>();
    private final LockRequest request;
    private final long wait;
    private final long start = System.nanoTime();
    private Runnable withdraw = () -> { };
    private int failures;

    private Acquisition(LockRequest request, long wait) {
      this.request = request;
      this.wait = wait;
    }

    /** Leaves nothing held, even if the lock has been granted. */
    synchronized void cancel() {
      result.cancel(false);
      result.thenAccept(HeldLock::startRelease);
      withdraw.run();
    }

    private long elapsed() {
      return System.nanoTime() - start;
    }

    private synchronized void attempt() {
      backingOff.remove(this);
      if (result.isDone()) {
        return;
      }
      Call call = new Call(request, Math.min(Math.max(wait - elapsed(), 0), LockRequest.MAX_WAIT));
      call.result.whenComplete((lock, failure) -> {
        if (failure != null) {
          onFailure(call, failure);
        } else if (!result.complete(lock)) {
          lock.startRelease();
        }
      });
      try {
        ClientSession session = submit(call);
        withdraw = () -> session.cancel(call);
      } catch (HoldfastException | IllegalStateException e) {
        result.completeExceptionally(e);
      }
    }

    private void onFailure(Call call, Throwable failure) {
      boolean retryable = failure instanceof UnavailableException
          || (failure instanceof LockLostException && request.terms().getOwner().isEmpty())
          || (failure instanceof LockBusyException busy && !busy.isDeadlock() && call.wait == LockRequest.MAX_WAIT);
      long remaining = dialer.retryPeriod(wait) - elapsed();
      if (retryable && remaining > 0) {
        backingOff.add(this);
        dialer.schedule(this::attempt, Math.min(Dialer.backoff(failures++), remaining));
      } else {
        result.completeExceptionally(failure);
      }
    }
  }
}
