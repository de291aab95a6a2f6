// SPDX-License-Identifier: Apache-2.0
import type {Lock as LockInterface, Work} from './api';
import {expect} from './arguments';
import type {Owner} from './chain';
import {Claim} from './claim';
import {HoldfastError, type LockLostError} from './errors';
import {feed, release} from './operations';
import type {Keys, LockOptions} from './options';
import type {BackgroundReleases} from './releases';
import {toNumber} from './wire';

export interface Request {
  keys: Keys;
  options: LockOptions;
  /** These stand outside any call chain. */
  kind?: 'semaphore' | 'election';
}

/** How a lock was acquired, for the block that may run under it. */
export interface Acquired {
  locker: object;
  request: Request;
  claim: Claim;
  /** Whether the lock's owner may be lent to its call chain. */
  chained: boolean;
  borrowed?: Owner;
}

/** See the interface in api.ts. */
export class Lock implements LockInterface {
  readonly #claim: Claim;
  readonly #background: BackgroundReleases;
  readonly #reentrant: boolean;
  readonly #acquired?: Acquired;
  #released = false;
  #controller?: AbortController;
  #lossAtRelease?: LockLostError;

  /** @internal */
  constructor(claim: Claim, background: BackgroundReleases, reentrant: boolean, acquired?: Acquired) {
    this.#background = background;
    this.#claim = claim;
    this.#reentrant = reentrant;
    this.#acquired = acquired;
  }

  /** How a `Locker` acquired the lock, if one did. A `WeakMap` would slow down every garbage collection. @internal */
  static acquired(lock: LockInterface): Acquired | undefined {
    return #acquired in lock ? lock.#acquired : undefined;
  }

  get keys(): string[] {
    return this.#claim.holds.map(({grant}) => grant.key);
  }

  get token(): number {
    return toNumber(this.#claim.holds[0].grant.fencingToken);
  }

  get tokens(): number[] {
    return this.#claim.holds.map(({grant}) => toNumber(grant.fencingToken));
  }

  get owner(): string {
    return this.#claim.holds[0].grant.owner;
  }

  get held(): boolean {
    return !this.#released && !this.loss;
  }

  get loss(): LockLostError | undefined {
    return this.#released ? this.#lossAtRelease : this.#claim.check();
  }

  get signal(): AbortSignal {
    if (!this.#controller) {
      const controller = (this.#controller = new AbortController());
      this.#claim.onLoss = () => controller.abort(this.loss);
    }
    if (!this.held) this.#controller.abort(this.loss);
    return this.#controller.signal;
  }

  check(): void {
    if (!this.held) throw this.loss ?? new HoldfastError(`lock ${JSON.stringify(this.keys[0])} was released`);
  }

  reenter(): Lock {
    this.check();
    expect(this.#reentrant, "a semaphore's permit cannot be re-entered: acquire another");
    const claim = new Claim(this.#claim.session, this.#claim.holds);
    claim.delivered = true;
    return new Lock(claim, this.#background, true);
  }

  async heartbeat(): Promise<void> {
    this.check();
    await Promise.all(this.#claim.holds.map((hold) => feed(this.#claim.session, hold)));
  }

  async release(): Promise<void> {
    if (this.#released) return;
    const loss = (this.#lossAtRelease = this.loss);
    this.#released = true;
    this.#controller?.abort(loss);
    this.#claim.onRelease?.();
    const releases = release(this.#claim.session, this.#claim);
    if (!loss && this.#background.adopt(this.#claim, releases)) return;
    await (loss ? Promise.allSettled(releases) : releases.length === 1 ? releases[0] : Promise.all(releases));
    if (loss) throw loss;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

/** Splits the arguments of a `withLock`, whose options can be left out. @internal */
export function scopedArguments<Options, T>(rest: [Work<T>] | [Options, Work<T>]): [Options, Work<T>] {
  const [options, work] = rest.length === 1 ? [undefined, rest[0]] : rest;
  expect(typeof work === 'function', 'the last argument of withLock must be the function to run, after any options');
  return [options === undefined ? ({} as Options) : options, work];
}
