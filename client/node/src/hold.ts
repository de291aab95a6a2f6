// SPDX-License-Identifier: Apache-2.0
import type {LockLostError} from './errors';
import {lostError} from './status';
import {Table} from './table';
import {HoldValidity} from './validity';
import {type Duration, type Grant, type KeyAndMode, MODES, type Terms, toDuration, toMs} from './wire';

/** What a resume must repeat from the request. */
interface HoldTerms {
  limit?: number;
  feed?: Duration;
  lease?: Duration;
  note?: string;
}

/** What a hold knows of a handle that shares it. */
export interface Claimant {
  readonly holds: readonly Hold[];
  readonly delivered: boolean;
  readonly scoped: boolean;
  lose(loss: LockLostError): void;
}

/** One key of one owner in one session. Reentrant locks share it. */
export class Hold {
  readonly validity: HoldValidity;
  readonly firstLeaseMs: number;
  readonly claims = new Set<Claimant>();
  /** Grants for which no release has been sent. Local re-entry makes more claims than that. */
  grants = 1;
  /** Releases that may be sent again. A hold that replaces this one under the same id shares the count. */
  releasing = {count: 0};
  minHoldUntil = 0;
  /** When to warn that the default max hold is near. */
  warnAt = Infinity;
  /** Whether a released claim had reached the application, so that the minimum hold applies. */
  used = false;
  loss?: LockLostError;
  /** It expired on this clock alone, so the daemon may still be renewing it. */
  overdue = false;

  constructor(readonly grant: Grant, readonly terms: HoldTerms, sent: number, private readonly grantedAt: number) {
    this.validity = new HoldValidity(grant, sent, grantedAt);
    this.firstLeaseMs = toMs(grant.lease);
  }

  /** Whether a `withLock` callback runs under it. */
  get working(): boolean {
    for (const claim of this.claims) if (claim.scoped) return true;
    return false;
  }

  /** When the daemon no longer has it. An overdue hold gets the time that an unrenewed lease would have. */
  get keepUntil(): number {
    return this.validity.until + (this.overdue ? toMs(this.terms.lease) : 2 * toMs(this.grant.safetyMargin));
  }

  /** Whether a re-entry asks for nothing more, and so needs no daemon. */
  covers({mode, limit}: KeyAndMode, {lease, feed}: Terms): boolean {
    const held = this.grant.mode;
    const compatible = (held === mode && this.terms.limit === limit) || (held === MODES.exclusive && mode === MODES.shared);
    return compatible && toMs(lease) <= toMs(this.terms.lease) && (!toMs(feed) || toMs(this.terms.feed) > 0);
  }

  reenter(grant: Grant, {lease, feed}: HoldTerms, sent: number, at: number): void {
    this.grants++;
    this.validity.reenter(grant, sent, at);
    if (toMs(lease) > toMs(this.terms.lease)) this.terms.lease = lease;
    if (!toMs(this.terms.feed)) this.terms.feed = feed;
  }

  /** Its entry in a resume. */
  describe(at: number): object {
    const {grant, terms, validity} = this;
    const valid = this.grants && !this.loss && at < validity.until ? {
      fencingToken: grant.fencingToken,
      note: terms.note,
      heldFor: toDuration(at - this.grantedAt),
      maxHoldRemaining: validity.hardUntil < Infinity ? toDuration(validity.hardUntil - at) : undefined,
      minHoldRemaining: this.minHoldUntil > at ? toDuration(this.minHoldUntil - at) : undefined,
    } : undefined;
    return {...grant, ...terms, count: this.grants + this.releasing.count, valid};
  }

  expire(at: number): void {
    if (this.loss || at < this.validity.until) return;
    this.lose(this.validity.expiryReason);
    this.overdue = this.validity.expiryReason === 'LEASE_EXPIRED';
  }

  lose(reason: string, detail?: string): void {
    this.overdue = false;
    const loss = (this.loss ??= lostError(this.grant.key, reason, detail));
    for (const claim of this.claims) claim.lose(loss);
  }
}

/** An index key for one owner's use of one key. */
export function ownership(owner: string, key: string): string {
  return `${owner.length}:${owner}${key}`;
}

/** A session's holds. */
export class Holds implements Iterable<Hold> {
  /** The daemon renews them while this process lives, also after they have expired on its clock. */
  outlastStalls = false;
  readonly #byId = new Table<string, Hold>();
  readonly #byOwner = new Table<string, Hold>();

  get size(): number {
    return this.#byId.size;
  }

  [Symbol.iterator](): Iterator<Hold> {
    return this.#byId.values();
  }

  get(holdId: string): Hold | undefined {
    return this.#byId.get(holdId);
  }

  find(owner: string, key: string): Hold | undefined {
    return this.#byOwner.get(ownership(owner, key));
  }

  /** Whether its key need no longer be kept for work that may still run. */
  isOver({validity}: Hold, at: number): boolean {
    return at >= (this.outlastStalls ? validity.hardUntil : validity.until);
  }

  /** What a resume lists. That includes lost holds, under which work may still run. */
  unexpired(at: number): Hold[] {
    return [...this].filter((hold) => !this.isOver(hold, at));
  }

  /** Of those that are not lost, the one whose validity ends first. */
  get firstToEnd(): Hold | undefined {
    let first: Hold | undefined;
    for (const hold of this) if (!hold.loss && (!first || hold.validity.until < first.validity.until)) first = hold;
    return first;
  }

  /** Whether the application has a handle of any. */
  get inUse(): boolean {
    return [...this].some(({claims}) => claims.size > 0);
  }

  /** The session has lost its stream. Its resume omits the expired ones, so no daemon goes on renewing them. */
  dropOverdue(at: number): void {
    for (const hold of this) {
      hold.expire(at);
      hold.overdue &&= !this.isOver(hold, at);
    }
  }

  /** When the last lease ends, of those that are still held. */
  lastLeaseEnd(at: number): number {
    return [...this].reduce((end, {loss, validity}) => (loss || at >= validity.until ? end : Math.max(end, validity.leaseUntil)), 0);
  }

  add(hold: Hold): void {
    this.#byId.set(hold.grant.holdId, hold);
    this.#byOwner.set(ownership(hold.grant.owner, hold.grant.key), hold);
  }

  delete(hold: Hold): void {
    const {holdId, owner, key} = hold.grant;
    if (this.get(holdId) === hold) this.#byId.delete(holdId);
    if (this.find(owner, key) === hold) this.#byOwner.delete(ownership(owner, key));
  }
}
