// SPDX-License-Identifier: Apache-2.0
import {randomBytes} from 'node:crypto';
import type {Advice} from './advice';
import type {Call} from './call';
import {Calls} from './calls';
import type {LockSession} from './claim';
import {backoffMs, clearTimeout, nextTick, now, setImmediate, setTimeout} from './clock';
import type {Connector} from './connector';
import {type HoldfastError, UnavailableError} from './errors';
import {type Hold, Holds} from './hold';
import {giveUp, RESPONSE_TIMEOUT_MS} from './operations';
import {grantedSettings, openRequest, type SessionOptions, UNOPENED} from './settings';
import {finalError, lostError, SESSION_ENDED} from './status';
import {CLOSE_TIMEOUT_MS, Stream} from './stream';
import {pingInterval, SessionValidity, silenceLimit} from './validity';
import * as wire from './wire';

/** Small enough that the daemon works on one batch while the client prepares the next. */
const BATCH_SIZE = 32;
/** An open stream keeps the process alive, so a session closes after this long without use. */
const IDLE_MS = 250;
/** With a reconnect grace, the daemon takes back the commands that do not fit into a resume. */
const RESUMABLE_WINDOW = 2048;
const WINDOW = 60_000;
const MAX_BACKOFF_MS = 500;
/** A stream that ends sooner counts as a failed attempt. */
const STABLE_MS = 1000;
const MIN_ATTEMPT_MS = 1000;
/** How often to look for the connection that replaces one with a GOAWAY. */
const SUCCESSOR_POLL_MS = 20;

interface Closing {
  readonly error: HoldfastError;
  /** Since when no `withLock` callback has needed the session. */
  since?: number;
  readonly done: Promise<void>;
  readonly resolve: () => void;
}

/** Keeps one session alive across its streams: opening, batching, heartbeats, expiry, resume and the move on drain. */
export class Session implements LockSession {
  /** The sessions of this process that have not ended. */
  static readonly active = new Set<Session>();

  readonly holds = new Holds();
  readonly calls: Calls;
  opened?: wire.Opened;
  /** Why the session ended. */
  error?: HoldfastError;
  /** It takes no new acquires, because the daemon has closed it, or its daemon or connection is going away and it cannot move. */
  retired = false;

  readonly #connector: Connector;
  readonly #options: SessionOptions;
  readonly #onEnd: () => void;
  readonly #idPrefix = randomBytes(12).toString('base64url');
  readonly #pings = new Map<number, number>();
  #commandCount = 0;
  /** `leaving`: `detach` was sent, and new commands wait for the next daemon. `closing`: `close` was sent. */
  #state: 'opening' | 'open' | 'leaving' | 'closing' | 'disconnected' | 'ended' = 'disconnected';
  #settings = UNOPENED;
  #closing?: Closing;
  #stream?: Stream;
  #validity?: SessionValidity;
  #openSent = 0;
  #stalledMs = 0;
  /** When the current attempt to connect is given up. This and `#silentSince` are in `#runningTime`. */
  #connectBy = Infinity;
  #silentSince = 0;
  #lastPing = 0;
  #lastUse = 0;
  #validFor = Infinity;
  #attempts = 0;
  #retryAt = 0;
  #flushScheduled = false;
  #timer?: NodeJS.Timeout;
  #timerAt = Infinity;

  constructor(connector: Connector, options: SessionOptions, onEnd: () => void) {
    this.#connector = connector;
    this.#options = options;
    this.#onEnd = onEnd;
    this.calls = new Calls(options.reconnectGraceMs ? RESUMABLE_WINDOW : WINDOW);
    this.#connect(now());
    Session.active.add(this);
  }

  get advice(): Advice {
    return this.#options.advice;
  }

  get addresses(): readonly string[] {
    return this.#connector.addresses;
  }

  /** For how long a blocked event loop has kept the session from running. */
  get stalledMs(): number {
    return this.#stalledMs + Math.max(now() - this.#timerAt, 0);
  }

  interruptedSince(opened?: wire.Opened): boolean {
    return this.#settings.resumes && !this.error && (!this.#online || this.opened !== opened);
  }

  newCommandId(): string {
    return this.#idPrefix + String(++this.#commandCount);
  }

  submit(
    command: wire.Command,
    timeoutMs: number,
    onReply: Call['onReply'],
    onFailure: Call['onFailure'],
    {waits = false, offlineDeadline = Infinity} = {},
  ): Call {
    const begun = (this.#lastUse = now());
    const deadline = begun + timeoutMs;
    const waitMs = wire.toMs(wire.termsOf(command)?.wait);
    const call = {command, begun, waitMs, deadline, offlineDeadline, onReply, onFailure, sent: 0, repeated: false, abandoned: false, admitted: false};
    if (this.error) onFailure(this.error);
    else this.#wakeBy(this.calls.add(call, waits));
    this.#timer?.ref();
    this.#flushSoon();
    return call;
  }

  abandon(call: Call, error: unknown): void {
    this.#lastUse = now();
    this.calls.abandon(call, error);
    this.#flushSoon();
  }

  track(hold: Hold): void {
    this.holds.add(hold);
    this.#wakeBy(Math.min(hold.validity.until, this.#lastPing + pingInterval(this.#options.ttlMs, hold.firstLeaseMs)));
  }

  /** Ends the session if its validity is over. */
  expire(at: number): void {
    if (this.error || !this.#validity || at < this.#validity.until) return;
    this.abort(new UnavailableError('no heartbeat was answered within the session ttl', 'SESSION_EXPIRED'));
  }

  /** Ends the session without notifying the daemon. */
  abort(error: HoldfastError): void {
    this.#stream?.abort();
    this.#end(error);
  }

  /** Signals every holder and releases the plain handles. The session ends after the last `withLock` callback. */
  close(error: HoldfastError): Promise<void> {
    if (this.#closing || this.error) return this.#closing?.done ?? Promise.resolve();
    let resolve = (): void => undefined;
    const done = new Promise<void>((settle) => (resolve = settle));
    this.#closing = {error, done, resolve};
    this.#timer?.ref();
    for (const call of this.calls.all()) if (wire.termsOf(call.command)) this.abandon(call, error);
    const working = this.#working();
    for (const claim of new Set([...this.holds].flatMap((hold) => [...hold.claims]))) {
      claim.lose(lostError(claim.holds[0].grant.key, 'SESSION_CLOSED', error.message));
      // If no callback is running, `close` releases everything at once.
      if (!claim.delivered || (working && !claim.scoped)) giveUp(this, claim);
    }
    this.#continueClosing(now());
    return done;
  }

  get #idle(): boolean {
    return !this.holds.size && !this.calls.size;
  }

  /** Whether the current stream has got its `opened`. */
  get #online(): boolean {
    return this.#state === 'open' || this.#state === 'leaving' || this.#state === 'closing';
  }

  /** A clock that stops while the event loop is blocked, which is no silence of the daemon. */
  get #runningTime(): number {
    return now() - this.stalledMs;
  }

  /** Whether the holds would survive the end of the stream. */
  #resumable(at: number): boolean {
    return this.#settings.survivesBreak && this.holds.unexpired(at).length <= wire.MAX_RESUMED;
  }

  #working(): boolean {
    return [...this.holds].some((hold) => hold.working);
  }

  #continueClosing(at: number): void {
    const closing = this.#closing;
    if (!closing || this.error || this.#state === 'closing') return;
    // `close` would leave the minimum hold of a grant that has yet to be undone.
    const pending = this.calls.all().filter(({command}) => command.release ?? wire.toMs(wire.termsOf(command)?.minHold));
    if (this.#working()) {
      if (pending.every((call) => at >= call.begun + RESPONSE_TIMEOUT_MS)) closing.resolve();
      return;
    }
    closing.since ??= at;
    const open = this.#state === 'open';
    // An unanswered acquire may have been granted, which is worth a short wait.
    const offlineMs = pending.length + this.holds.size ? this.#connector.timeoutMs : this.calls.size ? CLOSE_TIMEOUT_MS : 0;
    // A restarted daemon learns of a grant whose reply was lost only from the repeated acquire.
    const recovering = this.calls.all().some((call) => call.repeated && wire.termsOf(call.command));
    if (at < closing.since + (open ? (pending.length || recovering ? RESPONSE_TIMEOUT_MS : 0) : offlineMs)) return;
    const closed = this.#stream?.close();
    this.#stream = undefined;
    if (!open || this.#idle) return this.#end(closing.error, closed);
    // The holds stay listed until the daemon confirms, so that `close` can follow a resume.
    this.#state = 'closing';
    for (const hold of this.holds) hold.lose('SESSION_CLOSED', closing.error.message);
    void closed?.then((broken) => {
      if (this.error) return;
      if (broken) this.#disconnect(broken);
      else this.#end(closing.error);
    });
  }

  #connect(at: number): void {
    this.#stream = new Stream(this.#connector, {
      open: (address) => this.#open(address),
      onMessage: (message) => this.#receive(message),
      onGoAway: (stream) => this.#onGoAway(stream),
      onEnd: (error, cut) => this.#onStreamEnd(error, cut),
    });
    this.#state = 'opening';
    this.#connectBy = this.#runningTime + this.#attemptMs(at);
    this.#wakeBy(at + IDLE_MS);
  }

  /** A resume that meets a silent daemon leaves time for another attempt. */
  #attemptMs(at: number): number {
    const {timeoutMs, addresses} = this.#connector;
    if (!this.#validity) return timeoutMs;
    return Math.min(timeoutMs, Math.max(Math.min(timeoutMs / addresses.length, (this.#validity.until - at) / 2), MIN_ATTEMPT_MS));
  }

  #open(address: string): object {
    const at = (this.#openSent = now());
    const resume = this.opened && {
      sessionId: this.opened.sessionId,
      resumeSecret: this.opened.resumeSecret,
      storeId: this.opened.storeId,
      holds: this.holds.unexpired(at).map((hold) => hold.describe(at)),
    };
    return {open: openRequest(this.#options, address, resume), commands: this.calls.replay(at)};
  }

  #onGoAway({connection}: Stream): void {
    if (this.#state !== 'open') return;
    const at = now();
    if (this.#settings.direct) this.#connector.prefer(connection.address);
    this.retired ||= this.#idle || !this.#resumable(at);
    this.#connectBy = this.#runningTime + MIN_ATTEMPT_MS;
    this.#wakeBy(at + SUCCESSOR_POLL_MS);
  }

  #onStreamEnd(error: HoldfastError, cut: boolean): void {
    if (cut && this.#stream && this.#online && this.#settings.direct) {
      this.#extendToLeases(now()); // The daemon knows of the break, or is gone.
      this.#connector.prefer(this.#stream.connection.address); // Only that one has kept the holds through a stall.
    }
    this.#disconnect(error);
  }

  #extendToLeases(at: number): void {
    this.#validity?.extend(this.holds.lastLeaseEnd(at), at);
  }

  #disconnect(error: HoldfastError): void {
    const at = now();
    this.#stream?.abort();
    this.#stream = undefined;
    const final = this.#resumable(at) && !this.#idle ? finalError(error, this.#online) : error;
    if (final) return this.#end(final);
    if (this.#online && at >= this.#openSent + STABLE_MS) this.#attempts = 0;
    this.#state = 'disconnected';
    this.#pings.clear();
    this.#retryAt = at + (this.#attempts && backoffMs(this.#attempts, MAX_BACKOFF_MS));
    this.#attempts++;
    this.#wakeBy(this.#retryAt);
  }

  /** `flushed` settles when the daemon has seen the end. */
  #end(error: HoldfastError, flushed: Promise<unknown> = Promise.resolve()): void {
    this.#state = 'ended';
    this.error = error;
    Session.active.delete(this);
    this.#stopTimer();
    for (const hold of this.holds) {
      hold.lose('SESSION_CLOSED', error.message);
      this.holds.delete(hold);
    }
    for (const call of this.calls.all()) this.calls.abandon(call, error);
    this.#onEnd();
    void flushed.then(this.#closing?.resolve);
  }

  #receive({events}: wire.SessionResponse): void {
    const at = now();
    this.expire(at);
    if (this.#pings.size) this.#silentSince = this.#runningTime;
    for (const {reply, pong, lost, opened, draining, detached} of events) {
      if (this.error || !this.#stream) return;
      if (reply) this.#onReply(reply, this.#stream, at);
      else if (pong) this.#onPong(pong, at);
      else if (lost) this.#onLost(lost);
      else if (opened) this.#onOpened(opened, this.#stream, at);
      else if (draining) this.#onDraining(this.#stream, at);
      else if (detached) this.#onDetached(at);
    }
    this.expire(now()); // A blocked event loop can deliver `opened` too late.
    this.#continueClosing(at);
    this.#flushSoon();
  }

  #onReply(reply: wire.Reply, stream: Stream, at: number): void {
    const reason = wire.errorReason(reply.error?.reason);
    if (SESSION_ENDED.includes(reason)) this.#retire(stream);
    if (reason === 'DRAINING') {
      this.#onDraining(stream, at);
      if (this.#state !== 'open') return; // The resume repeats the command.
    }
    const call = this.calls.take(wire.toNumber(reply.requestId));
    call?.onReply(reply, call);
  }

  #onOpened(opened: wire.Opened, stream: Stream, at: number): void {
    const sent = (this.#lastPing = this.#openSent);
    const resumed = this.opened !== undefined;
    const {ttlMs, graceMs, direct} = (this.#settings = grantedSettings(this.#options, opened, resumed));
    this.opened = opened;
    this.#state = 'open';
    this.#connector.reached = true;
    this.#validity = new SessionValidity(sent, ttlMs, graceMs, wire.toMs(opened.safetyMargin));
    this.holds.outlastStalls = direct && !ttlMs;
    if (!direct && !ttlMs) this.advice.indirect(stream.connection.address);
    if (stream.goingAway) this.#onGoAway(stream);
    if (!resumed) return;
    for (const grant of opened.kept) this.holds.get(grant.holdId)?.validity.resume(grant, sent, at);
    for (const lost of opened.lost) this.#onLost(lost);
    this.#ping(at); // Confirms the resume.
  }

  #onLost({holdId, reason}: wire.Lost): void {
    this.holds.get(holdId)?.lose(wire.lossReason(reason));
  }

  #onDraining(stream: Stream, at: number): void {
    const {canDetach} = this.#settings;
    if (!canDetach && this.#resumable(at)) return this.#disconnect(new UnavailableError('the daemon is shutting down', 'DRAINING'));
    if (this.#state === 'leaving') return;
    const holds = this.holds.unexpired(at).length;
    if (canDetach && holds <= wire.MAX_RESUMED && holds + this.calls.size > 0) {
      this.#state = 'leaving';
      this.#ping(at); // Fetches the latest renewals, which must last through the move.
      stream.write({commands: [{requestId: this.calls.nextId(), detach: {}}]});
    } else {
      this.#retire(stream);
    }
  }

  #retire(stream: Stream): void {
    this.retired = true;
    this.#connector.discard(stream.connection);
  }

  #onDetached(at: number): void {
    this.#extendToLeases(at);
    this.#settings = {...this.#settings, survivesBreak: true};
    this.#disconnect(new UnavailableError('the daemon is shutting down', 'DRAINING'));
  }

  #onPong(pong: wire.Pong, at: number): void {
    const id = wire.toNumber(pong.requestId);
    const sent = this.#pings.get(id);
    if (sent === undefined) return;
    for (const earlier of this.#pings.keys()) if (earlier <= id) this.#pings.delete(earlier);
    this.#validity?.pong(sent, at);
    for (const hold of this.holds) if (!hold.loss) hold.validity.pong(pong, sent, at);
    this.#validFor = pong.validFor ? wire.toMs(pong.validFor) : Infinity;
    this.#wakeBy(at);
  }

  #ping(at: number): void {
    const requestId = this.calls.nextId();
    if (!this.#pings.size) this.#silentSince = this.#runningTime;
    this.#pings.set(requestId, (this.#lastPing = at));
    this.#stream?.write({commands: [{requestId, ping: {}}]});
  }

  #flushSoon(): void {
    if (this.#flushScheduled || !this.calls.hasUnsent) return;
    this.#flushScheduled = true;
    nextTick(() => {
      this.#flushScheduled = false;
      while (this.#state === 'open' && this.calls.hasUnsent) {
        const commands = this.calls.batch(BATCH_SIZE, now());
        if (commands.length) this.#stream?.write({commands});
      }
    });
  }

  #wakeBy(time: number): void {
    if (this.error || time >= this.#timerAt) return;
    this.#stopTimer();
    this.#timerAt = Math.max(time, now());
    // The immediate runs after pending input, so a blocked event loop does not time out an answered command.
    this.#timer = setTimeout(() => setImmediate(() => this.#tick()), Math.max(time - now(), 1));
  }

  #stopTimer(): void {
    clearTimeout(this.#timer);
    this.#stalledMs = this.stalledMs;
    this.#timerAt = Infinity;
  }

  #tick(): void {
    const at = now();
    this.#stopTimer();
    this.expire(at);
    if (this.error) return;
    const nextParked = this.#expireCalls(at);
    this.#expireHolds(at);
    if (this.#idle && at >= this.#lastUse + IDLE_MS && this.opened) {
      void this.close(new UnavailableError('the session was idle'));
    }
    this.#continueClosing(at);
    if (this.error) return;
    let next = Math.min(at + IDLE_MS, nextParked, this.#validity?.until ?? Infinity);
    let shortestLease = Infinity;
    for (const hold of this.holds) {
      if (hold.loss || !hold.claims.size) continue;
      next = Math.min(next, hold.validity.until);
      shortestLease = Math.min(shortestLease, hold.firstLeaseMs);
      if (at >= hold.warnAt) this.advice.nearMaxHold(hold.grant.key);
    }
    next = Math.min(next, at + this.#checkStream(at, shortestLease));
    if (this.#state === 'open' || this.#state === 'leaving') {
      const interval = pingInterval(this.#options.ttlMs, shortestLease, this.#validFor);
      if (at >= this.#lastPing + interval) this.#ping(at);
      next = Math.min(next, this.#lastPing + interval);
    }
    this.#wakeBy(this.#state === 'disconnected' ? Math.min(next, this.#retryAt) : next);
    if (this.#onlyCleansUp(at)) this.#timer?.unref();
  }

  /** Whether it has no daemon, and only commands that nobody waits for any more. They must not delay the process's exit. */
  #onlyCleansUp(at: number): boolean {
    if (this.#state !== 'disconnected' || this.#closing || at < this.#lastUse + RESPONSE_TIMEOUT_MS) return false;
    return this.calls.all().every(({abandoned}) => abandoned) && [...this.holds].every(({claims}) => !claims.size);
  }

  /** Returns when the next wait ends in the client. */
  #expireCalls(at: number): number {
    const offline = this.opened && this.#state !== 'open';
    for (const call of this.calls.all()) {
      if (!call.abandoned && (at >= call.deadline || (offline && at >= call.offlineDeadline))) {
        this.calls.abandon(call, new UnavailableError('the daemon did not respond in time'));
      }
    }
    const next = this.calls.expireParked(at);
    this.#flushSoon();
    return next;
  }

  /** Forgets expired holds and their plain handles, whether or not the application ever releases them. */
  #expireHolds(at: number): void {
    for (const hold of this.holds) {
      hold.expire(at);
      if (at < hold.keepUntil || !this.holds.isOver(hold, at) || hold.working) continue;
      this.holds.delete(hold);
      for (const claim of hold.claims) {
        for (const each of claim.holds) each.expire(at);
        // Only what the daemon may still be renewing needs a release.
        giveUp(this, claim, claim.holds.filter((each) => !each.loss || each.overdue));
      }
    }
  }

  /** Replaces a stream that is broken, silent or going away. Returns how soon to check again. */
  #checkStream(at: number, shortestLease: number): number {
    const stream = this.#stream;
    if (!stream) {
      try {
        if (this.#state === 'disconnected' && at >= this.#retryAt) this.#connect(at);
      } catch (error) {
        this.#disconnect(error as HoldfastError); // A credential file may be in the middle of a rotation.
      }
      return Infinity;
    }
    const silentAt = this.#pings.size && this.#resumable(at) ? this.#silentSince + silenceLimit(this.#options.ttlMs, shortestLease) : Infinity;
    const leftMs = (this.#state === 'opening' ? this.#connectBy : silentAt) - this.#runningTime;
    if (leftMs <= 0) {
      this.#disconnect(new UnavailableError(`${stream.connection.address} does not respond`));
    } else if (stream.goingAway && this.#state === 'open' && this.#resumable(at)) {
      if (this.#hasSuccessor(at)) this.#disconnect(new UnavailableError(`${stream.connection.address} is closing the connection`));
      return SUCCESSOR_POLL_MS;
    }
    return leftMs;
  }

  /** The old stream serves until a new connection is ready, because a proxy that is shutting down may have no replacement yet. */
  #hasSuccessor(at: number): boolean {
    try {
      if (this.#connector.connect().isReady(true)) return true;
    } catch {
      return false; // A TLS file may be in the middle of a rotation.
    }
    if (this.#runningTime >= this.#connectBy) {
      this.#connector.discard();
      this.#connectBy = this.#runningTime + this.#attemptMs(at);
    }
    return false;
  }
}
