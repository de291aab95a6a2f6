// SPDX-License-Identifier: Apache-2.0
// Until when the client may rely on a hold or session. Limits count from when a request was `sent`;
// `at` is when its response arrived. An expired limit is never extended.
import {type Grant, type Pong, toMs} from './wire';

/** It also paces the heartbeats of a session without a TTL. */
export const DEFAULT_TTL_MS = 10_000;
const DEFAULT_LEASE_MS = 30_000;

export class HoldValidity {
  #leaseEnd = -Infinity;
  #maxHoldEnd = Infinity;
  #margin = 0;
  #leaseClass: number;
  readonly #grantedAt: number;

  constructor(grant: Grant, sent: number, at: number) {
    this.#leaseClass = grant.leaseClass;
    this.#grantedAt = at;
    this.#apply(grant, sent);
  }

  get until(): number {
    return Math.min(this.#leaseEnd, this.#maxHoldEnd);
  }

  get leaseUntil(): number {
    return this.#leaseEnd;
  }

  get hardUntil(): number {
    return this.#maxHoldEnd;
  }

  get expiryReason(): string {
    // The last lease is cut to the max hold, so the two limits differ by about a margin.
    return this.#maxHoldEnd <= this.#leaseEnd + 2 * this.#margin ? 'MAX_HOLD' : 'LEASE_EXPIRED';
  }

  reenter(grant: Grant, sent: number, at: number): void {
    if (at < this.until) this.#apply(grant, sent);
  }

  resume(grant: Grant, sent: number, at: number): void {
    this.#leaseClass = grant.leaseClass;
    this.reenter(grant, sent, at);
  }

  pong(pong: Pong, sent: number, at: number): void {
    if (sent <= this.#grantedAt || at >= this.until) return;
    if (this.#leaseClass) {
      const entry = pong.classes.find(({leaseClass}) => leaseClass === this.#leaseClass);
      if (entry) this.#extend(sent + toMs(entry.validFor) - toMs(entry.safetyMargin));
    } else if (pong.validFor) {
      this.#extend(sent + toMs(pong.validFor) - this.#margin);
    }
  }

  #apply(grant: Grant, sent: number): void {
    const margin = toMs(grant.safetyMargin);
    const start = sent + toMs(grant.waited) - margin;
    this.#margin = Math.max(this.#margin, margin);
    this.#extend(start + toMs(grant.lease));
    if (grant.maxHoldRemaining) this.#maxHoldEnd = Math.min(this.#maxHoldEnd, start + toMs(grant.maxHoldRemaining));
  }

  #extend(end: number): void {
    this.#leaseEnd = Math.max(this.#leaseEnd, end);
  }
}

export class SessionValidity {
  until: number;
  readonly #span: number;

  constructor(sent: number, ttl: number, reconnectGrace: number, margin: number) {
    this.#span = ttl ? Math.max(ttl, reconnectGrace) - margin : Infinity;
    this.until = sent + this.#span;
  }

  pong(sent: number, at: number): void {
    this.extend(sent + this.#span, at);
  }

  extend(until: number, at: number): void {
    if (at < this.until) this.until = Math.max(this.until, until);
  }

  /** Whether accepting a resume would end the session earlier, and leave too little time for a pong. */
  isResumeLate(sent: number, at: number): boolean {
    return sent + this.#span < this.until && at - sent >= 0.9 * this.#span;
  }
}

export function pingInterval(ttl: number, shortestLease = Infinity, validFor = Infinity): number {
  const renewalIsLate = validFor < shortestLease / 2;
  return Math.max(20, Math.min((ttl || DEFAULT_TTL_MS) / 3, shortestLease / (renewalIsLate ? 10 : 3)));
}

/** How long a ping may go unanswered. When it is sent, two thirds of the TTL and at least a third of each lease remain. */
export function silenceLimit(ttl: number, shortestLease: number): number {
  return Math.min((ttl || Infinity) / 4, (shortestLease < Infinity ? shortestLease : DEFAULT_LEASE_MS) / 6);
}
