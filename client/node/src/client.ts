// SPDX-License-Identifier: Apache-2.0
import type {Client as ClientInterface, Leadership, Lock, Semaphore as SemaphoreInterface, Work} from './api';
import {checkNumber, checkOptions, checkText, CLIENT_OPTIONS, expect, LOCK_OPTIONS, OBSERVE_OPTIONS, warnOnce} from './arguments';
import {Connector, env} from './connector';
import {HoldfastError} from './errors';
import {scopedArguments} from './lock';
import {Locker, unlessBusy} from './locker';
import {type Leader, Observer} from './observer';
import type {ClientOptions, Keys, LockOptions} from './options';
import {Semaphore} from './semaphore';

/** See the interface in api.ts. */
export class Client implements ClientInterface {
  readonly #connector: Connector;
  readonly #namespace: string;
  readonly #locker: Locker;
  readonly #observers = new Set<AbortController>();
  /** The options that `campaign` passes to `acquire`. */
  readonly #campaigns = new WeakSet<LockOptions>();
  #closed?: HoldfastError;

  constructor(options: ClientOptions = {}) {
    checkOptions(options, CLIENT_OPTIONS);
    this.#connector = new Connector(options);
    this.#namespace = checkText('namespace', options.namespace ?? env('NAMESPACE') ?? '', 64);
    const grace = options.reconnectGraceMs ?? 0;
    this.#locker = new Locker(this.#connector, this.#namespace, {
      name: checkText('name', options.name ?? `holdfast-node pid ${process.pid}`, 128),
      ttlMs: checkNumber('ttlMs', options.ttlMs ?? 10_000, 2000, 600_000),
      reconnectGraceMs: grace === 0 ? 0 : checkNumber('reconnectGraceMs', grace, 2000, 600_000),
    });
  }

  withLock<T>(keys: Keys, work: (lock: Lock) => T | Promise<T>): Promise<T>;
  withLock<T>(keys: Keys, options: LockOptions, work: (lock: Lock) => T | Promise<T>): Promise<T>;
  async withLock<T>(keys: Keys, ...rest: [Work<T>] | [LockOptions, Work<T>]): Promise<T> {
    const [options, work] = scopedArguments(rest);
    return this.#locker.run(this.acquire(keys, options), work);
  }

  acquire(keys: Keys, options: LockOptions = {}): Promise<Lock> {
    return this.#locker.acquire({keys, options, kind: this.#campaigns.has(options) ? 'election' : undefined});
  }

  async tryAcquire(keys: Keys, options: LockOptions = {}): Promise<Lock | undefined> {
    checkOptions(options, LOCK_OPTIONS);
    return unlessBusy(this.acquire(keys, {...options, waitMs: options.waitMs ?? 0}));
  }

  semaphore(key: string, permits: number): SemaphoreInterface {
    return new Semaphore(this.#locker, key, permits);
  }

  async campaign(
    election: string,
    value: string,
    options: Pick<LockOptions, 'waitMs' | 'signal' | 'leaseMs' | 'heartbeatMs'> = {},
  ): Promise<Leadership> {
    checkOptions(options, LOCK_OPTIONS);
    expect(((options as LockOptions).mode ?? 'exclusive') === 'exclusive', 'an election has one leader, so its mode must be exclusive');
    const fixed = {note: value, ordering: 'fifo', maxHoldMs: 0} as const;
    for (const name of Object.keys(fixed)) if (name in options) warnOnce(`campaign ignores the option "${name}"`);
    const candidacy = {...options, ...fixed};
    this.#campaigns.add(candidacy);
    const lock = await this.acquire(election, candidacy);
    return Object.assign(lock, {resign: () => lock.release()});
  }

  async *observe(election: string, options: {signal?: AbortSignal} = {}): AsyncGenerator<Leader | undefined, void> {
    checkOptions(options, OBSERVE_OPTIONS);
    const {signal} = options;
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

  async close(): Promise<void> {
    const error = (this.#closed ??= new HoldfastError('the client is closed'));
    for (const observer of this.#observers) observer.abort();
    await this.#locker.close(error);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
