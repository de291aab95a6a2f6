// SPDX-License-Identifier: Apache-2.0
import {setMaxListeners} from 'node:events';
import type {
  Client as ClientInterface, Leadership, LeaderWork, Lock, Semaphore as SemaphoreInterface, SessionlessLock as SessionlessLockInterface, Work,
} from './api';
import {
  checkNumber, checkOptions, checkText, CLIENT_OPTIONS, expect, LEAD_OPTIONS, LOCK_OPTIONS, SESSIONLESS_OPTIONS, SIGNAL_OPTIONS, warnOnce,
} from './arguments';
import {blockedKey, enclosing} from './chain';
import {Channel, Unary} from './channel';
import {Connector, env} from './connector';
import {HoldfastError, LockBusyError} from './errors';
import {LeaderLoops} from './leader';
import {scopedArguments} from './lock';
import {checkSelfWait, Locker, SELF_WAIT_MS, unlessBusy} from './locker';
import {type Leader, Observer} from './observer';
import type {ClientOptions, Keys, LeadOptions, LockOptions, SessionlessOptions} from './options';
import {BackgroundReleases} from './releases';
import {acquireCommand, type Defaults} from './request';
import {Semaphore} from './semaphore';
import {parse} from './serialized';
import {acquireSessionless, SessionlessLock} from './sessionless';
import {sessionOptions} from './settings';
import {settledOrAborted, withAnySignal} from './signals';
import {type KeyState, keyState} from './state';
import {INSPECT, keysOf} from './wire';

/** See the interface in api.ts. */
export class Client implements ClientInterface {
  readonly #connector: Connector;
  readonly #defaults: Defaults;
  readonly #locker: Locker;
  readonly #releases: BackgroundReleases;
  readonly #channel: Channel;
  readonly #loops: LeaderLoops;
  readonly #closing = new AbortController();
  readonly #observers = new Set<AbortController>();
  /** The options that `campaign` passes to `acquire`. */
  readonly #campaigns = new WeakSet<LockOptions>();
  #closed?: HoldfastError;

  constructor(options: ClientOptions = {}) {
    checkOptions(options, CLIENT_OPTIONS);
    this.#connector = new Connector(options);
    this.#defaults = {
      namespace: checkText('namespace', options.namespace ?? env('NAMESPACE') ?? '', 64),
      maxHoldMs: options.maxHoldMs === undefined ? undefined : checkNumber('maxHoldMs', options.maxHoldMs, 0, Infinity),
    };
    expect(typeof (options.backgroundRelease ?? false) === 'boolean', 'backgroundRelease must be a boolean');
    this.#releases = new BackgroundReleases(options.backgroundRelease ?? false);
    const session = sessionOptions(options);
    this.#locker = new Locker(this.#connector, this.#defaults, session, this.#releases, this.#closing.signal);
    this.#channel = new Channel(this.#connector, session.name);
    this.#loops = new LeaderLoops(this.#locker);
    setMaxListeners(Number.MAX_SAFE_INTEGER, this.#closing.signal);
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
    if (value !== undefined) checkText('value', value, 1024);
    const fixed = {note: value, ordering: 'fifo', maxHoldMs: 0} as const;
    for (const name of Object.keys(fixed)) if (name in options) warnOnce(`campaign ignores the option "${name}"`);
    const candidacy = {...options, ...fixed};
    this.#campaigns.add(candidacy);
    const lock = await this.acquire(election, candidacy);
    return Object.assign(lock, {resign: () => lock.release()});
  }

  async lead<T>(election: string, value: string, work: LeaderWork<T>, options: LeadOptions = {}): Promise<T> {
    expect(typeof work === 'function', 'the third argument of lead must be the function to run, before any options');
    expect(!Object.prototype.toString.call(work).includes('Generator'), 'the work of lead must not be a generator, whose body would run after the term');
    checkOptions(options, LEAD_OPTIONS);
    expect(checkText('election', election, 512) !== '', 'election must not be empty');
    const {leaseMs, heartbeatMs} = options;
    return withAnySignal([this.#closing.signal, options.signal], (signal) =>
      this.#loops.run(election, () => this.campaign(election, value, {leaseMs, heartbeatMs, signal}), work, signal));
  }

  async inspect(key: string, options: {signal?: AbortSignal} = {}): Promise<KeyState> {
    checkOptions(options, SIGNAL_OPTIONS);
    const unary = new Unary(INSPECT, {namespace: this.#defaults.namespace, key: checkText('key', key, 512)});
    return keyState(key, await this.#afterReleases(key, options.signal, (signal) => this.#channel.call(unary, signal)));
  }

  async acquireSessionless(key: string, options: SessionlessOptions = {}): Promise<SessionlessLockInterface> {
    checkOptions(options, SESSIONLESS_OPTIONS);
    expect(typeof (options.independent ?? false) === 'boolean', 'independent must be a boolean');
    const waitMs = checkNumber('waitMs', options.waitMs ?? Infinity, 0, Infinity);
    const [request] = keysOf(acquireCommand(this.#defaults, [key], options, 0));
    const scopes = options.independent || !waitMs ? [] : enclosing().filter(({client}) => client === this.#locker);
    for (;;) {
      const suspect = waitMs === Infinity && blockedKey(scopes, [key], options) !== undefined;
      try {
        return await this.#channel.flush(this.#afterReleases(key, options.signal, (signal) =>
          acquireSessionless(this.#channel, request, suspect ? SELF_WAIT_MS : waitMs, signal, this.#closing.signal)));
      } catch (error) {
        if (!(error instanceof LockBusyError)) throw error;
        checkSelfWait(scopes, [key], options);
        if (!suspect) throw error;
      }
    }
  }

  async tryAcquireSessionless(key: string, options: SessionlessOptions = {}): Promise<SessionlessLockInterface | undefined> {
    checkOptions(options, SESSIONLESS_OPTIONS);
    return unlessBusy(this.acquireSessionless(key, {...options, waitMs: options.waitMs ?? 0}));
  }

  restore(text: string): SessionlessLockInterface {
    return new SessionlessLock(this.#channel, this.#closing.signal, ...parse(text));
  }

  async *observe(election: string, options: {signal?: AbortSignal} = {}): AsyncGenerator<Leader | undefined, void> {
    checkOptions(options, SIGNAL_OPTIONS);
    const {signal} = options;
    if (this.#closed) throw this.#closed;
    if (signal?.aborted) return;
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    signal?.addEventListener('abort', abort);
    this.#observers.add(controller);
    try {
      await settledOrAborted(this.#releases.of([election]), controller.signal);
      yield* new Observer(this.#connector, this.#defaults.namespace, checkText('election', election, 512), controller.signal).leaders();
    } finally {
      signal?.removeEventListener('abort', abort);
      this.#observers.delete(controller);
    }
  }

  async close(): Promise<void> {
    const error = (this.#closed ??= new HoldfastError('the client is closed'));
    for (const observer of this.#observers) observer.abort();
    // The sessions close first, so that work which the signal wakes finds its lock lost.
    const closed = [this.#locker.close(error), this.#channel.close()];
    this.#closing.abort(error);
    await Promise.all(closed);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Makes a call outside the session, which must not overtake the key's background releases. */
  #afterReleases<T>(key: string, cancel: AbortSignal | undefined, call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return withAnySignal([cancel, this.#closing.signal], async (signal) => {
      await settledOrAborted(this.#releases.of([key]), signal);
      return call(signal);
    });
  }
}
