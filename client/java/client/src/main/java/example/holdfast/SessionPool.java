// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongSupplier;

/** Runs acquires on the current session, replaces a session that ends, and retries outages. Thread-safe. */
final class SessionPool {
  private final Dialer dialer;
  private final Set<Transport> transports = ConcurrentHashMap.newKeySet();
  private final Set<Acquisition> backingOff = ConcurrentHashMap.newKeySet();
  private final Map<Long, Transport> current = new HashMap<>(); // by reconnect grace
  private volatile boolean closed;

  SessionPool(Dialer dialer) {
    this.dialer = dialer;
  }

  static IllegalStateException closedError() {
    return new IllegalStateException("the client is closed");
  }

  Acquisition acquire(LockRequest request, LockOptions options) {
    long grace = Math.max(options.reconnectGrace, dialer.settings.reconnectGrace());
    Acquisition acquisition = new Acquisition(request, options.borrowedKeys, options.waitNanos, grace, true);
    acquisition.attempt();
    return acquisition;
  }

  /** An unlimited wait that fails at the first outage, which a leader loop logs and retries itself. */
  Acquisition campaign(LockRequest request) {
    Acquisition acquisition =
        new Acquisition(request, List.of(), BootClock.FOREVER, dialer.settings.reconnectGrace(), false);
    acquisition.attempt();
    return acquisition;
  }

  boolean isClosed() {
    return closed;
  }

  /** The unreleased locks on the key. */
  List<HeldLock> locksOn(String key) {
    return transports.stream().flatMap(transport -> transport.session.locksOn(key).stream()).toList();
  }

  /**
   * Fails all acquires and signals all locks, without waiting. The result must be run, and returns when the locks
   * without running work are released. The dialer closes after its last user.
   */
  Runnable close(CompletableFuture<?> otherUsers) {
    synchronized (this) {
      closed = true;
    }
    List<Transport> open = List.copyOf(transports);
    CompletableFuture.allOf(open.stream().map(transport -> transport.closed).toArray(CompletableFuture[]::new))
        .runAfterBoth(otherUsers, dialer::close);
    backingOff.forEach(acquisition -> acquisition.result.completeExceptionally(closedError()));
    var settled = open.stream().map(transport -> transport.session.close(closedError())).toList();
    return () -> {
      settled.forEach(Futures::join);
      for (Transport transport : open) {
        if (transport.session.endUnlessWorking(closedError())) {
          Futures.join(transport.closed);
        }
      }
    };
  }

  /** Returns null if the daemon must be asked. */
  private HeldLock reenter(LockRequest request) {
    if (request.terms().getOwner().isEmpty() || closed) {
      return null;
    }
    for (Transport transport : transports) {
      HeldLock lock = transport.session.reenter(request);
      if (lock != null) {
        return lock;
      }
    }
    return null;
  }

  /** Returns null if the call must wait for background releases, because a stream would not order it after them. */
  private synchronized ClientSession submit(Call call, long grace) {
    if (closed) {
      throw closedError();
    }
    Transport existing = current.get(grace);
    // A given owner may be that of a hold which is being released.
    ClientSession ordered = existing != null && call.request.terms().getOwner().isEmpty() ? existing.session : null;
    if (dialer.settings.releases().hasAny(call.request.keys(), ordered)) {
      return null;
    }
    if (existing != null && existing.session.acquire(call)) {
      return existing.session;
    }
    if (dialer.settings.releases().hasAny(call.request.keys(), null)) {
      return null;
    }
    Transport transport = new Transport(dialer, dialer.settings.withReconnectGrace(grace));
    transports.add(transport);
    transport.closed.thenRun(() -> transports.remove(transport));
    transport.session.acquire(call);
    transport.start();
    current.put(grace, transport);
    return transport.session;
  }

  /** One acquire with its retries. */
  final class Acquisition {
    /** Can complete on the I/O thread, so user code must not depend on it. */
    final CompletableFuture<HeldLock> result = new CompletableFuture<>();
    private final long wait;
    private final long grace;
    private final boolean retriesOutages;
    private final long start = System.nanoTime();
    private final LongSupplier retryTimeLeft;
    private LockRequest request; // guarded by this
    private List<String> borrowedKeys; // guarded by this
    // It outlives an outage, so that a grant whose response was lost is reentered and not taken for a rival's.
    private volatile String newOwner = UUID.randomUUID().toString();
    private volatile boolean newOwnerSent;
    private Runnable withdraw = () -> { };
    private int failures;

    private Acquisition(
        LockRequest request, List<String> borrowedKeys, long wait, long grace, boolean retriesOutages) {
      this.retriesOutages = retriesOutages;
      this.request = request;
      this.borrowedKeys = borrowedKeys;
      this.grace = grace;
      this.wait = wait;
      retryTimeLeft = dialer.retryPeriod(wait);
    }

    HeldLock await() throws InterruptedException {
      try {
        return Futures.get(result);
      } catch (InterruptedException e) {
        cancel();
        throw e;
      }
    }

    /** Leaves nothing held, even if the lock has been granted. */
    synchronized void cancel() {
      result.cancel(false);
      result.thenAccept(HeldLock::discard);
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
      List<String> borrowed = borrowedKeys;
      if (!borrowed.isEmpty() && dialer.settings.releases().hasAny(request.keys(), null)) {
        attemptAfterReleases(); // else the owner would seem to have the key
        return;
      }
      if (borrowed.stream().anyMatch(this::ownerHas)) {
        onCollision();
        return;
      }
      Call call = new Call(request, Math.min(Math.max(wait - elapsed(), 0), LockRequest.MAX_WAIT));
      call.newOwner = request.terms().getOwner().isEmpty() ? newOwner : "";
      call.newOwnerSent = newOwnerSent;
      call.outageLimit = Math.max(wait - elapsed(), retryTimeLeft.getAsLong());
      call.result.whenComplete((lock, failure) -> {
        // The daemon does not name the key of a lost hold, so it could be one of the thread's own.
        boolean borrowedHoldIsLost = failure instanceof HoldfastException e && e.ownerHasLostHold
            && borrowed.size() == call.request.keys().size();
        if (borrowedHoldIsLost || borrowed.stream().anyMatch(key -> call.request.isModeConflict(failure, key))) {
          onCollision();
        } else if (failure != null) {
          onFailure(call, failure);
        } else if (!Collections.disjoint(lock.reentered, borrowed)) {
          lock.discard();
          onCollision();
        } else if (!result.complete(lock)) {
          lock.discard();
        }
      });
      try {
        HeldLock reentered = borrowed.isEmpty() ? reenter(request) : null;
        if (reentered != null) {
          call.result.complete(reentered);
          return;
        }
        ClientSession session = submit(call, grace);
        if (session == null) {
          attemptAfterReleases();
        } else {
          withdraw = () -> session.cancel(call);
        }
      } catch (HoldfastException | IllegalStateException e) {
        result.completeExceptionally(e);
      }
    }

    private boolean ownerHas(String key) {
      return transports.stream().anyMatch(each -> each.session.ownerHas(request.terms().getOwner(), key));
    }

    /** Work that was given the owner has a borrowed key, perhaps in another process. */
    private synchronized void onCollision() {
      long remaining = wait - elapsed();
      if (borrowedKeys.size() == request.keys().size()) {
        request = request.withOwner("");
        borrowedKeys = List.of();
        attempt();
      } else if (remaining > 0) {
        attemptLater(remaining); // a new owner would wait for the thread's own keys, so this one polls
      } else {
        result.completeExceptionally(
            new LockBusyException("lock '" + String.join("' or '", borrowedKeys) + "' is busy", false));
      }
    }

    private void attemptLater(long remaining) {
      backOff();
      dialer.schedule(this::attempt, Math.min(Dialer.backoff(failures++), remaining));
    }

    private void attemptAfterReleases() {
      backOff();
      dialer.settings.releases().whenDone(request.keys()).thenRun(() -> dialer.execute(this::attempt));
    }

    private void backOff() {
      backingOff.add(this);
      if (closed) {
        result.completeExceptionally(closedError());
      }
    }

    private void onFailure(Call call, Throwable failure) {
      boolean newOwnerLost = !call.newOwner.isEmpty()
          && (failure instanceof LockLostException || (failure instanceof HoldfastException e && e.ownerHasLostHold));
      boolean retryable = (failure instanceof UnavailableException && retriesOutages)
          || newOwnerLost
          || (failure instanceof LockBusyException busy && !busy.isDeadlock() && call.wait == LockRequest.MAX_WAIT);
      newOwnerSent = call.newOwnerSent && !newOwnerLost;
      if (newOwnerLost) {
        newOwner = UUID.randomUUID().toString(); // the daemon refuses an owner while it remembers its lost hold
      }
      long remaining = retryTimeLeft.getAsLong();
      if (retryable && remaining > 0) {
        attemptLater(remaining);
      } else {
        result.completeExceptionally(failure instanceof UnavailableException e ? dialer.explain(e) : failure);
      }
    }
  }
}
