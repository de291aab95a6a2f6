// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.AcquireRequest;
import holdfast.v1.Session.Lost;
import holdfast.v1.Session.Pong;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionEvent;
import holdfast.v1.Session.SessionOpen;
import holdfast.v1.Session.SessionOpened;
import holdfast.v1.Session.SessionReply;
import holdfast.v1.Session.SessionRequest;
import holdfast.v1.Session.SessionResponse;
import holdfast.v1.Session.SessionResume;
import holdfast.v1.Types;
import holdfast.v1.Types.ErrorReason;
import holdfast.v1.Types.Grant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** The protocol state of one session. Thread-safe. It does no I/O: a {@link Transport} feeds it. */
final class ClientSession {
  /** Called under the session's monitor. */
  interface Listener {
    void onCommandsReady();

    void onTickDue();

    void onEnded();
  }

  // Timers stop during a suspend, so the clock is read at least this often.
  private static final long MAX_TICK = TimeUnit.MILLISECONDS.toNanos(250);

  private final Settings settings;
  private final Listener listener;
  private final CallTable calls;
  private final Map<String, Hold> holds = new HashMap<>();
  private final NavigableMap<Long, Long> pings = new TreeMap<>(); // send times of the unanswered ones
  private final List<Runnable> completions = new ArrayList<>(); // used by the I/O thread only
  private SessionOpened opened; // the latest; null before the first
  private SessionValidity validity;
  private boolean online; // the current stream has been opened
  private boolean retired; // takes no new acquires, and ends when idle
  private boolean ended;
  private long openSent;
  private long lastPing;
  private long validFor = BootClock.FOREVER; // from the last pong
  private long nextTick;

  ClientSession(Settings settings, Listener listener) {
    this.settings = settings;
    this.listener = listener;
    calls = new CallTable(settings.resumable(), listener::onCommandsReady);
  }

  /** Returns false if the session is retired. */
  synchronized boolean acquire(Call call) {
    long now = advance();
    if (!retired) {
      calls.add(call, now);
    }
    return !retired;
  }

  synchronized void cancel(Call call) {
    calls.abandon(call, new CancellationException());
  }

  /** Returns null if all of the lock's holds are valid. */
  synchronized LockLostException lossOf(HeldLock lock) {
    return lossAt(lock, advance());
  }

  synchronized CompletableFuture<?> release(HeldLock lock) {
    long now = advance();
    LockLostException loss = lossAt(lock, now);
    List<CompletableFuture<?>> results = new ArrayList<>();
    if (loss != null) {
      results.add(CompletableFuture.failedFuture(loss));
    }
    for (Hold hold : lock.holds) {
      hold.locks.remove(lock);
      if (!hold.isLost()) {
        results.add(giveUp(Call.Kind.RELEASE, hold, now).result);
      } else if (hold.locks.isEmpty() && !ended) {
        // Not awaited: the lock may be lost because the daemon is unreachable.
        giveUp(Call.Kind.LOST_ACK, hold, now);
      }
    }
    return CompletableFuture.allOf(results.toArray(CompletableFuture[]::new));
  }

  synchronized CompletableFuture<?> feed(HeldLock lock) {
    long now = advance();
    LockLostException loss = lossAt(lock, now);
    if (loss != null || ended) {
      return CompletableFuture.completedFuture(null);
    }
    return CompletableFuture.allOf(lock.holds.stream()
        .map(hold -> calls.add(new Call(Call.Kind.FEED, hold), now).result)
        .toArray(CompletableFuture[]::new));
  }

  synchronized void end(LossReason reason, RuntimeException cause) {
    if (ended) {
      return;
    }
    ended = true;
    retired = true;
    holds.values().forEach(hold -> hold.lose(reason, cause.getMessage()));
    for (Call call : calls.all()) {
      if (call.isAcquire()) {
        call.result.completeExceptionally(cause);
      } else {
        call.result.complete(null); // the hold ends with the session
      }
    }
    listener.onEnded();
  }

  synchronized boolean hasEnded() {
    return ended;
  }

  /** The first message of a stream. */
  synchronized SessionRequest openRequest() {
    openSent = advance();
    SessionOpen.Builder open = SessionOpen.newBuilder()
        .setProtocol(1)
        .setClientName(settings.name())
        .setTtl(Wire.duration(settings.ttl()))
        .setReconnectGrace(Wire.duration(settings.reconnectGrace()));
    if (opened != null) {
      open.setResume(SessionResume.newBuilder()
          .setSessionId(opened.getSessionId())
          .setResumeSecret(opened.getResumeSecret())
          .addAllHolds(holds.values().stream().map(Hold::known).toList()));
    }
    return SessionRequest.newBuilder().setOpen(open).addAllCommands(calls.repeat(openSent)).build();
  }

  synchronized List<SessionCommand> nextBatch() {
    long now = advance();
    return online && !ended ? calls.batch(now) : List.of();
  }

  synchronized void disconnected() {
    online = false;
    pings.clear();
  }

  /** Applies a message. Returns false if the session must move to another stream. */
  boolean receive(SessionResponse response) {
    boolean stays = apply(response);
    // Callers woken under the monitor would queue up on it, and then send their next commands one by one.
    completions.forEach(Runnable::run);
    completions.clear();
    return stays;
  }

  private synchronized boolean apply(SessionResponse response) {
    long now = advance();
    for (SessionEvent event : response.getEventsList()) {
      if (ended) {
        break;
      }
      switch (event.getEventCase()) {
        case OPENED -> onOpened(event.getOpened(), now);
        case REPLY -> onReply(event.getReply(), now);
        case PONG -> onPong(event.getPong(), now);
        case LOST -> onLost(event.getLost());
        case DRAINING -> {
          if (settings.resumable()) {
            return false; // what follows refuses the waiters, which move with the session instead
          }
          retired = true;
        }
        default -> { }
      }
    }
    if (retired && holds.isEmpty() && calls.isEmpty()) {
      end(LossReason.DRAINED, new UnavailableException("the daemon is shutting down"));
    }
    return true;
  }

  /** Does what is due, and returns the time until the next tick. */
  synchronized long tick() {
    long now = advance();
    calls.expire(now);
    nextTick = Math.min(now + MAX_TICK, validity == null ? BootClock.FOREVER : validity.until());
    long shortestLease = BootClock.FOREVER;
    for (Hold hold : holds.values()) {
      hold.check(now);
      if (!hold.isLost() && !hold.locks.isEmpty()) {
        nextTick = Math.min(nextTick, hold.validity.until());
        shortestLease = Math.min(shortestLease, hold.validity.firstLease());
      }
    }
    if (online) {
      long interval = SessionValidity.pingInterval(settings.ttl(), shortestLease, validFor);
      if (now >= lastPing + interval) {
        ping(now);
      }
      nextTick = Math.min(nextTick, lastPing + interval);
    }
    return nextTick - now;
  }

  /** Whether the stream is so silent that the session should resume on another. */
  synchronized boolean isStalled() {
    return settings.resumable()
        && !pings.isEmpty()
        && advance() - pings.firstEntry().getValue() > settings.ttl() * 2 / 3;
  }

  /** Ends the session if it has expired, and returns the time. */
  private long advance() {
    long now = BootClock.SYSTEM.now();
    if (!ended && validity != null && now >= validity.until()) {
      holds.values().forEach(hold -> hold.check(validity.until()));
      end(LossReason.SESSION_CLOSED, new UnavailableException("no heartbeat was confirmed within the session's TTL"));
    }
    return now;
  }

  private static LockLostException lossAt(HeldLock lock, long now) {
    for (Hold hold : lock.holds) {
      hold.check(now);
      if (hold.isLost()) {
        return hold.loss();
      }
    }
    return null;
  }

  private Call giveUp(Call.Kind kind, Hold hold, long now) {
    hold.returning++;
    return calls.add(new Call(kind, hold), now);
  }

  private void ping(long now) {
    pings.put(calls.ping(), now);
    lastPing = now;
  }

  private void onOpened(SessionOpened message, long now) {
    if (opened == null) {
      validity = new SessionValidity(
          openSent, Wire.nanos(message.getTtl()), settings.reconnectGrace(), Wire.nanos(message.getSafetyMargin()));
      lastPing = openSent;
    } else {
      validity.pong(openSent, now);
      ping(now); // confirms the resume
    }
    for (Grant kept : message.getKeptList()) {
      Hold hold = holds.get(kept.getHoldId());
      if (hold != null) {
        hold.validity.regrant(openSent, now, kept);
      }
    }
    message.getLostList().forEach(this::onLost);
    opened = message;
    online = true;
    listener.onCommandsReady();
    listener.onTickDue();
  }

  private void onLost(Lost lost) {
    Hold hold = holds.get(lost.getHoldId());
    if (hold != null) {
      hold.lose(LossReason.of(lost.getReason()), "");
    }
  }

  private void onPong(Pong pong, long now) {
    Long sent = pings.get(pong.getRequestId());
    if (sent != null) {
      pings.headMap(pong.getRequestId(), true).clear();
      validity.pong(sent, now);
      holds.values().forEach(hold -> hold.validity.pong(sent, now, pong));
      validFor = pong.hasValidFor() ? Wire.nanos(pong.getValidFor()) : BootClock.FOREVER;
      listener.onTickDue();
    }
  }

  private void onReply(SessionReply reply, long now) {
    Call call = calls.take(reply.getRequestId());
    if (call == null) {
      return;
    }
    HoldfastException failure = reply.hasError() ? onRefused(call, reply.getError(), now) : null;
    if (failure != null) {
      call.result.completeExceptionally(failure);
    } else if (!call.isAcquire()) {
      completions.add(() -> call.result.complete(null));
    } else if (reply.getAcquire().hasGrant()) {
      onGranted(call, List.of(reply.getAcquire().getGrant()), now);
    } else if (reply.getAcquireAll().getGrantsCount() > 0) {
      onGranted(call, reply.getAcquireAll().getGrantsList(), now);
    } else {
      call.result.completeExceptionally(call.request.busy(reply));
    }
    boolean returned = call.kind == Call.Kind.RELEASE || call.kind == Call.Kind.LOST_ACK;
    if (returned && --call.hold.returning == 0 && call.hold.locks.isEmpty()) {
      holds.remove(call.hold.grant.getHoldId());
    }
  }

  private void onGranted(Call call, List<Grant> grants, long now) {
    AcquireRequest terms = call.request.terms();
    long lease = Wire.nanos(terms.hasLease() ? terms.getLease() : opened.getLease());
    HeldLock lock = new HeldLock(this, call.request, settings.executor());
    for (Grant grant : grants) {
      Hold hold = holds.computeIfAbsent(grant.getHoldId(), id -> new Hold(grant, terms, call.sent, now));
      hold.validity.regrant(call.sent, now, grant);
      hold.longestLease = Math.max(hold.longestLease, lease);
      hold.locks.add(lock);
      lock.holds.add(hold);
      if (Math.min(hold.validity.until(), lastPing + hold.validity.firstLease() / 3) < nextTick) {
        nextTick = now;
        listener.onTickDue();
      }
    }
    LockLostException loss = lossAt(lock, now);
    if (loss != null) {
      call.result.completeExceptionally(loss);
    }
    completions.add(() -> {
      if (!call.result.complete(lock)) {
        release(lock); // it arrived expired, or crossed the cancel
      }
    });
  }

  /** Returns what an error reply means to the caller, which may be nothing. */
  private HoldfastException onRefused(Call call, Types.Error error, long now) {
    retired |= Wire.endsSession(error) || error.getReason() == ErrorReason.ERROR_REASON_DRAINING;
    HoldfastException failure = Wire.exception(error);
    boolean endedMeanwhile = call.repeated && Wire.holdIsGone(error);
    if (call.isAcquire()) {
      return endedMeanwhile ? new UnavailableException("the grant expired during a reconnect") : failure;
    }
    if (call.kind == Call.Kind.RELEASE) {
      if (failure instanceof UnavailableException) {
        return null; // the daemon retries it
      }
      if (call.hold.locks.isEmpty()) {
        giveUp(Call.Kind.LOST_ACK, call.hold, now); // drops whatever count the daemon still has
      }
      if (endedMeanwhile || error.getReason() == ErrorReason.ERROR_REASON_COMMAND_FORGOTTEN) {
        return null; // the first attempt released it
      }
    }
    if (Wire.holdIsGone(error)) {
      call.hold.lose(LossReason.STORE_LOST_IT, error.getMessage());
      return call.hold.loss();
    }
    return failure;
  }
}
