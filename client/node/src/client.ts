// SPDX-License-Identifier: Apache-2.0
import {AsyncLocalStorage} from 'node:async_hooks';
import {backoffMs, now, pause} from './clock';
import {Connector, env} from './connector';
import {HoldfastError, LockBusyError, LockLostError, SelfWaitError, UnavailableError} from './errors';
import {Lock} from './lock';
import {type Leader, Observer} from './observer';
import {acquire} from './operations';
import type {ClientOptions, Keys, LockOptions} from './options';
import {acquireCommand, checkNumber, checkText} from './request';
import {Session, type SessionOptions} from './session';
import {MAX_WAIT_MS} from './wire';

/** The enclosing `withLock` calls. Parallel children see them too, so they only diagnose and never grant. */
const scopes = new AsyncLocalStorage<{client: Client; lock: Lock; mode: LockOptions['mode']}[]>();

/** A leader's lock. */
export interface Leadership extends Lock {
  /** Ends the term, like `release`. */
  resign(): Promise<void>;
}

/** A connection to Holdfast. Create one per process: it connects on first use, and all its locks share a session. */
export class Client implements AsyncDisposable {
  readonly #connector: Connector;
  readonly #namespace: string;
  readonly #options: SessionOptions;
  readonly #sessions = new Set<Session>();
  readonly #observers = new Set<AbortController>();
  #current?: Session;
  #closed?: HoldfastError;

  constructor(options: ClientOptions = {}) {
    this.#connector = new Connector(options);
    this.#namespace = checkText('namespace', options.namespace ?? env('NAMESPACE') ?? '', 64);
    this.#options = {
      name: checkText('name', options.name ?? `holdfast-node pid ${process.pid}`, 128),
      ttlMs: checkNumber('ttlMs', options.ttlMs ?? 10_000, 2000, 600_000),
      reconnectGraceMs: checkNumber('reconnectGraceMs', options.reconnectGraceMs ?? 0),
    };
  }

  /** Runs `work` under the lock. Rejects with `LockLostError` if the lock was lost, else with what `work` throws. */
  withLock<T>(keys: Keys, work: (lock: Lock) => T | Promise<T>): Promise<T>;
  withLock<T>(keys: Keys, options: LockOptions, work: (lock: Lock) => T | Promise<T>): Promise<T>;
  async withLock<T>(keys: Keys, ...rest: [Work<T>] | [LockOptions, Work<T>]): Promise<T> {
    const [options, work]: [LockOptions, Work<T>] = rest.length === 1 ? [{}, rest[0]] : rest;
    const lock = await this.acquire(keys, options);
    const enclosing = scopes.getStore()?.filter((scope) => scope.lock.held) ?? [];
    let result: T;
    try {
      result = await scopes.run([...enclosing, {client: this, lock, mode: options.mode}], work, lock);
    } catch (cause) {
      await lock.release().catch(() => undefined);
      const {loss} = lock;
      throw loss && loss !== cause ? Object.assign(new LockLostError(loss.message, loss.reason), {cause}) : cause;
    }
    await lock.release();
    return result;
  }

  /** Waits for the lock. Rejects with `LockBusyError` after `waitMs`, or with the reason of `signal`. */
  async acquire(keys: Keys, options: LockOptions = {}): Promise<Lock> {
    const list = (Array.isArray(keys) ? keys.slice() : [keys]) as string[];
    const waitMs = checkNumber('waitMs', options.waitMs ?? Infinity, 0, Infinity);
    if (waitMs > 0) this.#checkSelfWait(list, options);
    const start = now();
    for (let attempt = 1, remaining = waitMs; ; attempt++, remaining = start + waitMs - now()) {
      options.signal?.throwIfAborted();
      const command = acquireCommand(this.#namespace, list, options, remaining);
      const session = this.#session();
      try {
        const lock = new Lock(session, await acquire(session, command, options.signal));
        if (!lock.held) await lock.release(); // It expired in transit; this throws the loss.
        return lock;
      } catch (error) {
        if (error instanceof LockBusyError && error.reason === 'WAIT_EXPIRED' && remaining > MAX_WAIT_MS) continue;
        const expired = error instanceof LockLostError && error.reason !== 'MAX_HOLD' && !options.owner;
        if (!(error instanceof UnavailableError) && !expired) throw error;
        const {addresses, reached, timeoutMs} = this.#connector;
        if (attempt < addresses.length) continue;
        const left = start + Math.max(timeoutMs, reached ? waitMs : 0) - now();
        if (left <= 0) throw error;
        await pause(Math.min(backoffMs(attempt), left), options.signal);
      }
    }
  }

  /** Like `acquire`, but resolves to `undefined` if the lock is busy. `waitMs` defaults to 0. */
  async tryAcquire(keys: Keys, options: LockOptions = {}): Promise<Lock | undefined> {
    try {
      return await this.acquire(keys, {...options, waitMs: options.waitMs ?? 0});
    } catch (error) {
      if (error instanceof LockBusyError) return undefined;
      throw error;
    }
  }

  /** Waits to lead the election. Candidates win in order of arrival, and a term has no max hold. */
  async campaign(
    election: string,
    value: string,
    options: Pick<LockOptions, 'waitMs' | 'signal' | 'leaseMs' | 'heartbeatMs'> = {},
  ): Promise<Leadership> {
    const lock = await this.acquire(election, {...options, note: value, ordering: 'fifo', maxHoldMs: 0});
    return Object.assign(lock, {resign: () => lock.release()});
  }

  /**
   * Yields the current leader, then each change; `undefined` means no leader. A very short term may be skipped.
   * Ends when `signal` aborts or the client closes.
   */
  async *observe(election: string, {signal}: {signal?: AbortSignal} = {}): AsyncGenerator<Leader | undefined, void> {
    if (this.#closed) throw this.#closed;
    if (signal?.aborted) return;
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    signal?.addEventListener('abort', abort);
    this.#observers.add(controller);
    try {
      yield* new Observer(this.#connector, this.#namespace, checkText('election', election, 512), controller.signal).leaders();
    } finally {
      signal?.removeEventListener('abort', abort);
      this.#observers.delete(controller);
    }
  }

  /** Fails pending calls and frees all locks, whose holders see a loss. An idle client need not be closed. */
  async close(): Promise<void> {
    const error = (this.#closed ??= new HoldfastError('the client is closed'));
    for (const observer of this.#observers) observer.abort();
    await Promise.all([...this.#sessions].map((session) => session.close(error)));
    this.#connector.discard();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #session(): Session {
    if (this.#closed) throw this.#closed;
    if (this.#current && !this.#current.error && !this.#current.draining) return this.#current;
    const session: Session = new Session(this.#connector, this.#options, () => this.#sessions.delete(session));
    this.#sessions.add(session);
    return (this.#current = session);
  }

  #checkSelfWait(keys: string[], {mode, limit, owner}: LockOptions): void {
    for (const {client, lock, mode: outerMode} of scopes.getStore() ?? []) {
      const compatible = mode === outerMode && (mode === 'shared' || (mode === 'permit' && limit !== 1));
      if (client !== this || compatible || owner === lock.owner || !lock.held) continue;
      const key = lock.keys.find((each) => keys.includes(each));
      if (key === undefined) continue;
      throw new SelfWaitError(`this call would wait for its own lock ${JSON.stringify(key)}: use lock.reenter() inside withLock`);
    }
  }
}

type Work<T> = (lock: Lock) => T | Promise<T>;
