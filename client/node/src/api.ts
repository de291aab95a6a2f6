// SPDX-License-Identifier: Apache-2.0
/// <reference lib="esnext.disposable" preserve="true" />
// The public types. They are interfaces, so that a test can pass its own fake.
import type {LockLostError} from './errors';
import type {Leader} from './observer';
import type {Keys, LeadOptions, LockOptions, PermitOptions, RenewOptions, SessionlessOptions} from './options';
import type {KeyState} from './state';

export type Work<T> = (lock: Lock) => T | Promise<T>;
export type LeaderWork<T> = (leadership: Leadership) => T | Promise<T>;

/** An acquired lock. It is renewed until it is released or lost. */
export interface Lock extends AsyncDisposable {
  readonly keys: string[];
  /** The fencing token of the first key. The protected resource should reject tokens older than the last it saw. */
  readonly token: number;
  /** The fencing token of each key. */
  readonly tokens: number[];
  /** A secret. Any client that passes it as `owner` enters this lock. */
  readonly owner: string;
  /** Whether the lock can be relied on now. It reads the clock, so it is correct even after a pause. */
  readonly held: boolean;
  /** Why the lock was lost, if it was. */
  readonly loss: LockLostError | undefined;
  /** Aborts when the lock is lost, with a `LockLostError` as its reason, or when it is released. */
  readonly signal: AbortSignal;

  /** Throws unless the lock is held. */
  check(): void;
  /** Returns another handle. The lock is held until every handle is released. */
  reenter(): Lock;
  /** Reports progress on a lock that was acquired with `heartbeatMs`. */
  heartbeat(): Promise<void>;
  /** Releases the lock. Rejects with `LockLostError` if it was lost. Later calls do nothing. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** A leader's lock. */
export interface Leadership extends Lock {
  /** Ends the term, like `release`. */
  resign(): Promise<void>;
}

/** A lock that lasts until its lease ends, whatever becomes of this process. Only `renew` extends it. */
export interface SessionlessLock {
  readonly key: string;
  /** The fencing token. */
  readonly token: number;
  /** Whether this handle's grant or latest renewal is still valid. It cannot know that another handle has released the lock. */
  readonly held: boolean;

  /** Throws unless the lock is held. */
  check(): void;
  /** Extends the lease. Rejects with `LockLostError` if the lock has ended. */
  renew(options?: RenewOptions): Promise<void>;
  /** Releases the lock. Rejects with `LockLostError` if it had ended. After `UnavailableError`, call it again. */
  release(): Promise<void>;
  /** A text for `restore` in any process and any Holdfast library. It is a secret that controls the lock. */
  serialize(): string;
}

/** A key that admits a limited number of holders. Each acquire takes one permit, whoever makes it. */
export interface Semaphore {
  readonly key: string;
  readonly permits: number;

  /** Runs `work` with a permit, like `Client.withLock`. */
  withLock<T>(work: Work<T>): Promise<T>;
  withLock<T>(options: PermitOptions, work: Work<T>): Promise<T>;
  /** Waits for a permit, like `Client.acquire`. */
  acquire(options?: PermitOptions): Promise<Lock>;
  /** Like `acquire`, but resolves to `undefined` if all permits are taken. `waitMs` defaults to 0. */
  tryAcquire(options?: PermitOptions): Promise<Lock | undefined>;
}

/** The methods of the `Client` in index.ts. */
export interface Client extends AsyncDisposable {
  /** Runs `work` under the lock. Rejects with `LockLostError` if the lock was lost, else with what `work` throws. */
  withLock<T>(keys: Keys, work: Work<T>): Promise<T>;
  withLock<T>(keys: Keys, options: LockOptions, work: Work<T>): Promise<T>;

  /**
   * Waits for the lock. Rejects with `LockBusyError` after `waitMs`, or with the reason of `signal`.
   * `withLock`, `tryAcquire` and `campaign` call this method, so a subclass needs to override no other.
   */
  acquire(keys: Keys, options?: LockOptions): Promise<Lock>;

  /** Like `acquire`, but resolves to `undefined` if the lock is busy. `waitMs` defaults to 0. */
  tryAcquire(keys: Keys, options?: LockOptions): Promise<Lock | undefined>;

  /** A semaphore with up to 1,000 permits. All its users must name the same number. */
  semaphore(key: string, permits: number): Semaphore;

  /** Waits to lead the election. Candidates win in order of arrival, and a term has no max hold. */
  campaign(election: string, value: string, options?: Pick<LockOptions, 'waitMs' | 'signal' | 'leaseMs' | 'heartbeatMs'>): Promise<Leadership>;

  /**
   * Runs `work` whenever this process leads, through any outage. The leadership's `signal` aborts on a loss and with the
   * loop, and the work keeps the key until it has ended. After a loss the loop campaigns again. If the work ends while it
   * still leads, the loop resigns and settles as the work did. Aborting `signal` resigns and rejects with its reason.
   * A wrong argument, a denial or `close` also ends the loop.
   */
  lead<T>(election: string, value: string, work: LeaderWork<T>, options?: LeadOptions): Promise<T>;

  /** Whether the key is locked, by whom, and who waits. For an election, those are its leader and candidates. */
  inspect(key: string, options?: {signal?: AbortSignal}): Promise<KeyState>;

  /** Like `acquire`, for a lock that another process can renew or release. `close` does not release it. */
  acquireSessionless(key: string, options?: SessionlessOptions): Promise<SessionlessLock>;

  /** Like `acquireSessionless`, but resolves to `undefined` if the lock is busy. `waitMs` defaults to 0. */
  tryAcquireSessionless(key: string, options?: SessionlessOptions): Promise<SessionlessLock | undefined>;

  /** The lock whose `serialize()` gave the text. It does no I/O, so the lock is `held` only after `renew()`. */
  restore(text: string): SessionlessLock;

  /**
   * Yields the current leader, then each change; `undefined` means no leader. A very short term may be skipped.
   * Ends when `signal` aborts or the client closes.
   */
  observe(election: string, options?: {signal?: AbortSignal}): AsyncGenerator<Leader | undefined, void>;

  /**
   * Fails pending calls and frees the locks, whose holders see a loss. The key of a running `withLock` stays locked
   * until its callback ends, and `close` does not wait for that. An idle client need not be closed.
   */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
