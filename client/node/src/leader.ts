// SPDX-License-Identifier: Apache-2.0
import {inspect} from 'node:util';
import type {Leadership, LeaderWork} from './api';
import {warn} from './arguments';
import {pause} from './clock';
import {isTokenFileError} from './connector';
import {HoldfastError, InvalidArgumentError, LockLostError, PermissionDeniedError, SelfWaitError, UnauthenticatedError} from './errors';
import type {Locker} from './locker';
import {settledOrAborted, withAnySignal} from './signals';

const MAX_PAUSE_MS = 5000;

function isPermanent(error: unknown): boolean {
  if (isTokenFileError(error)) return false;
  return !(error instanceof HoldfastError) ||
    [InvalidArgumentError, UnauthenticatedError, PermissionDeniedError, SelfWaitError].some((kind) => error instanceof kind);
}

/** A client's leader loops. */
export class LeaderLoops {
  /** The work that is running, by election. */
  readonly #running = new Map<string, Promise<unknown>>();

  constructor(private readonly locker: Locker) {}

  /** `stop` aborts when the loop is cancelled or the client closes. */
  async run<T>(election: string, campaign: () => Promise<Leadership>, work: LeaderWork<T>, stop: AbortSignal): Promise<T> {
    for (let failures = 0; ;) {
      stop.throwIfAborted();
      const term = await campaign().catch((error: unknown) => {
        stop.throwIfAborted();
        if (isPermanent(error)) throw error;
        if (!failures++) warn(`the campaign for ${JSON.stringify(election)} failed, and is retried: ${String(error)}`);
      });
      if (term) {
        failures = 0;
        const outcome = await withAnySignal([stop, term.signal], (signal) => this.#serve(election, term, work, signal));
        if (outcome?.status === 'fulfilled') return outcome.value;
        if (outcome) throw outcome.reason;
      }
      await pause(Math.min(100 * 2 ** failures, MAX_PAUSE_MS) * (0.5 + Math.random() / 2), stop);
    }
  }

  /** Runs the work and resigns. Returns the work's outcome if it ended by itself, within its term. */
  async #serve<T>(election: string, term: Leadership, work: LeaderWork<T>, signal: AbortSignal): Promise<PromiseSettledResult<T> | undefined> {
    const name = JSON.stringify(election);
    const leads = (): boolean => term.held && !signal.aborted;
    let result: PromiseSettledResult<T> | undefined;
    Object.defineProperty(term, 'signal', {value: signal}); // It also aborts with the loop.
    const block = async (): Promise<void> => {
      // Another loop's work may have lost its term, and still run.
      while (leads() && this.#running.has(election)) await settledOrAborted(this.#running.get(election), signal);
      if (!leads()) return;
      const working = Promise.allSettled([(async (): Promise<T> => work(term))()]).finally(() => this.#running.delete(election));
      this.#running.set(election, working);
      const [outcome] = await working;
      if (leads()) result = outcome;
      else if (outcome.status === 'rejected' && !isInterruption(outcome.reason, signal)) {
        warn(`the work of ${name} failed while it was stopping: ${inspect(outcome.reason)}`);
      }
    };
    try {
      await this.locker.run(Promise.resolve(term), block);
    } catch (error) {
      if (!(error instanceof LockLostError)) warn(`resigning from ${name} failed: ${String(error)}`);
    }
    return result;
  }
}

function isInterruption(error: unknown, signal: AbortSignal): boolean {
  return error === signal.reason || error instanceof LockLostError || (error as Error | undefined)?.name === 'AbortError';
}
