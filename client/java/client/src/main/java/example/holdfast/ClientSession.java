// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import example.holdfast.DaemonSelector.Problem;
import holdfast.v1.Session.ClientProcess;
import holdfast.v1.Session.HealthStatus;
import holdfast.v1.Session.KnownHold;
import holdfast.v1.Session.Ping;
import holdfast.v1.Session.Pong;
import holdfast.v1.Session.Probe;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionEvent;
import holdfast.v1.Session.SessionOpen;
import holdfast.v1.Session.SessionOpened;
import holdfast.v1.Session.SessionRequest;
import holdfast.v1.Session.SessionResponse;
import holdfast.v1.Session.SessionResume;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/** The protocol state of one session. Thread-safe. It does no I/O: a {@link Transport} feeds it. */
final class ClientSession {
  /** Called under the session's monitor. */
  interface Listener {
    void onCommandsReady();

    void onTickDue();

    /** The daemon has shown that it is not impaired. Called on the I/O thread. */
    void onHealthy();
  }

  /** How long a closing session tries to leave an impaired daemon. */
  static final long MOVE_TIMEOUT = TimeUnit.SECONDS.toNanos(2);
  private static final int MAX_RESUMED_HOLDS = 4096;
  // Timers stop during a suspend, so the clock is read at least this often.
  private static final long MAX_TICK = TimeUnit.MILLISECONDS.toNanos(250);
  private static final long CLOSING_TICK = TimeUnit.MILLISECONDS.toNanos(50);

  private final Settings settings;
  private final LongSupplier bootClock;
  private final RunningClock clock;
  private final Listener listener;
  private final CallTable calls;
  private final HoldTable holds;
  private final Replies replies;
  private final ExitReleases exitReleases;
  private SessionOpened opened; // the latest; null before the first
  private SessionValidity validity;
  private SessionTerms terms = SessionTerms.UNOPENED;
  private CompletableFuture<Void> settled; // once the client is closed; completes when no call is unanswered
  private StreamHealth stream; // null unless the current stream has been opened
  private boolean leaving; // detach was sent on it, and new commands are held back
  private boolean detached; // it left its stream with nothing to lose, since the latest opened
  private boolean retired; // takes no new acquires, and ends when idle
  private boolean expired; // its validity has ended, and it lives on only to deliver lost_ack
  private long acknowledgeBy; // until when that is of use
  private boolean exiting; // the JVM runs its shutdown hooks
  private boolean ended;
  private boolean closing; // it has ended, and tells the daemon so
  private long closeBegun;
  private List<KnownHold> heldAtEnd = List.of(); // for a resume that repeats the close
  private long closeBy; // until when that is worth trying
  private long openSent;
  private long openedAt;
  private long lastPing;
  private long validFor = BootClock.FOREVER; // from the last pong
  private long nextTick;
  private long firstExpiry = BootClock.FOREVER; // of a hold, as of the last tick

  ClientSession(Settings settings, LongSupplier bootClock, RunningClock clock, Listener listener) {
    this.settings = settings;
    this.bootClock = bootClock;
    this.clock = clock;
    this.listener = listener;
    calls = new CallTable(clock, listener::onCommandsReady);
    holds = new HoldTable(calls, settings.warnings());
    replies = new Replies(this, calls, holds, settings.executor());
    exitReleases = new ExitReleases(holds, clock, settings.connectTimeout());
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

  /** The first of this lock's keys that no other lock keeps held, or null. */
  synchronized String unsharedKey(HeldLock lock) {
    for (int i = 0; i < lock.holds.size(); i++) {
      if (lock.holds.get(i).locks.stream().allMatch(other -> other == lock)) {
        return lock.keys().get(i);
      }
    }
    return null;
  }

  Warnings warnings() {
    return settings.warnings();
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
      List<Call> releases = holds.release(lock, unused, now);
      for (Call call : releases) {
        call.background = !unused && settings.releases().adopt(this, call);
        if (!call.background) {
          results.add(call.result);
        }
      }
      if (exiting) {
        results.add(exitReleases.await(releases));
      }
    }
    return CompletableFuture.allOf(results.toArray(CompletableFuture[]::new));
  }

  /** Completes when the exit need not wait for the releases so far. Later ones make their own callers wait. */
  synchronized CompletableFuture<Void> onExit() {
    exiting = true;
    listener.onTickDue();
    return exitReleases.await(ended ? List.of() : calls.releases());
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
    closeBegun = now;
    retired = true;
    calls.all().stream().filter(Call::isAcquire).forEach(call -> calls.abandon(call, cause));
    holds.revokeAll(now);
    endIfIdle();
    long timeout = moving || isUnserved() ? closePeriod() : CallTable.RESPONSE_TIMEOUT;
    return settled.completeOnTimeout(null, timeout, TimeUnit.NANOSECONDS);
  }

  /** Returns false if scoped work is running. The session then ends after its last release. */
  synchronized boolean endUnlessWorking(RuntimeException cause) {
    if (!holds.hasScopedLock()) {
      endAndRelease(cause);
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

  /** Ends the session with {@code close}, which releases everything. That is for locks whose work has stopped. */
  synchronized void endAndRelease(RuntimeException cause) {
    if (!ended && !expired && opened != null) {
      long now = bootClock.getAsLong();
      closing = true;
      closeBegun = settled == null ? now : closeBegun;
      if (!isIdle() && (canResume() || (stream != null && stream.impaired && canMove()))) {
        long validUntil = Math.max(validity.until(), terms.direct() ? holds.lastLeaseEnd() : 0);
        closeBy = Math.min(closeBegun + closePeriod(), validUntil);
        holds.all().forEach(hold -> hold.lose(LossReason.SESSION_CLOSED, cause.getMessage()));
        heldAtEnd = holds.known(now);
      }
    }
    end(LossReason.SESSION_CLOSED, cause);
  }

  /** Ends the session without a message to the daemon, because work may still run. */
  synchronized void end(LossReason reason, RuntimeException cause) {
    if (ended) {
      return;
    }
    ended = true;
    giveUp(reason, cause);
    if (settled != null) {
      settled.complete(null);
    }
  }

  /** Loses all holds, and lets all callers return. */
  private void giveUp(LossReason reason, RuntimeException cause) {
    retired = true;
    exitReleases.giveUp(!closing);
    holds.all().forEach(hold -> hold.lose(reason, cause.getMessage()));
    holds.forgetAll();
    for (Call call : calls.all()) {
      if (call.isAcquire()) {
        calls.abandon(call, cause);
      } else {
        call.result.complete(null); // the hold ends with the session
      }
    }
    listener.onTickDue();
  }

  /** Whether the session has ended and needs no stream any more. */
  synchronized boolean isOver() {
    return ended && (!closing || ((stream == null || stream.isSilent()) && bootClock.getAsLong() >= closeBy));
  }

  synchronized SessionTerms terms() {
    return terms;
  }

  /** The first message of a stream. */
  synchronized SessionRequest openRequest(Optional<ClientProcess> process) {
    SessionOpen.Builder open = SessionTerms.request(settings, process, opened != null);
    openSent = advance();
    expireHolds(openSent);
    if (opened != null) {
      open.setResume(SessionResume.newBuilder()
          .setSessionId(opened.getSessionId())
          .setResumeSecret(opened.getResumeSecret())
          .setStoreId(opened.getStoreId())
          .addAllHolds(ended ? heldAtEnd : holds.known(openSent)));
    }
    return SessionRequest.newBuilder().setOpen(open).addAllCommands(calls.repeat(openSent)).build();
  }

  /** Names a key, so that the daemon asks the part of its store that this session needs. */
  synchronized SessionRequest probeRequest() {
    Probe.Builder probe = Probe.newBuilder().setNamespace(settings.namespace());
    holds.all().stream()
        .min(Comparator.comparingLong(hold -> hold.validity.until()))
        .map(hold -> hold.grant.getKey())
        .or(() -> heldAtEnd.stream().findFirst().map(KnownHold::getKey))
        .ifPresentOrElse(
            key -> probe.setKey(key).setStoreId(opened.getStoreId()),
            () -> calls.all().stream().filter(Call::isAcquire).findFirst()
                .ifPresent(call -> probe.setKey(call.request.keys().get(0))));
    // A relay with an older schema may drop a message that looks empty.
    SessionCommand.Builder ping = SessionCommand.newBuilder().setPing(Ping.getDefaultInstance());
    return SessionRequest.newBuilder().setProbe(probe).addCommands(ping).build();
  }

  synchronized List<SessionCommand> nextBatch() {
    long now = advance();
    return stream != null && !ended ? calls.batch(now, leaving) : List.of();
  }

  /** The last message of the stream, or null unless it is due. */
  synchronized SessionRequest closeRequest() {
    if (!closing || stream == null || stream.isCloseSent()
        || (stream.impaired && advance() < Math.min(closeBegun + MOVE_TIMEOUT, closeBy))) {
      return null;
    }
    stream.onCloseSent();
    calls.ping(); // confirms a resume, before which a daemon releases nothing
    return SessionRequest.newBuilder().addAllCommands(calls.batch(advance(), true)).setClose(true).build();
  }

  synchronized boolean isCloseSent() {
    return stream != null && stream.isCloseSent();
  }

  /** Whether the holds outlive the current stream. */
  synchronized boolean canResume() {
    return (terms.survivesBreak() || detached) && holds.all().size() <= MAX_RESUMED_HOLDS;
  }

  synchronized DaemonSelector.Situation situation() {
    long now = advance();
    return new DaemonSelector.Situation(problem(), (ended ? closeBy : Math.min(validity.until(), firstExpiry)) - now);
  }

  /** Gives up the stream for a successor. If that would lose locks, it retires the session and returns false. */
  synchronized boolean leave() {
    if (!canMove()) {
      retired = true;
      return false;
    }
    detached = true;
    disconnected(false);
    return true;
  }

  /** With {@code cut}, the other side ended the connection, so a direct daemon is gone or knows of the break. */
  synchronized void disconnected(boolean cut) {
    advance();
    if (cut && stream != null && terms.direct() && !ended) {
      validity.extend(holds.lastLeaseEnd());
    }
    stream = null;
    leaving = false;
    endIfIdle();
  }

  synchronized void onGoAway() {
    stream.goingAway = true;
    endIfIdle();
  }

  /** Applies a message. Returns false if the session must move to another stream. */
  boolean receive(SessionResponse response) {
    boolean stays = apply(response);
    replies.wakeCallers();
    return stays;
  }

  private synchronized boolean apply(SessionResponse response) {
    long now = advance();
    for (SessionEvent event : response.getEventsList()) {
      if (event.hasOpened()) {
        if (!ended && isResuming() && validity.isResumeLate(openSent, now)) {
          event.getOpened().getLostList().forEach(holds::onLost);
          return false;
        }
        onOpened(event.getOpened(), now);
      } else if (stream != null && event.hasHealth()) {
        stream.impaired = event.getHealth().getStatus() == HealthStatus.HEALTH_STATUS_IMPAIRED;
        listener.onTickDue();
      } else if (stream != null && event.hasPong()) {
        onPong(event.getPong(), now);
      } else if (stream != null && !ended) {
        switch (event.getEventCase()) {
          case REPLY -> replies.apply(event.getReply(), leaving, now);
          case LOST -> holds.onLost(event.getLost());
          case DRAINING -> onDraining(now);
          case DETACHED -> onDetached();
          default -> { }
        }
      }
      if (stream != null && detached) {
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
      return CLOSING_TICK;
    }
    nextTick = Math.min(now + MAX_TICK, validity == null || expired ? BootClock.FOREVER : validity.until());
    long breakEnd = isUnserved() ? now : openedAt;
    boolean hasGrace = terms.grace() > 0;
    long nextWaitEnd = calls.expire(now, isUnserved() && !hasGrace, terms.survivesBreak() && !hasGrace ? breakEnd : -1);
    expireHolds(now);
    long shortestLease = BootClock.FOREVER;
    firstExpiry = BootClock.FOREVER;
    for (Hold hold : holds.valid(now)) {
      firstExpiry = Math.min(firstExpiry, hold.validity.until());
      shortestLease = Math.min(shortestLease, hold.validity.firstLease());
    }
    nextTick = Math.min(nextTick, Math.min(nextWaitEnd, firstExpiry));
    if (stream != null && !expired) {
      stream.setLimits(terms.ttl(), shortestLease);
      long interval = SessionValidity.pingInterval(settings.ttlOrDefault(), shortestLease, validFor);
      if (now >= lastPing + interval) {
        ping(now);
      }
      nextTick = Math.min(nextTick, lastPing + interval);
      long untilSilent = stream.untilSilent();
      nextTick = untilSilent > 0 ? Math.min(nextTick, now + untilSilent) : nextTick;
    }
    endIfIdle();
    return nextTick - now;
  }

  synchronized boolean isIdle() {
    return holds.all().isEmpty() && calls.isEmpty();
  }

  synchronized boolean isResuming() {
    return opened != null && stream == null;
  }

  /** Whether the session looks for a daemon because it has none that responds. */
  private boolean isUnserved() {
    return isResuming() || problem() == Problem.SILENT;
  }

  private boolean canMove() {
    return canResume() || (holds.all().size() <= MAX_RESUMED_HOLDS && holds.locks().isEmpty());
  }

  private Problem problem() {
    if (stream == null || expired) {
      return Problem.NONE;
    }
    if (stream.isSilent() && canResume()) {
      return Problem.SILENT;
    }
    if (leaving || stream.isCloseSent()) {
      return Problem.NONE;
    }
    if (stream.goingAway && canResume()) {
      return Problem.GOING_AWAY;
    }
    // A session that cannot move searches until it retires, so that its replacement begins at a better daemon.
    return stream.impaired && (!retired || canMove()) ? Problem.IMPAIRED : Problem.NONE;
  }

  private void expireHolds(long now) {
    holds.checkAll(now);
    calls.dropRetained(release -> now >= release.hold.validity.until()).forEach(holds::answered);
  }

  /** How long a close looks for a daemon. Even without a hold, an unanswered acquire may have been granted. */
  private long closePeriod() {
    boolean mustRelease = !holds.all().isEmpty() || calls.all().stream().anyMatch(Call::risksMinHold);
    return mustRelease ? settings.connectTimeout() : StreamHealth.CLOSE_TIMEOUT;
  }

  /** Notices the end of the session's validity, and returns the time. */
  private long advance() {
    long now = bootClock.getAsLong();
    if (!ended && !expired && validity != null && now >= validity.until()) {
      expired = true;
      acknowledgeBy = Math.max(holds.lastLeaseEnd(), now + Math.max(terms.ttl(), terms.grace()));
      holds.all().forEach(hold -> hold.check(validity.until()));
      giveUp(LossReason.SESSION_CLOSED, expiry());
      endIfIdle();
    }
    return now;
  }

  private static UnavailableException expiry() {
    return new UnavailableException("no heartbeat was confirmed within the session's TTL");
  }

  private void endIfIdle() {
    exitReleases.check(stream != null && stream.impaired);
    if (settled != null && calls.isEmpty()) {
      settled.complete(null);
    }
    if (ended || (opened == null && !retired)) {
      return;
    }
    boolean served = stream != null && !stream.isSilent();
    if (expired) {
      if (!served || (isIdle() && !holds.hasOverdue()) || bootClock.getAsLong() >= acknowledgeBy) {
        end(LossReason.SESSION_CLOSED, expiry());
      }
      return;
    }
    // A move on drain takes its own course.
    retired |= stream != null && stream.goingAway && !leaving && (!canResume() || isIdle());
    if ((retired || !served) && isIdle()) {
      closing = served && !holds.hasOverdue();
      end(LossReason.DRAINED, new UnavailableException("the daemon is shutting down"));
    }
  }

  synchronized void retire() {
    retired = true;
  }

  synchronized boolean isRetired() {
    return retired || ended;
  }

  /** Plans the ticks that a new grant needs. */
  synchronized void onGranted(Hold hold, long now) {
    if (holds.all().size() > MAX_RESUMED_HOLDS) {
      warnings().tooManyHolds();
    }
    tickBy(Math.min(hold.validity.until(), lastPing + hold.validity.firstLease() / 3), now);
  }

  synchronized void tickBy(long time, long now) {
    if (time < nextTick) {
      nextTick = now;
      listener.onTickDue();
    }
  }

  private void ping(long now) {
    stream.onPing(calls.ping(), now);
    lastPing = now;
  }

  private void onOpened(SessionOpened message, long now) {
    stream = new StreamHealth(clock);
    detached = false;
    if (ended) {
      opened = message; // a repeated close needs the latest secret
      return;
    }
    if (opened == null) {
      lastPing = openSent;
    } else {
      ping(now); // confirms the resume
    }
    terms = SessionTerms.granted(settings, message, opened != null);
    // This can end earlier than an extended validity: the new daemon counts the TTL again.
    validity = new SessionValidity(openSent, terms.ttl(), terms.grace(), Wire.nanos(message.getSafetyMargin()));
    holds.onOpened(message, terms, openSent, now);
    replies.onOpened();
    if (terms.ttl() == 0 && !terms.direct()) {
      settings.warnings().indirectWithoutTtl();
    }
    opened = message;
    openedAt = now;
    listener.onCommandsReady();
    listener.onTickDue();
  }

  private void onDraining(long now) {
    if (canResume() && !terms.canDetach()) {
      detached = true;
    } else if (expired || isIdle() || !terms.canDetach() || holds.all().size() > MAX_RESUMED_HOLDS) {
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
    stream.onPong(pong.getRequestId()).ifPresent(sent -> {
      if (!stream.impaired) { // a change of health precedes the pong, so the daemon has its store again
        calls.dropRetained(release -> true).forEach(holds::answered);
        listener.onHealthy();
      }
      validity.pong(sent, now);
      holds.all().stream().filter(hold -> !hold.isLost()).forEach(hold -> hold.validity.pong(sent, now, pong));
      validFor = pong.hasValidFor() ? Wire.nanos(pong.getValidFor()) : BootClock.FOREVER;
      listener.onTickDue();
    });
  }
}
