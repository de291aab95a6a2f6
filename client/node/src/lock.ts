// SPDX-License-Identifier: Apache-2.0
/// <reference lib="esnext.disposable" preserve="true" />
import {expect} from './arguments';
import {Claim} from './claim';
import {HoldfastError, type LockLostError} from './errors';
import {feed, release} from './operations';
import {toNumber} from './wire';

export type Work<T> = (lock: Lock) => T | Promise<T>;

/** An acquired lock. It is renewed until it is released or lost. */
export class Lock implements AsyncDisposable {
  readonly #claim: Claim;
  readonly #reentrant: boolean;
  #released = false;
  #controller?: AbortController;
  #lossAtRelease?: LockLostError;

  /** @internal */
  constructor(claim: Claim, reentrant: boolean) {
    this.#claim = claim;
    this.#reentrant = reentrant;
  }

  get keys(): string[] {
    return this.#claim.holds.map(({grant}) => grant.key);
  }

  /** The fencing token of the first key. The protected resource should reject tokens older than the last it saw. */
  get token(): number {
    return toNumber(this.#claim.holds[0].grant.fencingToken);
  }

  /** The fencing token of each key. */
  get tokens(): number[] {
    return this.#claim.holds.map(({grant}) => toNumber(grant.fencingToken));
  }

  /** A secret. Any client that passes it as `owner` enters this lock. */
  get owner(): string {
    return this.#claim.holds[0].grant.owner;
  }

  /** Whether the lock can be relied on now. It reads the clock, so it is correct even after a pause. */
  get held(): boolean {
    return !this.#released && !this.loss;
  }

  /** Why the lock was lost, if it was. */
  get loss(): LockLostError | undefined {
    return this.#released ? this.#lossAtRelease : this.#claim.check();
  }

  /** Aborts when the lock is lost, with a `LockLostError` as its reason, or when it is released. */
  get signal(): AbortSignal {
    if (!this.#controller) {
      const controller = (this.#controller = new AbortController());
      this.#claim.onLoss = () => controller.abort(this.loss);
    }
    if (!this.held) this.#controller.abort(this.loss);
    return this.#controller.signal;
  }

  /** Throws unless the lock is held. */
  check(): void {
    if (!this.held) throw this.loss ?? new HoldfastError(`lock ${JSON.stringify(this.keys[0])} was released`);
  }

  /** Returns another handle. The lock is held until every handle is released. */
  reenter(): Lock {
    this.check();
    expect(this.#reentrant, "a semaphore's permit cannot be re-entered: acquire another");
    const claim = new Claim(this.#claim.session, this.#claim.holds);
    claim.delivered = true;
    return new Lock(claim, true);
  }

  /** Reports progress on a lock that was acquired with `heartbeatMs`. */
  async heartbeat(): Promise<void> {
    this.check();
    await Promise.all(this.#claim.holds.map((hold) => feed(this.#claim.session, hold)));
  }

  /** Releases the lock. Rejects with `LockLostError` if it was lost. Later calls do nothing. */
  async release(): Promise<void> {
    if (this.#released) return;
    const loss = (this.#lossAtRelease = this.loss);
    this.#released = true;
    this.#controller?.abort(loss);
    this.#claim.onRelease?.();
    const releases = release(this.#claim);
    await (loss ? Promise.allSettled(releases) : Promise.all(releases));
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
