// SPDX-License-Identifier: Apache-2.0
/// <reference lib="esnext.disposable" preserve="true" />
import {now} from './clock';
import {HoldfastError, type LockLostError} from './errors';
import type {Hold} from './hold';
import {feed, release} from './operations';
import type {Session} from './session';
import {toNumber} from './wire';

/** An acquired lock. It is renewed until it is released or lost. */
export class Lock implements AsyncDisposable {
  readonly #session: Session;
  readonly #holds: Hold[];
  /** Counts the unreleased handles that `reenter` has made of one acquire. */
  readonly #handles: {count: number};
  #released = false;
  #controller?: AbortController;
  #listener?: () => void;
  #loss?: LockLostError;

  /** @internal */
  constructor(session: Session, holds: Hold[], handles = {count: 0}) {
    this.#session = session;
    this.#holds = holds;
    this.#handles = handles;
    handles.count++;
  }

  get keys(): string[] {
    return this.#holds.map(({grant}) => grant.key);
  }

  /** The fencing token of the first key. The protected resource should reject tokens older than the last it saw. */
  get token(): number {
    return toNumber(this.#holds[0].grant.fencingToken);
  }

  /** The fencing token of each key. */
  get tokens(): number[] {
    return this.#holds.map(({grant}) => toNumber(grant.fencingToken));
  }

  /** A secret. Any client that passes it as `owner` enters this lock. */
  get owner(): string {
    return this.#holds[0].grant.owner;
  }

  /** Whether the lock can be relied on now. It reads the clock, so it is correct even after a pause. */
  get held(): boolean {
    return !this.#released && !this.loss;
  }

  /** Why the lock was lost, if it was. */
  get loss(): LockLostError | undefined {
    if (this.#released || this.#loss) return this.#loss;
    const at = now();
    this.#session.expire(at);
    for (const hold of this.#holds) {
      hold.expire(at);
      this.#loss ??= hold.loss;
    }
    return this.#loss;
  }

  /** Aborts when the lock is lost, with a `LockLostError` as its reason, or when it is released. */
  get signal(): AbortSignal {
    if (!this.#controller) {
      const controller = (this.#controller = new AbortController());
      this.#listener = () => controller.abort(this.loss);
      if (this.held) for (const hold of this.#holds) (hold.listeners ??= new Set()).add(this.#listener);
    }
    if (!this.held) this.#listener?.();
    return this.#controller.signal;
  }

  /** Throws unless the lock is held. */
  check(): void {
    if (!this.held) throw this.loss ?? new HoldfastError(`lock ${JSON.stringify(this.keys[0])} was released`);
  }

  /** Returns another handle. The lock is held until every handle is released. */
  reenter(): Lock {
    this.check();
    return new Lock(this.#session, this.#holds, this.#handles);
  }

  /** Reports progress on a lock that was acquired with `heartbeatMs`. */
  async heartbeat(): Promise<void> {
    this.check();
    await Promise.all(this.#holds.map((hold) => feed(this.#session, hold)));
  }

  /** Releases the lock. Rejects with `LockLostError` if it was lost. Later calls do nothing. */
  async release(): Promise<void> {
    if (this.#released) return;
    const loss = this.loss;
    this.#released = true;
    if (this.#listener) {
      for (const hold of this.#holds) hold.listeners?.delete(this.#listener);
      this.#listener();
    }
    if (--this.#handles.count === 0) {
      const releases = this.#holds.map((hold) => release(this.#session, hold));
      if (loss) await Promise.allSettled(releases);
      else await (releases.length === 1 ? releases[0] : Promise.all(releases));
    }
    if (loss) throw loss;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}
