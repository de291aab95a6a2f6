// SPDX-License-Identifier: Apache-2.0
import type {LockLostError} from './errors';
import {lostError} from './status';
import {HoldValidity} from './validity';
import {type Duration, type Grant, toMs} from './wire';

/** One key of one owner in one session. Reentrant locks share it. */
export class Hold {
  readonly validity: HoldValidity;
  readonly firstLeaseMs: number;
  /** Grants that the application has not released. */
  users = 1;
  /** Grants for which no release has been sent. */
  grants = 1;
  loss?: LockLostError;
  listeners?: Set<() => void>;

  constructor(
    readonly grant: Grant,
    /** What a resume must repeat from the request. */
    readonly terms: {limit?: number; feed?: Duration; lease?: Duration},
    sent: number,
    at: number,
  ) {
    this.validity = new HoldValidity(grant, sent, at);
    this.firstLeaseMs = toMs(grant.lease);
  }

  reenter(grant: Grant, lease: Duration | undefined, sent: number, at: number): void {
    this.users++;
    this.grants++;
    this.validity.reenter(grant, sent, at);
    if (toMs(lease) > toMs(this.terms.lease)) this.terms.lease = lease;
  }

  expire(at: number): void {
    if (at >= this.validity.until) this.lose(this.validity.expiryReason);
  }

  lose(reason: string, detail?: string): void {
    if (this.loss || !this.users) return;
    this.loss = lostError(this.grant.key, reason, detail);
    // Deferred, so that application code never runs in the middle of a session's state change.
    for (const listener of this.listeners ?? []) queueMicrotask(listener);
  }
}
