// SPDX-License-Identifier: Apache-2.0
import {randomBytes} from 'node:crypto';
import type {Advice} from './advice';
import {Alarm} from './alarm';
import type {Call} from './call';
import {Calls} from './calls';
import type {LockSession} from './claim';
import {nextTick, now} from './clock';
import type {Connector} from './connector';
import {type HoldfastError, UnavailableError} from './errors';
import {Heartbeats} from './heartbeats';
import {type Hold, Holds} from './hold';
import {Link} from './link';
import {LocalDaemon} from './local';
import {dropExpired, giveUp, RESPONSE_TIMEOUT_MS} from './operations';
import type {Problem, Situation} from './selector';
import {grantedSettings, openRequest, probeRequest, resumeRequest, type SessionOptions, UNOPENED} from './settings';
import {finalError, lostError, SESSION_ENDED} from './status';
import {CLOSE_TIMEOUT_MS, type Ending, type Stream} from './stream';
import {SessionValidity} from './validity';
import * as wire from './wire';

/** Small enough that the daemon works on one batch while the client prepares the next. */
const BATCH_SIZE = 32;
/** For the commands that queued during a write. This many of the largest still fit into a message. */
const BACKLOG_BATCH_SIZE = 512;
/** The longest time between two ticks of a session that is in use. After this long without use, it lets the process exit. */
const TICK_MS = 250;
/** A session closes after this long without use, so that a client that was dropped without `close` leaves nothing behind. */
const MAX_IDLE_MS = 30_000;
/** Until the first `opened`. A blocked event loop uses up at most this much of the connect timeout. */
const CONNECT_TICK_MS = 25;
/** With a reconnect grace, the daemon takes back the commands that do not fit into a resume. */
const RESUMABLE_WINDOW = 2048;
const WINDOW = 60_000;
/** A stream that ends sooner counts as a failed attempt. */
const STABLE_MS = 1000;
/** How long `close` waits to leave an impaired daemon. */
const QUICK_MOVE_MS = 2000;
/** An outage can show only after an acquire's connect timeout. It then gets this long to reach another daemon. */
const FAILOVER_MS = 1000;

interface Closing {
  readonly error: HoldfastError;
  /** Since when no `withLock` callback has needed the session, and when `close` was last sent, in running time. */
  since?: number;
  sent?: number;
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
  /** It takes no new acquires: it has expired, the daemon has closed it, or they belong at another daemon. */
  retired = false;

  readonly #connector: Connector;
  readonly #options: SessionOptions;
  readonly #onEnd: () => void;
  readonly #idPrefix = randomBytes(12).toString('base64url');
  readonly #link: Link;
  readonly #alarm = new Alarm(() => this.#tick());
  readonly #heartbeats: Heartbeats;
  readonly #local: LocalDaemon;
  /** When the first stream is given up, in running time. */
  readonly #connectBy: number;
  #commandCount = 0;
  /** `away`: no stream has its `opened`. `leaving`: `detach` was sent, and new commands wait for the next daemon. `closing`: `close` was sent. */
  #state: 'away' | 'open' | 'leaving' | 'closing' | 'ended' = 'away';
  /** Its validity is over. It keeps its stream only to acknowledge the losses. */
  #expiry?: HoldfastError;
  /** The daemon of the current stream has said so. */
  #impaired = false;
  /** It has found a better daemon, but its locks would not survive the move. */
  #stranded = false;
  #settings = UNOPENED;
  #closing?: Closing;
  #validity?: SessionValidity;
  #openSent = 0;
  #firstOpened = 0;
  #lastUse = 0;
  /** Since when commands have not flowed, in running time. */
  #offlineSince?: number;
  #flushScheduled = false;

  constructor(connector: Connector, options: SessionOptions, onEnd: () => void) {
    this.#connector = connector;
    this.#options = options;
    this.#onEnd = onEnd;
    this.#heartbeats = new Heartbeats(options.ttlMs);
    this.#local = new LocalDaemon(connector, () => (this.retired = true));
    this.calls = new Calls(options.reconnectGraceMs ? RESUMABLE_WINDOW : WINDOW);
    this.#link = new Link(connector, {
      time: () => this.#alarm.runningTime,
      assess: () => this.#assess(now()),
      open: (address) => this.#open(address),
      probe: () => probeRequest(this.opened, this.holds, this.calls),
      onMessage: (message) => this.#receive(message),
      onDrained: () => this.#flush(BACKLOG_BATCH_SIZE),
      onGoAway: (stream) => this.#onGoAway(stream),
      onEnd: (error, ending) => this.#onStreamEnd(error, ending),
      onSuccessor: (stream) => this.#onSuccessor(stream),
      wake: () => this.#wakeBy(now()),
    });
    this.#connectBy = this.#alarm.runningTime + connector.timeoutMs;
    this.#wakeBy(now() + CONNECT_TICK_MS);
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
    return this.#alarm.stalledMs;
  }

  interruptedSince(opened?: wire.Opened): boolean {
    return this.#settings.resumes && !this.error && (!this.#online || this.#silent || this.opened !== opened);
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
    if (this.error) onFailure(this.error, call);
    else this.#wakeBy(Math.min(this.calls.add(call, waits), begun + TICK_MS));
    this.#alarm.ref();
    this.#flushSoon();
    return call;
  }

  abandon(call: Call, error: unknown): void {
    this.#lastUse = now();
    this.calls.abandon(call, error);
    this.#flushSoon();
  }

  retain(call: Call): void {
    this.calls.retain(call);
    this.#wakeBy(now()); // The session may be free to move now.
  }

  track(hold: Hold): void {
    this.holds.add(hold);
    if (this.holds.size > wire.MAX_RESUMED) this.advice.tooManyHolds();
    this.#wakeBy(Math.min(hold.validity.until, this.#heartbeats.dueFor(hold.firstLeaseMs)));
  }

  /** Loses all locks if the session's validity is over. It sends nothing, because their work may still run. */
  expire(at: number): void {
    if (this.error || this.#expiry || !this.#validity || at < this.#validity.until) return;
    const error = (this.#expiry = new UnavailableError('no heartbeat was answered within the session ttl', 'SESSION_EXPIRED'));
    if (this.#state !== 'open' || this.#silent || !this.holds.inUse) return this.abort(error);
    this.retired = true;
    for (const hold of this.holds) hold.lose('SESSION_CLOSED', error.message);
    for (const call of this.calls.all()) this.calls.abandon(call, error);
    this.#wakeBy(at);
  }

  /** Ends the session without notifying the daemon. */
  abort(error: HoldfastError): void {
    if (this.#stream) this.#connector.avoid(this.#stream.connection);
    this.#end(error);
  }

  /** Signals every holder and releases the plain handles. The session ends after the last `withLock` callback. */
  close(error: HoldfastError): Promise<void> {
    if (this.#closing || this.error) return this.#closing?.done ?? Promise.resolve();
    const {promise: done, resolve} = Promise.withResolvers<void>();
    this.#closing = {error, done, resolve};
    this.#alarm.ref();
    for (const call of this.calls.all()) if (wire.termsOf(call.command)) this.abandon(call, error);
    const oneByOne = this.#working() || this.#expiry;
    for (const claim of new Set([...this.holds].flatMap((hold) => [...hold.claims]))) {
      claim.lose(lostError(claim.holds[0].grant.key, 'SESSION_CLOSED', error.message));
      // Otherwise `close` releases everything at once.
      if (!claim.delivered || (oneByOne && !claim.scoped)) giveUp(this, claim);
    }
    this.#continueClosing(now());
    return done;
  }

  get #stream(): Stream | undefined {
    return this.#link.selector.current;
  }

  get #idle(): boolean {
    return !this.holds.size && !this.calls.size;
  }

  /** Whether the current stream has got its `opened`. */
  get #online(): boolean {
    return this.#state === 'open' || this.#state === 'leaving' || this.#state === 'closing';
  }

  /** When the current stream counts as silent, in running time. */
  get #silentAt(): number {
    if (!this.#online) return this.#link.selector.attemptSilentAt(this.#timeLeft(now()), this.#connector.attemptMs);
    const closeSent = this.#state === 'closing' ? this.#closing?.sent : undefined;
    return Math.min(this.#heartbeats.silentAt(this.#settings.ttlMs), (closeSent ?? Infinity) + CLOSE_TIMEOUT_MS);
  }

  get #silent(): boolean {
    return this.#alarm.runningTime >= this.#silentAt;
  }

  /** Whether a command can be expected to get its reply. A session that cannot resume has no better stream to wait for. */
  #flows(at: number): boolean {
    return this.#state === 'open' && !(this.#silent && this.#resumable(at));
  }

  #timeLeft(at: number): number {
    return Math.min(this.#validity?.until ?? Infinity, this.holds.firstToEnd?.validity.until ?? Infinity) - at;
  }

  #assess(at: number): Situation {
    return {problem: this.#problem(at), timeLeftMs: this.#timeLeft(at), ageMs: this.#alarm.runningTime - this.#firstOpened};
  }

  #problem(at: number): Problem | undefined {
    if (this.#expiry) return undefined;
    if (!this.#online) return this.#silent ? 'silent' : this.#impaired ? 'impaired' : undefined;
    const goingAway = this.#state === 'open' && this.#stream?.goingAway;
    // An idle session ends instead.
    if ((this.#silent || goingAway) && !this.#idle && this.#resumable(at)) return this.#silent ? 'silent' : 'goingAway';
    return this.#impaired && this.#state === 'open' && (!this.#stranded || this.#movable(at)) ? 'impaired' : undefined;
  }

  /** Whether it can leave its stream without losing a lock that is in use. */
  #movable(at: number): boolean {
    return (this.#settings.survivesBreak || !this.holds.inUse) && this.holds.unexpired(at).length <= wire.MAX_RESUMED;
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
    if (!closing || this.error) return;
    // `close` would leave the minimum hold of a grant that has yet to be undone.
    const pending = this.calls.all().filter(({command}) => command.release ?? wire.toMs(wire.termsOf(command)?.minHold));
    if (this.#working()) {
      if (pending.every((call) => at >= call.begun + RESPONSE_TIMEOUT_MS)) closing.resolve();
      return;
    }
    const waitedMs = this.#alarm.runningTime - (closing.since ??= this.#alarm.runningTime);
    // An unanswered acquire may have been granted, which is worth a short wait.
    const offlineMs = pending.length + this.holds.size ? this.#connector.timeoutMs : this.calls.size ? CLOSE_TIMEOUT_MS : 0;
    if (this.#state === 'closing') {
      const overdue = this.#alarm.runningTime >= (closing.sent ?? 0) + CLOSE_TIMEOUT_MS;
      if (overdue && (waitedMs >= offlineMs || !this.#resumable(at))) this.abort(closing.error);
      return;
    }
    // A restarted daemon learns of a grant whose reply was lost only from the repeated acquire.
    const recovering = this.calls.all().some((call) => call.repeated && wire.termsOf(call.command));
    const moveMs = this.holds.size && this.#problem(at) === 'impaired' ? Math.min(QUICK_MOVE_MS, offlineMs) : 0;
    const flows = this.#flows(at);
    if (waitedMs < (flows ? (pending.length || recovering ? RESPONSE_TIMEOUT_MS : moveMs) : offlineMs)) return;
    const stream = this.#stream;
    if (!stream || this.#expiry) return this.abort(closing.error);
    if (!flows || this.#impaired) this.#connector.avoid(stream.connection);
    stream.close();
    if (!flows || this.#idle) return this.#end(closing.error, stream.detach());
    // The holds stay listed until the daemon confirms, so that `close` can follow a resume.
    this.#state = 'closing';
    closing.sent = this.#alarm.runningTime;
    for (const hold of this.holds) hold.lose('SESSION_CLOSED', closing.error.message);
  }

  #open(address: string): object {
    const at = (this.#openSent = now());
    this.holds.dropOverdue(at);
    const resume = this.opened && resumeRequest(this.opened, this.holds, at);
    return {open: openRequest(this.#options, address, resume), commands: this.calls.replay(at)};
  }

  #onGoAway({connection}: Stream): void {
    if (this.#state !== 'open') return;
    const at = now();
    if (!this.#settings.direct) this.#connector.avoid(connection);
    this.retired ||= this.#idle || !this.#resumable(at);
    this.#wakeBy(at);
  }

  #onStreamEnd(error: HoldfastError, ending: Ending): void {
    if (ending === 'closed') return this.#end(this.#closing?.error ?? error);
    // The daemon knows of the break, or is gone. Only that one has kept the holds through a stall.
    const sameDaemon = ending === 'cut' && this.#online && this.#settings.direct;
    if (sameDaemon) this.#extendToLeases(now());
    this.#disconnect(error, sameDaemon);
  }

  #onSuccessor({connection}: Stream): boolean {
    const at = now();
    this.expire(at);
    if (this.#expiry) return false;
    this.#connector.prefer(connection.turn);
    this.#stranded = !this.#movable(at);
    this.retired ||= this.#stranded;
    if (this.#stranded) return false;
    if (this.opened) this.#settings = {...this.#settings, survivesBreak: true}; // If it did not, it has nothing in use.
    this.#becomeAway(at);
    return true;
  }

  #extendToLeases(at: number): void {
    this.#validity?.extend(this.holds.lastLeaseEnd(at), at);
  }

  #disconnect(error: HoldfastError, sameDaemon = false): void {
    const at = now();
    if (this.#stream && !sameDaemon && !(this.#idle && this.#online)) this.#connector.avoid(this.#stream.connection);
    const final = this.#expiry ?? (this.#resumable(at) && !this.#idle ? finalError(error, this.#online) : error);
    if (final) return this.#end(final);
    this.#link.selector.drop(this.#alarm.runningTime, {worked: this.#online && at >= this.#openSent + STABLE_MS, sameDaemon});
    this.#becomeAway(at);
  }

  #becomeAway(at: number): void {
    this.#state = 'away';
    this.#impaired = false;
    this.#heartbeats.onStreamEnd();
    this.#wakeBy(at);
  }

  /** `flushed` settles when the daemon has seen the end. */
  #end(error: HoldfastError, flushed: Promise<unknown> = Promise.resolve()): void {
    this.#state = 'ended';
    this.error = error;
    Session.active.delete(this);
    this.#link.selector.drop(this.#alarm.runningTime);
    this.#alarm.stop();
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
    if (this.#heartbeats.awaited && events.some(({reply}) => reply)) this.#heartbeats.onReply(this.#alarm.runningTime);
    for (const {reply, pong, lost, opened, draining, detached, health} of events) {
      if (!this.#stream) return;
      if (pong) this.#onPong(pong, at);
      else if (this.#state === 'closing') continue;
      else if (reply) this.#onReply(reply, this.#stream, at);
      else if (lost) this.#onLost(lost);
      else if (opened) this.#onOpened(opened, this.#stream, at);
      else if (draining) this.#onDraining(this.#stream, at);
      else if (detached) this.#onDetached(at);
      else if (health) this.#onHealth(wire.healthStatus(health.status), at);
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
    if (this.#validity?.isResumeLate(this.#openSent, at)) {
      for (const lost of opened.lost) this.#onLost(lost);
      return this.#disconnect(new UnavailableError('the response to a resume came too late'), true);
    }
    const sent = (this.#heartbeats.lastSent = this.#openSent);
    const resumed = this.opened !== undefined;
    const {ttlMs, graceMs, direct} = (this.#settings = grantedSettings(this.#options, opened, resumed));
    this.opened = opened;
    this.#state = 'open';
    this.#impaired = false;
    this.#link.selector.onOpened(opened.daemonId);
    this.#connector.reached = true;
    this.#connector.prefer(stream.connection.turn);
    if (!resumed) this.#firstOpened = this.#alarm.runningTime;
    this.#validity = new SessionValidity(sent, ttlMs, graceMs, wire.toMs(opened.safetyMargin));
    this.holds.outlastStalls = direct && !ttlMs;
    if (!direct && !ttlMs) this.advice.indirect(stream.connection.address);
    if (stream.goingAway) this.#onGoAway(stream);
    if (!resumed) return;
    for (const grant of opened.kept) this.holds.get(grant.holdId)?.validity.resume(grant, sent, at);
    for (const lost of opened.lost) this.#onLost(lost);
    this.#ping(at); // Confirms the resume.
  }

  #onHealth(status: string, at: number): void {
    if (!this.#online) this.#link.selector.onProgress(this.#alarm.runningTime);
    this.#impaired = status === 'IMPAIRED';
    this.#wakeBy(at);
  }

  #onLost({holdId, reason}: wire.Lost): void {
    this.holds.get(holdId)?.lose(wire.lossReason(reason));
  }

  #onDraining(stream: Stream, at: number): void {
    if (this.#expiry) return;
    const {canDetach} = this.#settings;
    if (!canDetach && this.#resumable(at)) return this.#disconnect(new UnavailableError('the daemon is shutting down', 'DRAINING'));
    if (this.#state === 'leaving') return;
    const holds = this.holds.unexpired(at).length;
    if (canDetach && holds <= wire.MAX_RESUMED && holds + this.calls.size > 0) {
      this.#state = 'leaving';
      this.#ping(at); // Fetches the latest renewals, which must last through the move.
      stream.write({commands: [{requestId: this.calls.nextId(), detach: {}}]});
    } else if (this.#idle) {
      this.retired = true; // The daemon may be back before the next acquire.
      this.#wakeBy(at);
    } else {
      this.#retire(stream);
    }
  }

  #retire(stream: Stream): void {
    this.retired = true;
    this.#connector.avoid(stream.connection);
  }

  #onDetached(at: number): void {
    this.#extendToLeases(at);
    this.#settings = {...this.#settings, survivesBreak: true};
    this.#disconnect(new UnavailableError('the daemon is shutting down', 'DRAINING'));
  }

  #onPong(pong: wire.Pong, at: number): void {
    const sent = this.#heartbeats.onPong(pong);
    if (sent === undefined) return;
    this.#validity?.pong(sent, at);
    for (const hold of this.holds) if (!hold.loss) hold.validity.pong(pong, sent, at);
    // A daemon reports a change of its health before the pong, so this one has its store.
    if (!this.#impaired) {
      this.#link.selector.onHealthy();
      this.calls.settleRetained(() => true);
    }
    this.#wakeBy(at);
  }

  #ping(at: number): void {
    const requestId = this.#heartbeats.begin(() => this.calls.nextId(), at, this.#alarm.runningTime);
    if (requestId !== undefined) this.#stream?.write({commands: [{requestId, ping: {}}]});
  }

  #flushSoon(): void {
    if (this.#flushScheduled || !this.calls.hasUnsent) return;
    this.#flushScheduled = true;
    nextTick(() => {
      this.#flushScheduled = false;
      this.#flush(BATCH_SIZE);
    });
  }

  /** At most one batch is unsent, so that a ping never waits behind a backlog. */
  #flush(size: number): void {
    const stream = this.#stream;
    while (this.#state === 'open' && stream && !stream.writing && this.calls.hasUnsent) {
      const commands = this.calls.batch(size, now());
      if (commands.length) stream.write({commands});
    }
  }

  #wakeBy(time: number): void {
    if (!this.error) this.#alarm.setBy(time);
  }

  #tick(): void {
    const at = now();
    this.#alarm.stop();
    this.expire(at);
    if (this.error) return;
    const nextParked = this.#expireCalls(at);
    if (!this.#stream?.connected) this.holds.dropOverdue(at);
    dropExpired(this, at);
    this.calls.settleRetained((holdId) => !this.holds.get(holdId));
    if (this.#expiry && (this.#idle || this.#silent)) return this.abort(this.#expiry);
    if (!this.opened && this.#alarm.runningTime >= this.#connectBy) {
      return this.abort(new UnavailableError(`${this.#stream?.connection.address ?? 'the daemon'} does not respond`));
    }
    const unused = this.#idle && at >= this.#lastUse + TICK_MS && this.opened !== undefined;
    if (unused && !this.#worthKeeping(at)) void this.close(new UnavailableError('the session was idle'));
    this.#continueClosing(at);
    if (this.error) return;
    const latest = unused && !this.#closing ? this.#lastUse + MAX_IDLE_MS : at + (this.opened ? TICK_MS : CONNECT_TICK_MS);
    let next = Math.min(latest, nextParked, this.#expiry ? Infinity : (this.#validity?.until ?? Infinity));
    const heartbeats = this.#heartbeats;
    heartbeats.shortestLease = Infinity;
    for (const hold of this.holds) {
      if (hold.loss) continue;
      next = Math.min(next, hold.validity.until);
      heartbeats.shortestLease = Math.min(heartbeats.shortestLease, hold.firstLeaseMs);
      if (at >= hold.warnAt && hold.claims.size) this.advice.nearMaxHold(hold.grant.key);
    }
    this.#link.tick();
    next = Math.min(next, this.#local.tick(this.#state === 'open' && !this.retired && !this.#closing ? this.#stream?.connection : undefined, at));
    if (!this.#expiry && (this.#state === 'open' || this.#state === 'leaving')) {
      if (at >= heartbeats.due) this.#ping(at);
      next = Math.min(next, heartbeats.due);
    }
    const due = Math.min(this.#link.selector.nextTick, this.#silent ? Infinity : this.#silentAt);
    this.#wakeBy(Math.min(next, now() + due - this.#alarm.runningTime));
    if (this.#closing || !(unused || this.#onlyCleansUp(at))) return;
    this.#alarm.unref();
    this.#link.unref();
  }

  /** Whether an idle session would serve the next acquire better than a new one. */
  #worthKeeping(at: number): boolean {
    return this.#state === 'open' && !this.retired && !this.#impaired && !this.#silent && at < this.#lastUse + MAX_IDLE_MS;
  }

  /** Whether it has only commands that nobody waits for any more. They must not delay the process's exit. */
  #onlyCleansUp(at: number): boolean {
    if (at < this.#lastUse + RESPONSE_TIMEOUT_MS) return false;
    return !this.holds.inUse && this.calls.all().every(({abandoned}) => abandoned);
  }

  /** Returns when the next wait ends in the client. */
  #expireCalls(at: number): number {
    const {runningTime} = this.#alarm;
    this.#offlineSince = this.opened && !this.#flows(at) ? (this.#offlineSince ?? runningTime) : undefined;
    const offline = runningTime >= (this.#offlineSince ?? Infinity) + (this.#connector.round > 1 ? FAILOVER_MS : 0);
    for (const call of this.calls.all()) {
      if (!call.abandoned && (at >= call.deadline || (offline && at >= call.offlineDeadline))) {
        this.calls.abandon(call, new UnavailableError('the daemon did not respond in time'));
      }
    }
    const next = this.calls.expireParked(at);
    this.#flushSoon();
    return next;
  }
}
