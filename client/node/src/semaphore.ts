// SPDX-License-Identifier: Apache-2.0
import type {Lock, Semaphore as SemaphoreInterface, Work} from './api';
import {checkNumber, checkOptions, checkText, expect, LOCK_OPTIONS} from './arguments';
import {scopedArguments} from './lock';
import type {LockOptions, PermitOptions} from './options';
import {type Locker, unlessBusy} from './locker';

/** See the interface in api.ts. */
export class Semaphore implements SemaphoreInterface {
  readonly #locker: Locker;

  /** @internal */
  constructor(locker: Locker, key: string, permits: number) {
    this.#locker = locker;
    this.key = checkText('key', key, 512);
    this.permits = checkNumber('permits', permits, 1, 1000);
    expect(Number.isInteger(permits), 'permits must be an integer');
  }

  readonly key: string;
  readonly permits: number;

  withLock<T>(work: Work<T>): Promise<T>;
  withLock<T>(options: PermitOptions, work: Work<T>): Promise<T>;
  async withLock<T>(...rest: [Work<T>] | [PermitOptions, Work<T>]): Promise<T> {
    const [options, work] = scopedArguments(rest);
    return this.#locker.run(this.acquire(options), work);
  }

  async acquire(options: PermitOptions = {}): Promise<Lock> {
    return this.#locker.acquire({keys: this.key, options: this.#options(options), kind: 'semaphore'});
  }

  async tryAcquire(options: PermitOptions = {}): Promise<Lock | undefined> {
    checkOptions(options, LOCK_OPTIONS);
    return unlessBusy(this.acquire({...options, waitMs: options.waitMs ?? 0}));
  }

  #options(options: LockOptions): LockOptions {
    checkOptions(options, LOCK_OPTIONS);
    for (const name of ['owner', 'mode', 'limit'] as const) {
      expect(options[name] === undefined, `a semaphore has no option "${name}": each acquire is a new owner and takes one permit`);
    }
    return {...options, mode: 'permit', limit: this.permits};
  }
}
