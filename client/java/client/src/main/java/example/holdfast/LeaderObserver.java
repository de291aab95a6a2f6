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
    long start = System.nanoTime();
    int failures = 0;
    ensureOpen();
    while (changes.isEmpty()) {
      try {
        poll();
      } catch (UnavailableException e) {
        ensureOpen();
        if (connection != null) {
          connection.fail();
        }
        boolean triedAll = failures + 1 >= dialer.addressCount();
        if (triedAll && System.nanoTime() - start > dialer.retryPeriod(BootClock.FOREVER)) {
          throw dialer.explain(e);
        }
        TimeUnit.NANOSECONDS.sleep(Dialer.backoff(failures++));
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
      WatchResponse response = active.poll(dialer.settings.ttlOrDefault());
      if (response == null) {
        stale = true; // an inspection tells a quiet election from a dead connection
      } else {
        response.getEventsList().forEach(this::apply);
      }
    }
    watch = active;
  }

  private Responses<WatchResponse> startWatch() throws InterruptedException {
    Futures.get(CompletableFuture.anyOf(dialer.settings.releases().whenDone(List.of(key)), closed));
    synchronized (this) {
      ensureOpen();
      if (connection != null) {
        connection.close();
      }
      connection = dialer.connect();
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
