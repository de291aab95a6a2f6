// SPDX-License-Identifier: Apache-2.0
import {backoffMs, clearTimeout, now, pause, setRunningTimeout, setTimeout} from './clock';
import type {Connection, Connector} from './connector';
import {HoldfastError, UnavailableError} from './errors';
import {RESPONSE_TIMEOUT_MS} from './operations';
import {fromStatus} from './status';
import {MAX_WAIT_MS, type Method, toDuration} from './wire';

const CALLS_PER_CONNECTION = 100;
/** A connection that was unused for longer may have been dropped silently. */
const MAX_IDLE_MS = 10_000;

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
  users: number;
  lastUse: number;
}

/** Makes a client's calls outside a session, on connections of their own, and retries them at every address. */
export class Channel {
  readonly #slots = new Set<Slot>();
  readonly #flushing = new Set<Promise<unknown>>();
  #turn = 0;
  #closed = false;

  constructor(private readonly connector: Connector) {}

  /** Retries an outage for the request's wait or the connect timeout. */
  async call<Response>(unary: Unary<Response>, signal?: AbortSignal): Promise<Response> {
    const {connector} = this;
    const start = now();
    for (let attempt = 1; ; attempt++) {
      signal?.throwIfAborted();
      try {
        return await this.#attempt(unary, signal);
      } catch (error) {
        signal?.throwIfAborted();
        if (!(error instanceof UnavailableError)) throw error;
        if (attempt < connector.addresses.length) continue;
        const left = Math.max(start + connector.timeoutMs, connector.reached ? unary.waitEnd : 0) - now();
        if (left <= 0) throw connector.explain(error);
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

  async #attempt<Response>(unary: Unary<Response>, signal?: AbortSignal): Promise<Response> {
    const waitMs = Math.min(Math.max(unary.waitEnd - now(), 0), MAX_WAIT_MS);
    const slot = this.#slot(waitMs > 0);
    slot.users++;
    try {
      return await this.#exchange(slot.connection, unary, waitMs, signal);
    } catch (error) {
      if (error instanceof UnavailableError && !signal?.aborted) {
        const {addresses} = this.connector;
        if (addresses[this.#turn] === slot.connection.address) this.#turn = (this.#turn + 1) % addresses.length;
        this.#slots.delete(slot);
      }
      throw error;
    } finally {
      slot.users--;
      slot.lastUse = now();
      if (this.#closed || !this.#slots.has(slot)) this.#retire(slot);
    }
  }

  #exchange<Response>(connection: Connection, unary: Unary<Response>, waitMs: number, signal?: AbortSignal): Promise<Response> {
    const {connector} = this;
    const metadata = connector.metadata();
    const request = waitMs ? {...unary.request, wait: toDuration(waitMs)} : unary.request;
    return new Promise((resolve, reject) => {
      unary.sent = now();
      const call = connection.rpc.makeUnaryRequest(...unary.method, request, metadata, {}, (status, response) => {
        for (const stop of timers) stop();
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
      const waiting = setTimeout(() => timers.push(setRunningTimeout(giveUp, RESPONSE_TIMEOUT_MS)), waitMs);
      const timers = [(): void => clearTimeout(waiting)];
      if (!connection.isReady()) timers.push(setRunningTimeout(() => connection.isReady() || giveUp(), connector.timeoutMs));
      signal?.addEventListener('abort', cancel);
    });
  }

  #slot(waits: boolean): Slot {
    for (const slot of this.#slots) {
      if (!slot.users && now() > slot.lastUse + MAX_IDLE_MS) this.#retire(slot);
      else if (slot.waits === waits && slot.users < CALLS_PER_CONNECTION) return slot;
    }
    const slot = {connection: this.connector.dial(this.connector.addresses[this.#turn]), waits, users: 0, lastUse: 0};
    this.#slots.add(slot);
    return slot;
  }

  /** Starts no more calls on it, and closes it after the last. */
  #retire(slot: Slot): void {
    this.#slots.delete(slot);
    if (slot.users) return;
    slot.connection.rpc.close();
    for (const socket of slot.connection.sockets) socket.destroy();
  }
}

function isFromDaemon({reason}: HoldfastError): boolean {
  return reason !== 'UNSPECIFIED';
}
