// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.ConnectivityState;
import io.grpc.MethodDescriptor;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/** Makes the calls that need no session, over one connection that it replaces if it fails. Thread-safe. */
final class UnaryCalls {
  /** One try at the current daemon. */
  interface Attempt<R> {
    R run() throws InterruptedException;
  }

  final Dialer dialer;
  private final CompletableFuture<Void> drained = new CompletableFuture<>();
  // Guarded by this.
  private final Set<Exchange> exchanges = new HashSet<>();
  private FailureDetector shared;
  private boolean closed;

  UnaryCalls(Dialer dialer) {
    this.dialer = dialer;
  }

  /** Begins an exchange that fails when the client is closed. */
  synchronized Exchange open() {
    if (closed) {
      throw SessionPool.closedError();
    }
    return add(new Exchange(false));
  }

  /** Begins an exchange that closing waits for, and that fails after the connect timeout. Another must be open. */
  synchronized Exchange openCleanUp() {
    Exchange exchange = add(new Exchange(true));
    dialer.schedule(exchange::abort, dialer.settings.connectTimeout());
    return exchange;
  }

  /** Fails the calls in progress. The result completes when they and their clean-ups have ended. */
  CompletableFuture<Void> close() {
    List<Exchange> running;
    synchronized (this) {
      closed = true;
      running = List.copyOf(exchanges);
    }
    running.stream().filter(exchange -> !exchange.cleansUp).forEach(Exchange::abort);
    finishIfDrained();
    return drained;
  }

  private Exchange add(Exchange exchange) {
    exchanges.add(exchange);
    return exchange;
  }

  private void finishIfDrained() {
    FailureDetector last;
    synchronized (this) {
      if (!closed || !exchanges.isEmpty()) {
        return;
      }
      last = shared;
    }
    if (last != null) {
      last.connection.close();
    }
    drained.complete(null);
  }

  private synchronized FailureDetector sharedConnection() {
    shared = shared == null ? new FailureDetector(dialer, dialer.connect()) : shared;
    return shared;
  }

  private synchronized void retire(FailureDetector failed) {
    if (failed != null && shared == failed) {
      shared = null;
      dialer.candidates.avoid(failed.connection.candidate);
      failed.retire();
    }
  }

  /** The requests of one operation, made by one thread. */
  final class Exchange implements AutoCloseable {
    /** Whether the last request may have left this process. */
    boolean sent;
    /** When it did. */
    long sentAt;
    private final boolean cleansUp;
    private FailureDetector detector;
    private Dialer.Connection connection;
    private Responses<?> pending; // guarded by this
    private boolean aborted; // guarded by this

    private Exchange(boolean cleansUp) {
      this.cleansUp = cleansUp;
    }

    /** Waits for the client's background releases of the keys. */
    void awaitReleases(List<String> keys) throws InterruptedException {
      CompletableFuture<Void> done = dialer.settings.releases().whenDone(keys);
      if (!done.isDone()) {
        done.thenRun(() -> dialer.execute(this::wake));
        synchronized (this) {
          while (!done.isDone()) {
            pause(BootClock.FOREVER);
          }
        }
      }
    }

    /** Repeats the attempt during an outage, as an acquire with this wait would. */
    <R> R retry(long wait, Attempt<R> attempt) throws InterruptedException {
      return retry(dialer.retryPeriod(wait), attempt);
    }

    /** Repeats the attempt until each candidate has been tried and no time is left. */
    <R> R retry(LongSupplier timeLeft, Attempt<R> attempt) throws InterruptedException {
      Outage outage = new Outage(dialer);
      while (true) {
        try {
          return attempt.run();
        } catch (UnavailableException e) {
          ensureRunning();
          retire(detector);
          int rounds = outage.add(e);
          long remaining = timeLeft.getAsLong();
          if (rounds > 0 && remaining <= 0) {
            throw dialer.explain(outage.cause());
          }
          pause(rounds == 0 ? 0 : Math.min(Dialer.backoff(rounds - 1), remaining));
        }
      }
    }

    /**
     * Repeats a call that must not stay long at a silent daemon. The limit of an attempt includes connecting, and
     * doubles with each round of the addresses. A daemon that is only slow gets as long as for any other call.
     */
    <Q, R> R retryEagerly(MethodDescriptor<Q, R> method, Q request, long firstLimit) throws InterruptedException {
      long start = dialer.clock.now();
      var attempt = new Attempt<R>() {
        private long limit = Math.min(firstLimit, CallTable.RESPONSE_TIMEOUT);
        private long leastPeriod;
        private int attempts;

        @Override
        public R run() throws InterruptedException {
          long deadline = dialer.clock.now() + limit;
          try {
            select(Math.min(limit, dialer.attemptTimeout()));
            return send(method, request, deadline - dialer.clock.now(), false);
          } finally {
            if (dialer.clock.now() - deadline >= 0) {
              leastPeriod = CallTable.RESPONSE_TIMEOUT;
            }
            if (++attempts % dialer.candidates.count() == 0) {
              limit = Math.min(2 * limit, CallTable.RESPONSE_TIMEOUT);
            }
          }
        }
      };
      return retry(
          () -> start + Math.max(dialer.settings.connectTimeout(), attempt.leastPeriod) - dialer.clock.now(), attempt);
    }

    /** Makes one call at the current daemon, and cancels it after the timeout or an interrupt. */
    <Q, R> R once(MethodDescriptor<Q, R> method, Q request, long timeout) throws InterruptedException {
      select(dialer.attemptTimeout());
      return send(method, request, timeout, false);
    }

    /** As {@link #once}, for a call that waits at the daemon. It leaves even its only daemon if that is silent. */
    <Q, R> R onceWaiting(MethodDescriptor<Q, R> method, Q request, long wait) throws InterruptedException {
      select(dialer.attemptTimeout());
      return send(method, request, wait + CallTable.RESPONSE_TIMEOUT, wait > 0);
    }

    private void select(long connectTimeout) throws InterruptedException {
      sent = false;
      detector = sharedConnection();
      connection = detector.connection;
      sent = connect(connectTimeout);
    }

    private <Q, R> R send(MethodDescriptor<Q, R> method, Q request, long timeout, boolean waits)
        throws InterruptedException {
      // With nowhere else to go, a call without a wait gives a stalled daemon its whole timeout.
      boolean probed = waits || dialer.candidates.count() > 1;
      sentAt = BootClock.SYSTEM.now();
      Responses<R> responses = new Responses<>(connection, method, request);
      try {
        synchronized (this) {
          pending = responses;
          ensureRunning();
        }
        if (probed) {
          detector.watch(responses);
        }
        return responses.take(timeout);
      } catch (InterruptedException | RuntimeException e) {
        responses.cancel();
        throw e;
      } finally {
        detector.unwatch(responses);
      }
    }

    String address() {
      return connection.address;
    }

    @Override
    public void close() {
      synchronized (UnaryCalls.this) {
        exchanges.remove(this);
      }
      finishIfDrained();
    }

    /** Keeps a silent address from using up a long wait. After false, a call fails at once with the cause. */
    private boolean connect(long timeout) throws InterruptedException {
      long deadline = dialer.clock.now() + timeout;
      while (true) {
        ensureRunning();
        if (Thread.interrupted()) {
          throw new InterruptedException();
        }
        ConnectivityState state = connection.state();
        if (state == ConnectivityState.READY) {
          connection.responded();
          return true;
        }
        if (state == ConnectivityState.TRANSIENT_FAILURE || state == ConnectivityState.SHUTDOWN) {
          return false;
        }
        if (dialer.clock.now() - deadline >= 0) {
          throw new UnavailableException("daemon " + connection.address + ": no response");
        }
        awaitChange(state, deadline - dialer.clock.now());
      }
    }

    private synchronized void awaitChange(ConnectivityState state, long timeout) throws InterruptedException {
      connection.whenStateChanges(state, () -> dialer.execute(this::wake));
      pause(timeout);
    }

    private synchronized void pause(long span) throws InterruptedException {
      ensureRunning();
      TimeUnit.NANOSECONDS.timedWait(this, span);
    }

    private synchronized void wake() {
      notifyAll();
    }

    private synchronized void abort() {
      aborted = true;
      if (pending != null) {
        pending.fail(SessionPool::closedError);
      }
      notifyAll();
    }

    private synchronized void ensureRunning() {
      if (aborted) {
        throw SessionPool.closedError();
      }
    }
  }
}
