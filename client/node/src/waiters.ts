// SPDX-License-Identifier: Apache-2.0
import type {Call} from './call';
import {keysOf} from './wire';

const MAX_WAITERS_PER_KEY = 128;
/** The part of the window that waiting acquires leave free, so that releases can always be sent. */
const RELEASE_RESERVE = 128;

/** Counts by name, and keeps no entry for a count of 0. */
export class Counter {
  readonly #counts = new Map<string, number>();

  get(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  add(name: string, change: number): void {
    const count = this.get(name) + change;
    if (count) this.#counts.set(name, count);
    else this.#counts.delete(name);
  }
}

/** Limits the waiting acquires at the daemon, so that a hot key leaves room for others. The excess is parked here. */
export class WaitQueues {
  /** Whether `advance` has work. */
  mayAdvance = false;
  #admitted = 0;
  readonly #admittedByKey = new Counter();
  readonly #queues = new Map<string, Set<Call>>();
  readonly #parkedAt = new Map<Call, string>();

  constructor(private readonly window: number, private readonly send: (call: Call) => void) {}

  get parked(): number {
    return this.#parkedAt.size;
  }

  allParked(): Iterable<Call> {
    return this.#parkedAt.keys();
  }

  /** Returns the time by which `expire` is due. */
  add(call: Call): number {
    const key = keys(call).find((each) => this.#queues.has(each)) ?? this.#fullKey(call);
    this.#place(call, key);
    return key === undefined ? Infinity : waitEnd(call);
  }

  delete(call: Call): void {
    if (call.admitted) this.#count(call, -1);
    else if (!this.#unpark(call)) return;
    this.mayAdvance = this.parked > 0;
  }

  /** Admits the parked acquires for which there is room now. */
  advance(): void {
    if (!this.mayAdvance) return;
    this.mayAdvance = false;
    for (const [key, queue] of this.#queues) {
      for (const call of queue) {
        const full = this.#fullKey(call);
        if (full !== undefined && this.#isFull(key)) break;
        this.#unpark(call);
        this.#place(call, full);
      }
    }
  }

  /** Sends the parked acquires whose wait is over, and returns when the next one's is. */
  expire(at: number): number {
    let next = Infinity;
    for (const call of this.allParked()) {
      if (at < waitEnd(call)) {
        next = Math.min(next, waitEnd(call));
      } else {
        this.delete(call);
        this.send(call);
      }
    }
    return next;
  }

  #isFull(key: string): boolean {
    const waiters = this.#admittedByKey.get(key);
    return waiters >= MAX_WAITERS_PER_KEY || this.#admitted >= (waiters ? this.window / 2 : this.window - RELEASE_RESERVE);
  }

  #fullKey(call: Call): string | undefined {
    return keys(call).find((key) => this.#isFull(key));
  }

  /** Parks the call at `key`, or admits it if there is none. */
  #place(call: Call, key?: string): void {
    if (key === undefined) {
      this.#count(call, 1);
      this.send(call);
    } else {
      this.#parkedAt.set(call, key);
      this.#queues.set(key, (this.#queues.get(key) ?? new Set<Call>()).add(call));
    }
  }

  #count(call: Call, change: 1 | -1): void {
    call.admitted = change > 0;
    this.#admitted += change;
    for (const {key} of keysOf(call.command)) this.#admittedByKey.add(key, change);
  }

  #unpark(call: Call): boolean {
    const key = this.#parkedAt.get(call);
    if (key === undefined) return false;
    const queue = this.#queues.get(key);
    queue?.delete(call);
    if (!queue?.size) this.#queues.delete(key);
    return this.#parkedAt.delete(call);
  }
}

function keys({command}: Call): string[] {
  return keysOf(command).map(({key}) => key);
}

function waitEnd({begun, waitMs}: Call): number {
  return begun + waitMs;
}
