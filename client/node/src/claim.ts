// SPDX-License-Identifier: Apache-2.0
import type {Advice} from './advice';
import type {Call} from './call';
import {now} from './clock';
import type {HoldfastError, LockLostError} from './errors';
import type {Claimant, Hold, Holds} from './hold';
import type {Command, Opened} from './wire';

/** What claims and lock commands need from their session. */
export interface LockSession {
  readonly holds: Holds;
  readonly advice: Advice;
  readonly opened?: Opened;
  readonly error?: HoldfastError;
  readonly stalledMs: number;
  /** Whether a break has delayed the commands submitted under that `opened`, which the resume then delivers. */
  interruptedSince(opened?: Opened): boolean;
  newCommandId(): string;
  submit(command: Command, timeoutMs: number, onReply: Call['onReply'], onFailure: Call['onFailure'], options?: {waits?: boolean; offlineDeadline?: number}): Call;
  abandon(call: Call, error: unknown): void;
  /** Repeats an answered release in each resume, until a daemon that has its store has taken it over. */
  retain(call: Call): void;
  track(hold: Hold): void;
  expire(at: number): void;
}

/** One handle's share of the hold of each of its keys. */
export class Claim implements Claimant {
  /** The application has the handle. */
  delivered = false;
  /** A `withLock` callback runs under it. */
  scoped = false;
  onLoss?: () => void;
  onRelease?: () => void;
  #loss?: LockLostError;

  constructor(readonly session: LockSession, readonly holds: readonly Hold[]) {
    for (const hold of holds) {
      hold.claims.add(this);
      this.#loss ??= hold.loss;
    }
  }

  /** Reads the clock, and returns the loss if there is one. */
  check(): LockLostError | undefined {
    if (this.#loss) return this.#loss;
    const at = now();
    this.session.expire(at);
    for (const hold of this.holds) hold.expire(at);
    return this.#loss;
  }

  lose(loss: LockLostError): void {
    if (this.#loss) return;
    this.#loss = loss;
    // Deferred, so that application code never runs in the middle of a session's state change.
    if (this.onLoss) void Promise.resolve().then(this.onLoss);
  }
}
