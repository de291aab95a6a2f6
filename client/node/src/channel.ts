// SPDX-License-Identifier: Apache-2.0
import {backoffMs, clearTimeout, now, pause, setRunningTimeout, setTimeout} from './clock';
import type {Connection, Connector} from './connector';
import {HoldfastError, UnavailableError} from './errors';
import {RESPONSE_TIMEOUT_MS} from './operations';
import {probe} from './probe';
import {fromStatus} from './status';
import {MAX_WAIT_MS, type Method, toDuration} from './wire';

const CALLS_PER_CONNECTION = 100;
/** A connection that was unused for longer may have been dropped silently. */
const MAX_IDLE_MS = 10_000;
const PRINTABLE = /^[ -~]+$/;

/** One request and what is known of its attempts. */
export class Unary<Response> {
  /** When the latest attempt left. */
  sent = 0;
  /** The attempts that may have reached a daemon. */
  attempts = 0;
  /** Of those, the ones whose outcome no daemon has reported. */
  unanswered = 0;

  /** `waitEnd`: when the wait of an acquire ends. */
  constructor(readonly method: Method<Response>, readonly request: object, public waitEnd = 0) {}
}

interface Slot {
  readonly connection: Connection;
  /** It carries waiting acquires, which must not use up the calls that their key's release needs. */
  readonly waits: boolean;
  /** For each running attempt, the function that fails it as unanswered. */
  readonly attempts: Set<() => void>;
  users: number;
  lastUse: number;
  stopProbing?: () => void;
}

/** Makes a client's calls outside a session, on connections of their own, and retries them at every address. */
export class Channel {
  readonly #slots = new Set<Slot>();
  readonly #flushing = new Set<Promise<unknown>>();
  #turn = 0;
  #closed = false;

  constructor(readonly connector: Connector, private readonly clientName: string) {}

  /**
   * Retries an outage for the request's wait or the connect timeout. `timeoutMs` bounds each attempt, with its
   * connecting, and doubles after each round of the addresses.
   */
  async call<Response>(unary: Unary<Response>, signal?: AbortSignal, timeoutMs = RESPONSE_TIMEOUT_MS): Promise<Response> {
    const {connector} = this;
    const start = now();
    let retryMs = connector.timeoutMs;
    let refusal: {error: HoldfastError; attempt: number} | undefined;
    for (let attempt = 1; ; attempt++) {
      signal?.throwIfAborted();
      const begun = now();
      try {
        return await this.#attempt(unary, Math.min(timeoutMs, RESPONSE_TIMEOUT_MS), signal);
      } catch (error) {
        signal?.throwIfAborted();
        if (!connector.isTransient(error)) throw error;
        if (isFromDaemon(error)) refusal = {error, attempt};
        // A daemon that is only slow gets as long as for any other call.
        if (now() >= begun + timeoutMs) retryMs = Math.max(retryMs, RESPONSE_TIMEOUT_MS);
        if (attempt % connector.addresses.length === 0) timeoutMs *= 2;
        if (attempt < connector.round) continue;
        const left = Math.max(start + retryMs, connector.reached ? unary.waitEnd : 0) - now();
        // One daemon's refusal says more than another's absence.
        if (left <= 0) throw connector.explain(refusal && attempt - refusal.attempt < connector.round ? refusal.error : error);
        await pause(Math.min(backoffMs(attempt), left), signal);
      }
    }
  }

  /** Makes `close` wait for the calls. */
  flush<T>(calls: Promise<T>): Promise<T> {
    const forget = (): boolean => this.#flushing.delete(calls);
    this.#flushing.add(calls);
    calls.then(forget, forget);
    return calls;
  }

  async close(): Promise<void> {
    this.#closed = true;
    while (this.#flushing.size) await Promise.allSettled(this.#flushing);
    for (const slot of this.#slots) this.#retire(slot);
  }

  async #attempt<Response>(unary: Unary<Response>, timeoutMs: number, signal?: AbortSignal): Promise<Response> {
    const waitMs = Math.min(Math.max(unary.waitEnd - now(), 0), MAX_WAIT_MS);
    const slot = this.#slot(waitMs > 0);
    // With nowhere else to go, a call without a wait gives a stalled daemon its whole timeout.
    const watched = slot.waits || this.connector.round > 1;
    if (!slot.users++ && watched) slot.stopProbing = probe(this.connector, slot.connection, (turn) => this.#leave(slot, turn));
    try {
      return await this.#exchange(slot, unary, waitMs, timeoutMs, signal);
    } catch (error) {
      if (error instanceof UnavailableError && !signal?.aborted) this.#avoid(slot);
      throw error;
    } finally {
      if (!--slot.users) slot.stopProbing?.();
      slot.lastUse = now();
      if (this.#closed || !this.#slots.has(slot)) this.#retire(slot);
    }
  }

  #leave(slot: Slot, successor: number): void {
    this.#avoid(slot, successor);
    for (const giveUp of slot.attempts) giveUp();
  }

  /** Sends later attempts to the next candidate, and not to another connection with this one. */
  #avoid({connection: {turn}}: Slot, successor = turn + 1): void {
    if (turn !== this.#turn) return;
    this.#turn = successor;
    for (const slot of this.#slots) this.#retire(slot);
  }

  #exchange<Response>({connection, attempts}: Slot, unary: Unary<Response>, waitMs: number, timeoutMs: number, signal?: AbortSignal): Promise<Response> {
    const {connector} = this;
    const metadata = connector.metadata();
    if (PRINTABLE.test(this.clientName.trim())) metadata.set('holdfast-client-name', this.clientName.trim());
    const request = waitMs ? {...unary.request, wait: toDuration(waitMs)} : unary.request;
    return new Promise((resolve, reject) => {
      unary.sent = now();
      const call = connection.rpc.makeUnaryRequest(...unary.method, request, metadata, {}, (status, response) => {
        for (const stop of timers) stop();
        attempts.delete(giveUp);
        signal?.removeEventListener('abort', cancel);
        if (!status || connection.hasConnected()) unary.attempts++;
        if (!status) {
          connector.reached = true;
          return resolve(response as Response);
        }
        const error = silent ? new UnavailableError(`${connection.address} does not respond`) : fromStatus(status, connection.address, HoldfastError);
        if (isFromDaemon(error)) connector.reached = true;
        else if (connection.hasConnected()) unary.unanswered++;
        reject(error);
      });
      let silent = false;
      const cancel = (): void => call.cancel();
      const giveUp = (): void => {
        silent = true;
        cancel();
      };
      attempts.add(giveUp);
      const waiting = setTimeout(() => timers.push(setRunningTimeout(giveUp, timeoutMs)), waitMs);
      const timers = [(): void => clearTimeout(waiting)];
      if (!connection.isReady()) {
        const connected = setRunningTimeout(giveUp, connector.timeoutMs);
        timers.push(connected, connection.watch(connected));
      }
      signal?.addEventListener('abort', cancel);
    });
  }

  #slot(waits: boolean): Slot {
    for (const slot of this.#slots) {
      if (!slot.users && now() > slot.lastUse + MAX_IDLE_MS) this.#retire(slot);
      else if (slot.waits === waits && slot.users < CALLS_PER_CONNECTION) return slot;
    }
    const slot: Slot = {connection: this.connector.dial(this.#turn), waits, attempts: new Set(), users: 0, lastUse: 0};
    this.#slots.add(slot);
    return slot;
  }

  /** Starts no more calls on it, and closes it after the last. */
  #retire(slot: Slot): void {
    this.#slots.delete(slot);
    if (!slot.users) slot.connection.close();
  }
}

export function isFromDaemon({reason}: HoldfastError): boolean {
  return reason !== 'UNSPECIFIED';
}
