// SPDX-License-Identifier: Apache-2.0
import {randomBytes} from 'node:crypto';
import {type Call, Calls} from './calls';
import {backoffMs, now} from './clock';
import type {Connector} from './connector';
import {type HoldfastError, UnavailableError} from './errors';
import type {Hold} from './hold';
import {Stream} from './stream';
import {pingInterval, SessionValidity} from './validity';
import * as wire from './wire';

/** Small enough that the daemon works on one batch while the client prepares the next. */
const BATCH_SIZE = 32;
/** An open stream keeps the process alive, so a session closes after this long without use. */
const IDLE_MS = 250;
/** A resume carries every unanswered command, and possibly its cancel, in one message of 4,096. */
const RESUMABLE_WINDOW = 2048;
const WINDOW = 60_000;
const FINAL_REASONS = ['INVALID_FIELD', 'UNSUPPORTED', 'SESSION_NOT_FOUND', 'SESSION_EXPIRED', 'SESSION_CLOSED', 'TAKEN_OVER'];

export interface SessionOptions {
  name: string;
  ttlMs: number;
  reconnectGraceMs: number;
}

/** Keeps one session alive across its streams: opening, batching, heartbeats, expiry and resume. */
export class Session {
  readonly holds = new Map<string, Hold>();
  readonly calls: Calls;
  readonly resumable: boolean;
  opened?: wire.Opened;
  /** Why the session ended. */
  error?: HoldfastError;
  draining = false;

  readonly #connector: Connector;
  readonly #options: SessionOptions;
  readonly #onEnd: () => void;
  readonly #idPrefix = randomBytes(12).toString('base64url');
  readonly #pings = new Map<number, number>();
  #commandCount = 0;
  #state: 'opening' | 'open' | 'disconnected' | 'ended' = 'disconnected';
  #stream?: Stream;
  #validity?: SessionValidity;
  #openSent = 0;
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
    this.resumable = options.reconnectGraceMs > 0;
    this.calls = new Calls(this.resumable ? RESUMABLE_WINDOW : WINDOW);
    this.#connect(now());
  }

  newCommandId(): string {
    return this.#idPrefix + String(++this.#commandCount);
  }

  submit(command: wire.Command, timeoutMs: number, onReply: Call['onReply'], onFailure: Call['onFailure']): Call {
    const begun = (this.#lastUse = now());
    const call = {command, begun, deadline: begun + timeoutMs, onReply, onFailure, sent: 0, repeated: false, abandoned: false};
    if (this.error) onFailure(this.error);
    else this.calls.add(call);
    this.#flushSoon();
    return call;
  }

  abandon(call: Call, error: unknown): void {
    this.calls.abandon(call, error);
    this.#flushSoon();
  }

  track(hold: Hold): void {
    this.holds.set(hold.grant.holdId, hold);
    this.#wakeBy(Math.min(hold.validity.until, this.#lastPing + pingInterval(this.#options.ttlMs, hold.firstLeaseMs)));
  }

  /** Ends the session if its validity is over. */
  expire(at: number): void {
    if (this.error || !this.#validity || at < this.#validity.until) return;
    this.#stream?.abort();
    this.#end(new UnavailableError('no heartbeat was answered within the session ttl', 'SESSION_EXPIRED'));
  }

  async close(error: HoldfastError): Promise<void> {
    if (this.error) return;
    this.#end(error);
    await this.#stream?.close();
  }

  #connect(at: number): void {
    this.#stream = new Stream(this.#connector, (message) => this.#receive(message), (error) => this.#disconnect(error));
    this.#state = 'opening';
    this.#openSent = at;
    const {name, ttlMs, reconnectGraceMs} = this.#options;
    const resume = this.opened && {
      sessionId: this.opened.sessionId,
      resumeSecret: this.opened.resumeSecret,
      holds: [...this.holds.values()].map(({grant, terms}) => ({...grant, ...terms})),
    };
    const open = {protocol: 1, clientName: name, ttl: wire.toDuration(ttlMs), reconnectGrace: wire.toDuration(reconnectGraceMs), resume};
    this.#stream.write({open, commands: this.calls.replay(at)});
    this.#wakeBy(at + IDLE_MS);
  }

  #disconnect(error: HoldfastError): void {
    this.#stream?.abort();
    this.#stream = undefined;
    if (!this.resumable || !this.opened) return this.#end(error);
    if (FINAL_REASONS.includes(error.reason)) return this.#end(new UnavailableError(error.message, error.reason));
    this.#state = 'disconnected';
    this.#pings.clear();
    this.#retryAt = now() + backoffMs(this.#attempts++);
    this.#wakeBy(this.#retryAt);
  }

  #end(error: HoldfastError): void {
    this.#state = 'ended';
    this.error = error;
    clearTimeout(this.#timer);
    for (const hold of this.holds.values()) hold.lose('SESSION_CLOSED', error.message);
    for (const call of this.calls.all()) this.calls.abandon(call, error);
    this.holds.clear();
    this.#onEnd();
  }

  #receive({events}: wire.SessionResponse): void {
    const at = now();
    this.expire(at);
    for (const {reply, pong, lost, opened, draining} of events) {
      if (this.error || !this.#stream) return;
      if (reply) {
        const call = this.calls.take(wire.toNumber(reply.requestId));
        call?.onReply(reply, call);
      } else if (pong) this.#onPong(pong, at);
      else if (lost) this.#onLost(lost);
      else if (opened) this.#onOpened(opened, at);
      else if (draining) this.#onDraining(this.#stream);
    }
    this.#flushSoon();
  }

  #onOpened(opened: wire.Opened, at: number): void {
    const sent = (this.#lastPing = this.#openSent);
    this.opened = opened;
    this.#state = 'open';
    this.#attempts = 0;
    this.#connector.reached = true;
    if (!this.#validity) {
      this.#validity = new SessionValidity(sent, wire.toMs(opened.ttl), this.#options.reconnectGraceMs, wire.toMs(opened.safetyMargin));
      return;
    }
    this.#validity.pong(sent, at);
    for (const grant of opened.kept) this.holds.get(grant.holdId)?.validity.resume(grant, sent, at);
    for (const lost of opened.lost) this.#onLost(lost);
    this.#ping(at); // Confirms the resume.
  }

  #onLost({holdId, reason}: wire.Lost): void {
    this.holds.get(holdId)?.lose(wire.lossReason(reason));
  }

  #onDraining(stream: Stream): void {
    if (this.resumable) return this.#disconnect(new UnavailableError('the daemon is shutting down', 'DRAINING'));
    this.draining = true;
    this.#connector.discard(stream.connection);
  }

  #onPong(pong: wire.Pong, at: number): void {
    const id = wire.toNumber(pong.requestId);
    const sent = this.#pings.get(id);
    if (sent === undefined) return;
    for (const earlier of this.#pings.keys()) if (earlier <= id) this.#pings.delete(earlier);
    this.#validity?.pong(sent, at);
    for (const hold of this.holds.values()) hold.validity.pong(pong, sent, at);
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
    process.nextTick(() => {
      this.#flushScheduled = false;
      while (this.#state === 'open' && this.calls.hasUnsent) this.#stream?.write({commands: this.calls.batch(BATCH_SIZE, now())});
    });
  }

  #wakeBy(time: number): void {
    if (this.error || time >= this.#timerAt) return;
    clearTimeout(this.#timer);
    this.#timerAt = time;
    // The immediate runs after pending input, so a blocked event loop does not time out an answered command.
    this.#timer = setTimeout(() => setImmediate(() => this.#tick()), Math.max(time - now(), 1));
  }

  #tick(): void {
    const at = now();
    this.#timerAt = Infinity;
    this.expire(at);
    if (this.error) return;
    for (const call of this.calls.all()) {
      if (at >= call.deadline && !call.abandoned) this.abandon(call, new UnavailableError('the daemon did not respond in time'));
    }
    if (!this.holds.size && !this.calls.size && at >= this.#lastUse + IDLE_MS && this.opened) {
      void this.close(new UnavailableError('the session was idle'));
      return;
    }
    let next = Math.min(at + IDLE_MS, this.#validity?.until ?? Infinity);
    let shortestLease = Infinity;
    for (const hold of this.holds.values()) {
      hold.expire(at);
      if (hold.loss || !hold.users) continue;
      next = Math.min(next, hold.validity.until);
      shortestLease = Math.min(shortestLease, hold.firstLeaseMs);
    }
    this.#checkStream(at);
    if (this.#state === 'open') {
      const interval = pingInterval(this.#options.ttlMs, shortestLease, this.#validFor);
      if (at >= this.#lastPing + interval) this.#ping(at);
      next = Math.min(next, this.#lastPing + interval);
    }
    this.#wakeBy(this.#state === 'disconnected' ? Math.min(next, this.#retryAt) : next);
  }

  /** Gives up a silent stream, and replaces a broken one. */
  #checkStream(at: number): void {
    if (this.#stream) {
      const [oldestPing = Infinity] = this.#pings.values();
      const silent = this.#state === 'opening'
        ? at >= this.#openSent + this.#connector.timeoutMs
        : this.resumable && at >= oldestPing + (this.#options.ttlMs * 2) / 3;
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
