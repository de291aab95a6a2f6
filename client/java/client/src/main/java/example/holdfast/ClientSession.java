// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Session.ClientProcess;
import holdfast.v1.Session.KnownHold;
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
import java.util.List;
import java.util.NavigableMap;
import java.util.Optional;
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

  /** How long a closing session waits for a daemon that may be silent. */
  static final long CLOSE_TIMEOUT = TimeUnit.SECONDS.toNanos(1);
  private static final int MAX_RESUMED_HOLDS = 4096;
  // Timers stop during a suspend, so the clock is read at least this often.
  private static final long MAX_TICK = TimeUnit.MILLISECONDS.toNanos(250);

  private final Settings settings;
  private final Listener listener;
  private final CallTable calls;
  private final HoldTable holds;
  private final NavigableMap<Long, Long> pings = new TreeMap<>(); // send times of the unanswered ones
  private final List<Runnable> completions = new ArrayList<>(); // used by the I/O thread only
  private SessionOpened opened; // the latest; null before the first
  private SessionValidity validity;
  private SessionTerms terms = SessionTerms.UNOPENED;
  private CompletableFuture<Void> settled; // once the client is closed; completes when no call is unanswered
  private boolean online; // the current stream has been opened
  private boolean leaving; // detach was sent on it, and new commands are held back
  private boolean detached; // from a draining daemon, since the latest opened
  private boolean retired; // takes no new acquires, and ends when idle
  private boolean ended;
  private List<KnownHold> heldAtEnd = List.of(); // for a resume that repeats the close
  private long closeBy; // until when that is worth trying
  private long openSent;
  private long openedAt;
  private long lastPing;
  private long validFor = BootClock.FOREVER; // from the last pong
  private long nextTick;
  private long silence; // since an unanswered ping or a later message, without the stalls of this process
  private long silenceCounted;
  private long silenceLimit = BootClock.FOREVER;

  ClientSession(Settings settings, Listener listener) {
    this.settings = settings;
    this.listener = listener;
    calls = new CallTable(listener::onCommandsReady);
    holds = new HoldTable(calls, settings.warnings());
  }

  /** Returns false if the session is retired. */
  synchronized boolean acquire(Call call) {
    long now = advance();
    if (!retired) {
      calls.add(call, now);
      tickBy(call.parked ? now + call.wait : BootClock.FOREVER, now);
    }
    return !retired;
  }

  /**
   * Reenters without the daemon. Returns null unless this session's holds cover the request.
   *
   * @throws LockLostException if the owner's lock is lost
   */
  synchronized HeldLock reenter(LockRequest request) {
    long now = advance();
    HeldLock lock = new HeldLock(this, request, settings.executor());
    return holds.reenter(lock, now) ? lock : null;
  }

  /** Whether the owner has the key here, even as a lost lock, or may be about to get it. */
  synchronized boolean ownerHas(String owner, String key) {
    return holds.ownerHas(owner, key) || calls.ownerAwaits(owner, key);
  }

  synchronized List<HeldLock> locks() {
    return holds.locks();
  }

  synchronized List<HeldLock> locksOn(String key) {
    return holds.all().stream()
        .filter(hold -> hold.grant.getKey().equals(key))
        .flatMap(hold -> hold.locks.stream())
        .toList();
  }

  synchronized void cancel(Call call) {
    calls.abandon(call, new CancellationException());
  }

  /** Returns null if all of the lock's holds are valid. */
  synchronized LockLostException lossOf(HeldLock lock) {
    return holds.lossOf(lock, advance());
  }

  /** With {@code unused}, the application never received the lock, and its minimum hold is dropped. */
  synchronized CompletableFuture<?> release(HeldLock lock, boolean unused) {
    long now = advance();
    LockLostException loss = holds.lossOf(lock, now);
    List<CompletableFuture<?>> results = new ArrayList<>();
    if (loss != null) {
      results.add(CompletableFuture.failedFuture(loss));
    }
    if (!ended) {
      for (Call call : holds.release(lock, unused, now)) {
        call.background = !unused && settings.releases().adopt(this, call);
        if (!call.background) {
          results.add(call.result);
        }
      }
    }
    return CompletableFuture.allOf(results.toArray(CompletableFuture[]::new));
  }

  /** Acknowledges a lost lock that may never be released, once its validity has ended. */
  synchronized void releaseWhenExpired(HeldLock lock) {
    long now = advance();
    if (lock.holds.stream().allMatch(hold -> hold.hasExpired(now))) {
      release(lock, false);
    } else {
      lock.expired.thenRunAsync(() -> release(lock, false), settings.executor());
    }
  }

  /**
   * Fails waiting calls, signals all locks, and releases those that are not scoped. The result completes when the
   * daemon has answered, or after the time that is worth waiting for that. Then call {@link #endUnlessWorking}.
   */
  synchronized CompletableFuture<?> close(RuntimeException cause) {
    long now = advance();
    boolean moving = leaving || isResuming();
    if (!moving && calls.all().stream().noneMatch(call -> call.background || call.repeated || call.risksMinHold())) {
      endUnlessWorking(cause); // the close request releases everything
    }
    if (ended) {
      return CompletableFuture.completedFuture(null);
    }
    if (settled != null) {
      return settled; // a second caller must not end the session before the first one's releases are delivered
    }
    settled = new CompletableFuture<>();
    retired = true;
    calls.all().stream().filter(Call::isAcquire).forEach(call -> calls.abandon(call, cause));
    holds.revokeAll(now);
    endIfIdle();
    long timeout = moving ? closePeriod() : CallTable.RESPONSE_TIMEOUT;
    return settled.completeOnTimeout(null, timeout, TimeUnit.NANOSECONDS);
  }

  /** Returns false if scoped work is running. The session then ends after its last release. */
  synchronized boolean endUnlessWorking(RuntimeException cause) {
    if (!holds.hasScopedLock()) {
      end(LossReason.SESSION_CLOSED, cause);
    }
    return ended;
  }

  synchronized CompletableFuture<?> feed(HeldLock lock) {
    long now = advance();
    if (holds.lossOf(lock, now) != null || ended) {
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
    long lastLeaseEnd = holds.lastLeaseEnd();
    holds.all().forEach(hold -> hold.lose(reason, cause.getMessage()));
    if (online && canResume() && !isIdle()) {
      long now = BootClock.SYSTEM.now();
      heldAtEnd = holds.known(now);
      closeBy = Math.min(now + closePeriod(), Math.max(validity.until(), terms.direct() ? lastLeaseEnd : 0));
    }
    holds.forgetAll();
    for (Call call : calls.all()) {
      if (call.isAcquire()) {
        call.result.completeExceptionally(cause);
      } else {
        call.result.complete(null); // the hold ends with the session
      }
    }
    if (settled != null) {
      settled.complete(null);
    }
    listener.onEnded();
  }

  synchronized boolean hasEnded() {
    return ended;
  }

  synchronized SessionTerms terms() {
    return terms;
  }

  /** The first message of a stream. */
  synchronized SessionRequest openRequest(Optional<ClientProcess> process) {
    openSent = advance();
    holds.checkAll(openSent);
    SessionOpen.Builder open = SessionTerms.request(settings, process, opened != null);
    if (opened != null) {
      open.setResume(SessionResume.newBuilder()
          .setSessionId(opened.getSessionId())
          .setResumeSecret(opened.getResumeSecret())
          .setStoreId(opened.getStoreId())
          .addAllHolds(ended ? heldAtEnd : holds.known(openSent)));
    }
    return SessionRequest.newBuilder().setOpen(open).addAllCommands(calls.repeat(openSent)).build();
  }

  synchronized List<SessionCommand> nextBatch() {
    long now = advance();
    return online && !ended ? calls.batch(now, leaving) : List.of();
  }

  /** The last message of an ended session. Its ping confirms a resume, before which a daemon releases nothing. */
  synchronized SessionRequest closeRequest() {
    calls.ping();
    return SessionRequest.newBuilder().addAllCommands(calls.batch(advance(), true)).setClose(true).build();
  }

  /** Whether the holds outlive the current stream. */
  synchronized boolean canResume() {
    return (terms.survivesBreak() || detached) && holds.all().size() <= MAX_RESUMED_HOLDS;
  }

  /** For how long a new stream is of use: to go on, or to repeat the close of an ended session. */
  synchronized long timeLeft() {
    long now = advance();
    return validity == null && !ended ? BootClock.FOREVER : (ended ? closeBy : validity.until()) - now;
  }

  /** With {@code cut}, the other side ended the connection, so a direct daemon is gone or knows of the break. */
  synchronized void disconnected(boolean cut) {
    advance();
    if (cut && online && terms.direct() && !ended) {
      validity.extend(holds.lastLeaseEnd());
    }
    online = false;
    leaving = false;
    pings.clear();
    endIfIdle();
  }

  /** Handles a GOAWAY, and returns whether to resume on another connection. A move on drain takes its own course. */
  synchronized boolean onGoAway() {
    retired |= !leaving && (!canResume() || isIdle());
    endIfIdle();
    return !leaving && !ended && canResume();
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
    endSilence(now);
    for (SessionEvent event : response.getEventsList()) {
      if (ended) {
        opened = event.hasOpened() ? event.getOpened() : opened; // a repeated close needs the latest secret
        break;
      }
      switch (event.getEventCase()) {
        case OPENED -> onOpened(event.getOpened(), now);
        case REPLY -> onReply(event.getReply(), now);
        case PONG -> onPong(event.getPong(), now);
        case LOST -> holds.onLost(event.getLost());
        case DRAINING -> onDraining(now);
        case DETACHED -> onDetached();
        default -> { }
      }
      if (detached) {
        return false; // what follows refuses the waiters, which move with the session instead
      }
    }
    endIfIdle();
    return true;
  }

  /** Does what is due, and returns the time until the next tick. */
  synchronized long tick() {
    long now = advance();
    if (ended) {
      return MAX_TICK;
    }
    nextTick = Math.min(now + MAX_TICK, validity == null ? BootClock.FOREVER : validity.until());
    if (terms.survivesBreak() && terms.grace() == 0) {
      calls.completeInterrupted(now, online ? openedAt : now);
    }
    nextTick = Math.min(nextTick, calls.expire(now, isResuming() && terms.grace() == 0));
    long shortestLease = BootClock.FOREVER;
    holds.checkAll(now);
    for (Hold hold : holds.all()) {
      if (!hold.isLost() && !hold.locks.isEmpty()) {
        nextTick = Math.min(nextTick, hold.validity.until());
        shortestLease = Math.min(shortestLease, hold.validity.firstLease());
      }
    }
    endIfIdle();
    if (online) {
      silence += Math.min(now - silenceCounted, MAX_TICK);
      silenceCounted = now;
      silenceLimit = SessionValidity.silenceLimit(settings.ttlOrDefault(), shortestLease);
      long interval = SessionValidity.pingInterval(settings.ttlOrDefault(), shortestLease, validFor);
      if (now >= lastPing + interval) {
        ping(now);
      }
      nextTick = Math.min(nextTick, lastPing + interval);
    }
    return nextTick - now;
  }

  /** Whether the stream is so silent that the session should resume on another. */
  synchronized boolean isSilent() {
    return !ended && canResume() && !pings.isEmpty() && silence >= silenceLimit;
  }

  synchronized boolean isIdle() {
    return holds.all().isEmpty() && calls.isEmpty();
  }

  private boolean isResuming() {
    return opened != null && !online;
  }

  /** How long a close looks for a daemon. Even without a hold, an unanswered acquire may have been granted. */
  private long closePeriod() {
    boolean mustRelease = !holds.all().isEmpty() || calls.all().stream().anyMatch(Call::risksMinHold);
    return mustRelease ? settings.connectTimeout() : CLOSE_TIMEOUT;
  }

  /** Ends the session if it has expired, and returns the time. */
  private long advance() {
    long now = BootClock.SYSTEM.now();
    if (!ended && validity != null && now >= validity.until()) {
      holds.all().forEach(hold -> hold.check(validity.until()));
      end(LossReason.SESSION_CLOSED, new UnavailableException("no heartbeat was confirmed within the session's TTL"));
    }
    return now;
  }

  private void endIfIdle() {
    if (settled != null && calls.isEmpty()) {
      settled.complete(null);
    }
    if ((retired || isResuming()) && isIdle()) {
      end(LossReason.DRAINED, new UnavailableException("the daemon is shutting down"));
    }
  }

  private void tickBy(long time, long now) {
    if (time < nextTick) {
      nextTick = now;
      listener.onTickDue();
    }
  }

  private void endSilence(long now) {
    silence = 0;
    silenceCounted = now;
  }

  private void ping(long now) {
    if (pings.isEmpty()) {
      endSilence(now);
    }
    pings.put(calls.ping(), now);
    lastPing = now;
  }

  private void onOpened(SessionOpened message, long now) {
    if (opened == null) {
      lastPing = openSent;
    } else {
      ping(now); // confirms the resume
    }
    terms = SessionTerms.granted(settings, message, opened != null);
    // This can end earlier than an extended validity: the new daemon counts the TTL again.
    validity = new SessionValidity(openSent, terms.ttl(), terms.grace(), Wire.nanos(message.getSafetyMargin()));
    holds.onOpened(message, terms, openSent, now);
    for (Call release : calls.releases()) {
      if (release.hold.isLost()) {
        completions.add(() -> release.result.complete(null)); // it began while the hold was valid
      }
    }
    if (terms.ttl() == 0 && !terms.direct()) {
      settings.warnings().indirectWithoutTtl();
    }
    detached = false;
    opened = message;
    openedAt = now;
    online = true;
    listener.onCommandsReady();
    listener.onTickDue();
  }

  private void onDraining(long now) {
    if (canResume() && !terms.canDetach()) {
      detached = true;
    } else if (isIdle() || !terms.canDetach() || holds.all().size() > MAX_RESUMED_HOLDS) {
      retired = true;
    } else if (!leaving) {
      leaving = true;
      ping(now); // its pong reports the last renewals, which the move has to live on
      calls.detach();
    }
  }

  private void onDetached() {
    if (holds.all().size() > MAX_RESUMED_HOLDS) {
      end(LossReason.DRAINED, new UnavailableException("the daemon shut down, and the session is too large to move"));
    } else {
      validity.extend(holds.lastLeaseEnd());
      detached = true;
    }
  }

  private void onPong(Pong pong, long now) {
    Long sent = pings.get(pong.getRequestId());
    if (sent != null) {
      pings.headMap(pong.getRequestId(), true).clear();
      validity.pong(sent, now);
      holds.all().stream().filter(hold -> !hold.isLost()).forEach(hold -> hold.validity.pong(sent, now, pong));
      validFor = pong.hasValidFor() ? Wire.nanos(pong.getValidFor()) : BootClock.FOREVER;
      listener.onTickDue();
    }
  }

  private void onReply(SessionReply reply, long now) {
    if (leaving && reply.getError().getReason() == ErrorReason.ERROR_REASON_DRAINING) {
      return; // the resume repeats the command
    }
    boolean forgotten = reply.getError().getReason() == ErrorReason.ERROR_REASON_COMMAND_FORGOTTEN;
    if (forgotten && calls.reissue(reply.getRequestId())) {
      return;
    }
    Call call = calls.take(reply.getRequestId());
    if (call == null) {
      return;
    }
    HoldfastException failure = reply.hasError() ? onRefused(call, reply.getError(), now) : null;
    if (failure != null) {
      // Not under the monitor: a refused acquire may be repeated at once, which takes the pool's monitors.
      completions.add(() -> call.result.completeExceptionally(failure));
    } else if (!call.isAcquire()) {
      completions.add(() -> call.result.complete(null));
    } else if (reply.getAcquire().hasGrant()) {
      onGranted(call, List.of(reply.getAcquire().getGrant()), now);
    } else if (reply.getAcquireAll().getGrantsCount() > 0) {
      onGranted(call, reply.getAcquireAll().getGrantsList(), now);
    } else if (call.probing && !call.result.isDone()) {
      calls.park(call);
      tickBy(call.begun + call.wait, now);
    } else {
      call.result.completeExceptionally(call.request.busy(reply));
    }
    holds.answered(call);
  }

  private void onGranted(Call call, List<Grant> grants, long now) {
    HeldLock lock = new HeldLock(this, call.request, settings.executor());
    for (Grant grant : grants) {
      Hold hold = holds.add(grant, call.request.terms(), call.sent, now);
      hold.locks.add(lock);
      lock.holds.add(hold);
      if (grant.getHoldCount() > 1) {
        lock.reentered.add(grant.getKey());
      }
      tickBy(Math.min(hold.validity.until(), lastPing + hold.validity.firstLease() / 3), now);
    }
    LockLostException loss = holds.lossOf(lock, now);
    if (loss != null) {
      call.result.completeExceptionally(loss);
    }
    if (call.result.isDone()) {
      lock.discard(); // it arrived expired, or crossed the cancel
      return;
    }
    completions.add(() -> {
      if (!call.result.complete(lock)) {
        lock.discard();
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
      holds.acknowledge(call.hold, now); // drops whatever count the daemon still has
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
