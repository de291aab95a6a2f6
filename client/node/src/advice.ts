// SPDX-License-Identifier: Apache-2.0
import {warn} from './arguments';

const WAY_OUT = 'set maxHoldMs for longer work, or 0 for no limit';

/** A client's warnings about limits that could be a surprise. Each kind is given once. */
export class Advice {
  readonly #given = new Set<string>();

  longLease(key: string, leaseMs: number, maxHoldMs: number): void {
    this.#once('lease', `lock ${JSON.stringify(key)} has a lease of ${leaseMs} ms, but is lost at the default max hold of ${maxHoldMs} ms; ${WAY_OUT}`);
  }

  nearMaxHold(key: string): void {
    this.#once('near', `lock ${JSON.stringify(key)} has used four fifths of the default max hold, which ends it; ${WAY_OUT}`);
  }

  indirect(address: string): void {
    this.#once('indirect', `ttlMs: 0 keeps keys through a long stall only on a direct connection, and the session at ${address} has none`);
  }

  tooManyHolds(): void {
    this.#once('holds', 'a session holds over 4,096 keys, so a broken connection or a daemon restart now loses all its locks; spread them over several clients');
  }

  #once(kind: string, message: string): void {
    if (!this.#given.has(kind)) warn(message);
    this.#given.add(kind);
  }
}
