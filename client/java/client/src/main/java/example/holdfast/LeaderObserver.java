// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Lock.InspectRequest;
import holdfast.v1.Lock.WatchEvent;
import holdfast.v1.Lock.WatchRequest;
import holdfast.v1.Lock.WatchResponse;
import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Requests.KeyState;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/**
 * Follows an election. It reconnects after an outage, and can miss terms that ended meanwhile.
 * One thread at a time may call {@link #next}; any thread may close it.
 */
public class LeaderObserver implements AutoCloseable {
  private final Dialer dialer;
  private final String key;
  private final Consumer<LeaderObserver> onClose;
  private final Deque<Optional<Leader>> changes = new ArrayDeque<>();
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private Dialer.Connection connection; // set under the monitor
  private FailureDetector detector; // of that connection
  private Responses<WatchResponse> watch;
  private boolean stale;
  private long currentTerm = -1; // zero during a vacancy
  private long lastTerm;
  private long endedTerm; // the store shows a deposed leader until it resigns or its lease ends

  LeaderObserver(Dialer dialer, String key, Consumer<LeaderObserver> onClose) {
    this.dialer = dialer;
    this.key = Wire.checkText("election", key, LockRequest.MAX_KEY_BYTES);
    this.onClose = onClose;
  }

  /**
   * Returns the current leader on the first call, then waits for each change. Empty means that there is no leader.
   *
   * @throws IllegalStateException if the observer or its client is closed
   */
  public Optional<Leader> next() throws InterruptedException {
    LongSupplier timeLeft = dialer.retryPeriod(BootClock.FOREVER);
    Outage outage = new Outage(dialer);
    ensureOpen();
    while (changes.isEmpty()) {
      try {
        poll();
      } catch (UnavailableException e) {
        ensureOpen();
        if (connection != null) {
          connection.close();
          dialer.candidates.avoid(connection.candidate);
        }
        int rounds = outage.add(e);
        if (rounds > 0 && timeLeft.getAsLong() <= 0) {
          throw dialer.explain(outage.cause());
        }
        TimeUnit.NANOSECONDS.sleep(Dialer.backoff(rounds));
      }
    }
    return changes.remove();
  }

  @Override
  public synchronized void close() {
    closed.complete(null);
    if (connection != null) {
      connection.close();
    }
    onClose.accept(this);
  }

  private void ensureOpen() {
    if (closed.isDone()) {
      throw new IllegalStateException("the observer is closed");
    }
  }

  private void poll() throws InterruptedException {
    Responses<WatchResponse> active = watch == null ? startWatch() : watch;
    watch = null; // any failure below starts a new one
    if (stale) {
      inspect();
    } else {
      WatchResponse response = await(active, dialer.settings.ttlOrDefault());
      if (response == null) {
        stale = true; // an inspection also finds a term that ended without an event
      } else {
        response.getEventsList().forEach(this::apply);
      }
    }
    watch = active;
  }

  /** Returns null after the timeout. */
  private <R> R await(Responses<R> responses, long timeout) throws InterruptedException {
    detector.watch(responses);
    try {
      return responses.poll(timeout);
    } finally {
      detector.unwatch(responses);
    }
  }

  private Responses<WatchResponse> startWatch() throws InterruptedException {
    Futures.get(CompletableFuture.anyOf(dialer.settings.releases().whenDone(List.of(key)), closed));
    synchronized (this) {
      ensureOpen();
      if (connection != null) {
        connection.close();
      }
      connection = dialer.connect();
      detector = new FailureDetector(dialer, connection);
    }
    WatchRequest request =
        WatchRequest.newBuilder().setNamespace(dialer.settings.namespace()).setPrefix(key).setExact(true).build();
    Responses<WatchResponse> started = new Responses<>(connection, LockServiceGrpc.getWatchMethod(), request);
    started.take(dialer.attemptTimeout());
    connection.responded();
    stale = true;
    return started;
  }

  private void inspect() throws InterruptedException {
    InspectRequest request = InspectRequest.newBuilder().setNamespace(dialer.settings.namespace()).setKey(key).build();
    KeyState state = new Responses<>(connection, LockServiceGrpc.getInspectMethod(), request)
        .take(CallTable.RESPONSE_TIMEOUT)
        .getState();
    stale = false;
    if (state.getHoldersCount() == 0 || state.getFencingToken() == endedTerm) {
      report("", 0);
    } else {
      report(state.getHolders(0).getNote(), state.getFencingToken());
    }
  }

  private void apply(WatchEvent event) {
    boolean ours = event.getKey().equals(key);
    switch (event.getKind()) {
      case WATCH_EVENT_KIND_GAP -> stale = true;
      case WATCH_EVENT_KIND_GRANTED -> {
        // An event can be older than the last inspection.
        if (ours && event.getFencingToken() > lastTerm) {
          report(event.getNote(), event.getFencingToken());
        }
      }
      case WATCH_EVENT_KIND_RELEASED, WATCH_EVENT_KIND_LOST -> {
        if (ours && event.getFencingToken() >= lastTerm) {
          endedTerm = event.getFencingToken();
        }
        if (ours && event.getFencingToken() == currentTerm) {
          report("", 0);
        }
      }
      default -> { }
    }
  }

  private void report(String value, long term) {
    if (term != currentTerm) {
      currentTerm = term;
      lastTerm = Math.max(lastTerm, term);
      changes.add(term == 0 ? Optional.empty() : Optional.of(new Leader(value, term)));
    }
  }
}
