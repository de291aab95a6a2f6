// SPDX-License-Identifier: Apache-2.0
import {randomBytes} from 'node:crypto';
import type {Call} from './call';
import {Calls} from './calls';
import type {LockSession} from './claim';
import {backoffMs, clearTimeout, nextTick, now, setImmediate, setTimeout} from './clock';
import type {Connector} from './connector';
import {type HoldfastError, UnavailableError} from './errors';
import {type Hold, Holds} from './hold';
import {giveUp, RESPONSE_TIMEOUT_MS} from './operations';
import {lostError} from './status';
import {Stream} from './stream';
import {pingInterval, SessionValidity} from './validity';
import * as wire from './wire';

/** Small enough that the daemon works on one batch while the client prepares the next. */
const BATCH_SIZE = 32;
/** An open stream keeps the process alive, so a session closes after this long without use. */
const IDLE_MS = 250;
/** With a reconnect grace, the daemon takes back the commands that do not fit into a resume. */
const RESUMABLE_WINDOW = 2048;
const WINDOW = 60_000;
const DETACH = 'detach';
/** For a move to a daemon without the detach feature. */
const FALLBACK_GRACE_MS = 2000;
const ENDED_REASONS = ['SESSION_NOT_FOUND', 'SESSION_EXPIRED', 'SESSION_CLOSED', 'TAKEN_OVER'];
const FINAL_REASONS = ['INVALID_FIELD', 'UNSUPPORTED', ...ENDED_REASONS];

export interface SessionOptions {
  name: string;
  ttlMs: number;
  reconnectGraceMs: number;
}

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
  /** It takes no new acquires, because the daemon has closed it, or is draining and it cannot move. */
  retired = false;

  readonly #connector: Connector;
  readonly #options: SessionOptions;
  readonly #onEnd: () => void;
  readonly #idPrefix = randomBytes(12).toString('base64url');
  readonly #pings = new Map<number, number>();
  #commandCount = 0;
  /** `leaving`: `detach` was sent, and new commands wait for the next daemon. */
  #state: 'opening' | 'open' | 'leaving' | 'disconnected' | 'ended' = 'disconnected';
  /** Whether the holds would survive the end of the stream. */
  #resumable: boolean;
  #closing?: Closing;
  #stream?: Stream;
  #validity?: SessionValidity;
  #openSent = 0;
  #stalledMs = 0;
  #stalledAtOpen = 0;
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
    this.#resumable = options.reconnectGraceMs > 0;
    this.calls = new Calls(this.#resumable ? RESUMABLE_WINDOW : WINDOW);
    this.#connect(now());
    Session.active.add(this);
  }

  get addresses(): readonly string[] {
    return this.#connector.addresses;
  }

  /** For how long a blocked event loop has kept the session from running. */
  get stalledMs(): number {
    return this.#stalledMs + Math.max(now() - this.#timerAt, 0);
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
    this.#stream?.abort();
    this.#end(new UnavailableError('no heartbeat was answered within the session ttl', 'SESSION_EXPIRED'));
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
      // If no callback is running, the half-close releases everything at once.
      if (!claim.delivered || (working && !claim.scoped)) giveUp(this, claim);
    }
    this.#continueClosing(now());
    return done;
  }

  #working(): boolean {
    return [...this.holds].some((hold) => hold.working);
  }

  #continueClosing(at: number): void {
    const closing = this.#closing;
    if (!closing || this.error) return;
    // A half-close would leave the minimum hold of a grant that has yet to be undone.
    const pending = this.calls.all().filter(({command}) => command.release ?? wire.toMs(wire.termsOf(command)?.minHold));
    if (this.#working()) {
      if (pending.every((call) => at >= call.begun + RESPONSE_TIMEOUT_MS)) closing.resolve();
      return;
    }
    closing.since ??= at;
    const waiting = this.#state === 'open'
      ? pending.length > 0 && at < closing.since + RESPONSE_TIMEOUT_MS
      : pending.length + this.holds.size > 0 && at < closing.since + this.#connector.timeoutMs;
    if (waiting) return;
    const stream = this.#stream;
    this.#stream = undefined;
    this.#end(closing.error, stream?.close());
  }

  #connect(at: number): void {
    this.#stream = new Stream(this.#connector, (message) => this.#receive(message), (error) => this.#disconnect(error));
    this.#state = 'opening';
    this.#openSent = at;
    this.#stalledAtOpen = this.stalledMs;
    const {name, ttlMs, reconnectGraceMs} = this.#options;
    const resume = this.opened && {
      sessionId: this.opened.sessionId,
      resumeSecret: this.opened.resumeSecret,
      holds: this.holds.unexpired(at).map(({grant, terms}) => ({...grant, ...terms})),
    };
    const reconnectGrace = wire.toDuration(reconnectGraceMs || (resume ? FALLBACK_GRACE_MS : 0));
    const features = reconnectGraceMs ? [] : [DETACH];
    const open = {protocol: 1, clientName: name, ttl: wire.toDuration(ttlMs), reconnectGrace, features, resume};
    this.#stream.write({open, commands: this.calls.replay(at)});
    this.#wakeBy(at + IDLE_MS);
  }

  #disconnect(error: HoldfastError): void {
    this.#stream?.abort();
    this.#stream = undefined;
    if (!this.#resumable || !this.opened) return this.#end(error);
    if (FINAL_REASONS.includes(error.reason)) return this.#end(new UnavailableError(error.message, error.reason));
    this.#state = 'disconnected';
    this.#pings.clear();
    this.#retryAt = now() + backoffMs(this.#attempts++);
    this.#wakeBy(this.#retryAt);
  }

  /** `flushed` settles when the daemon has seen the end. */
  #end(error: HoldfastError, flushed = Promise.resolve()): void {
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
    for (const {reply, pong, lost, opened, draining, detached} of events) {
      if (this.error || !this.#stream) return;
      if (reply) this.#onReply(reply, this.#stream, at);
      else if (pong) this.#onPong(pong, at);
      else if (lost) this.#onLost(lost);
      else if (opened) this.#onOpened(opened, at);
      else if (draining) this.#onDraining(this.#stream, at);
      else if (detached) this.#onDetached();
    }
    this.expire(now()); // A blocked event loop can deliver `opened` too late.
    this.#continueClosing(at);
    this.#flushSoon();
  }

  #onReply(reply: wire.Reply, stream: Stream, at: number): void {
    const reason = wire.errorReason(reply.error?.reason);
    if (ENDED_REASONS.includes(reason)) this.#retire(stream);
    if (reason === 'DRAINING') {
      this.#onDraining(stream, at);
      if (!this.retired) return; // The resume repeats the command.
    }
    const call = this.calls.take(wire.toNumber(reply.requestId));
    call?.onReply(reply, call);
  }

  #onOpened(opened: wire.Opened, at: number): void {
    const sent = (this.#lastPing = this.#openSent);
    const resumed = this.opened !== undefined;
    const graceMs = this.#options.reconnectGraceMs || (resumed && !opened.features.includes(DETACH) ? FALLBACK_GRACE_MS : 0);
    this.opened = opened;
    this.#resumable = graceMs > 0;
    this.#state = 'open';
    this.#attempts = 0;
    this.#connector.reached = true;
    this.#validity = new SessionValidity(sent, wire.toMs(opened.ttl), graceMs, wire.toMs(opened.safetyMargin));
    if (!resumed) return;
    for (const grant of opened.kept) this.holds.get(grant.holdId)?.validity.resume(grant, sent, at);
    for (const lost of opened.lost) this.#onLost(lost);
    this.#ping(at); // Confirms the resume.
  }

  #onLost({holdId, reason}: wire.Lost): void {
    this.holds.get(holdId)?.lose(wire.lossReason(reason));
  }

  #onDraining(stream: Stream, at: number): void {
    if (this.#resumable) return this.#disconnect(new UnavailableError('the daemon is shutting down', 'DRAINING'));
    if (this.retired || this.#state === 'leaving') return;
    const holds = this.holds.unexpired(at).length;
    if (this.opened?.features.includes(DETACH) && holds <= wire.MAX_RESUMED && holds + this.calls.size > 0) {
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

  #onDetached(): void {
    for (const {loss, validity} of this.holds) {
      if (!loss && this.#validity) this.#validity.until = Math.max(this.#validity.until, validity.leaseUntil);
    }
    this.#resumable = true;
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
    if (!this.holds.size && !this.calls.size && at >= this.#lastUse + IDLE_MS && this.opened) {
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
    }
    this.#checkStream(at);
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
      if (at < hold.keepUntil || hold.working) continue;
      this.holds.delete(hold);
      for (const claim of hold.claims) {
        for (const each of claim.holds) each.expire(at);
        // Only what the daemon may still be renewing needs a release.
        giveUp(this, claim, claim.holds.filter((each) => !each.loss || each.overdue));
      }
    }
  }

  /** Gives up a silent stream, and replaces a broken one. */
  #checkStream(at: number): void {
    if (this.#stream) {
      const [oldestPing = Infinity] = this.#pings.values();
      const silent = this.#state === 'opening'
        ? at >= this.#openSent + this.#connector.timeoutMs + this.#stalledMs - this.#stalledAtOpen
        : this.#resumable && at >= oldestPing + (this.#options.ttlMs * 2) / 3;
      if (silent) this.#disconnect(new UnavailableError(`${this.#stream.connection.address} does not respond`));
    } else if (at >= this.#retryAt) {
      try {
        this.#connect(at);
      } catch (error) {
        this.#disconnect(error as HoldfastError); // A credential file may be in the middle of a rotation.
      }
    }
  }
}
