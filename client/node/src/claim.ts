// SPDX-License-Identifier: Apache-2.0
import {now} from './clock';
import type {LockLostError} from './errors';
import type {Hold} from './hold';
import type {Session} from './session';

/** One handle's share of the hold of each of its keys. */
export class Claim {
  /** The application has the handle. */
  delivered = false;
  /** A `withLock` callback runs under it. */
  scoped = false;
  onLoss?: () => void;
  onRelease?: () => void;
  #loss?: LockLostError;

  constructor(readonly session: Session, readonly holds: readonly Hold[]) {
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
