// SPDX-License-Identifier: Apache-2.0
import {randomUUID} from 'node:crypto';
import type {SessionlessLock as SessionlessLockInterface} from './api';
import {checkNumber, checkOptions, RENEW_OPTIONS} from './arguments';
import {type Channel, Unary} from './channel';
import {now} from './clock';
import {HoldfastError, type LockLostError, UnavailableError} from './errors';
import {busyError, isForgotten, isGone, MAX_NEW_IDS} from './operations';
import type {RenewOptions} from './options';
import {serialize} from './serialized';
import {settledOrAborted, withAnySignal} from './signals';
import {lostError} from './status';
import * as wire from './wire';

/** The first attempts of a renewal get a third of the validity, so that a silent daemon leaves time for the next. */
const MIN_RENEW_TIMEOUT_MS = 250;
/** For a handle that does not know how long the lock lasts. */
const BLIND_RENEW_TIMEOUT_MS = 1000;

function releaseOf({namespace, key, owner, holdId}: wire.HoldName): Unary<unknown> {
  return new Unary(wire.RELEASE, {namespace, key, owner, holdId, commandId: randomUUID()});
}

/** A hold has one grant, so a release under a new id is harmless, and shows whether the hold is gone. */
async function send(channel: Channel, release: Unary<unknown>): Promise<unknown> {
  for (let newIds = 0; ; newIds++) {
    try {
      return await channel.call(release);
    } catch (error) {
      if (!isForgotten(error) || newIds === MAX_NEW_IDS) throw error;
      Object.assign(release.request, {commandId: randomUUID()});
    }
  }
}

/** Resolves to a lock that is held. After a failure, nothing stays held. `closed` aborts when the client closes. */
export async function acquireSessionless(
  channel: Channel, request: wire.KeyAndMode, waitMs: number, signal: AbortSignal, closed: AbortSignal,
): Promise<SessionlessLock> {
  const waitEnd = now() + waitMs;
  const retryEnd = Math.max(waitEnd, now() + channel.connector.timeoutMs);
  for (let newIds = 0; ;) {
    // Another daemon recognizes a repeated command only if it names the same owner.
    const unary = new Unary(wire.ACQUIRE, {...request, owner: randomUUID(), commandId: randomUUID()}, waitEnd);
    let response;
    try {
      response = await channel.call(unary, signal);
    } catch (error) {
      if (isGone(error) && unary.attempts > 1) continue; // An earlier attempt's grant has expired.
      if (isForgotten(error) && unary.attempts === 1 && newIds++ < MAX_NEW_IDS) continue;
      if (unary.unanswered) undo(channel, unary);
      throw error;
    }
    if (signal.aborted && response.grant) undo(channel, unary);
    signal.throwIfAborted();
    const {grant} = response;
    if (grant) {
      const lock = new SessionlessLock(channel, closed, wire.toNumber(grant.fencingToken), grant);
      lock.extend(grant, unary.sent);
      if (lock.held) return lock;
      // If the release fails, the lease frees the key.
      await settledOrAborted(channel.flush(send(channel, releaseOf(grant))).catch(() => undefined), signal);
      signal.throwIfAborted();
      if (now() >= retryEnd) throw new UnavailableError('the grant expired before it arrived');
      continue;
    }
    const busy = busyError(request.key, response);
    if (waitEnd - unary.sent <= wire.MAX_WAIT_MS || busy.reason === 'DEADLOCK') throw busy;
  }
}

/** Repeats an acquire whose grant may have left the daemon, and releases what it gets. Otherwise the lease frees the key. */
function undo(channel: Channel, unary: Unary<wire.AcquireResponse>): void {
  unary.waitEnd = 0;
  channel.flush(channel.call(unary).then(({grant}) => grant && send(channel, releaseOf(grant)))).catch(() => undefined);
}

/** See the interface in api.ts. */
export class SessionlessLock implements SessionlessLockInterface {
  readonly key: string;
  readonly token: number;
  readonly #channel: Channel;
  readonly #closed: AbortSignal;
  readonly #name: wire.HoldName;
  #leaseEnd = -Infinity;
  #maxHoldEnd = Infinity;
  #loss?: LockLostError;
  #releasing?: {unary: Unary<unknown>; wasHeld: boolean};
  #released = false;

  /** @internal */
  constructor(channel: Channel, closed: AbortSignal, token: number, {namespace, key, owner, holdId}: wire.HoldName) {
    this.#channel = channel;
    this.#closed = closed;
    this.#name = {namespace, key, owner, holdId};
    this.key = key;
    this.token = token;
  }

  get held(): boolean {
    return !this.#releasing && !this.#loss && now() < Math.min(this.#leaseEnd, this.#maxHoldEnd);
  }

  check(): void {
    this.#checkOpen();
    if (this.#leaseEnd === -Infinity) throw new HoldfastError(`lock ${JSON.stringify(this.key)} was restored, and is held only after renew()`);
    if (!this.held) throw lostError(this.key, now() >= this.#maxHoldEnd ? 'MAX_HOLD' : 'LEASE_EXPIRED', 'this handle was not renewed in time');
  }

  serialize(): string {
    return serialize(this.token, this.#name);
  }

  async renew(options: RenewOptions = {}): Promise<void> {
    checkOptions(options, RENEW_OPTIONS);
    const lease = options.leaseMs === undefined ? undefined : wire.toDuration(checkNumber('leaseMs', options.leaseMs));
    this.#checkOpen();
    const unary = new Unary(wire.RENEW, {...this.#name, lease});
    const leftMs = Math.min(this.#leaseEnd, this.#maxHoldEnd) - now();
    const timeoutMs = leftMs > 0 ? Math.max(leftMs / 3, MIN_RENEW_TIMEOUT_MS) : BLIND_RENEW_TIMEOUT_MS;
    try {
      const terms = await withAnySignal([options.signal, this.#closed], (signal) => this.#channel.call(unary, signal, timeoutMs));
      this.extend(terms, unary.sent);
    } catch (error) {
      this.#checkOpen(); // A concurrent release is no loss.
      throw isGone(error) ? this.#lose(error) : error;
    }
    this.check();
  }

  async release(): Promise<void> {
    if (this.#released) return;
    this.#closed.throwIfAborted();
    const {unary, wasHeld} = (this.#releasing ??= {unary: releaseOf(this.#name), wasHeld: this.held});
    try {
      await this.#channel.flush(send(this.#channel, unary));
    } catch (error) {
      if (!isGone(error)) throw error;
      if (!this.#released && !(wasHeld && unary.attempts > 1)) {
        this.#released = true;
        throw this.#lose(error);
      }
    }
    this.#released = true;
  }

  /** @internal */
  extend({lease, waited, maxHoldRemaining, safetyMargin}: wire.LeaseTerms, sent: number): void {
    const start = sent + wire.toMs(waited) - wire.toMs(safetyMargin);
    this.#leaseEnd = Math.max(this.#leaseEnd, start + wire.toMs(lease));
    if (maxHoldRemaining) this.#maxHoldEnd = Math.min(this.#maxHoldEnd, start + wire.toMs(maxHoldRemaining));
  }

  #checkOpen(): void {
    if (this.#loss) throw this.#loss;
    if (this.#releasing) throw new HoldfastError(`lock ${JSON.stringify(this.key)} was released`);
  }

  #lose(error: unknown): LockLostError {
    const detail = now() >= this.#maxHoldEnd ? 'its max hold has passed; see maxHoldMs' : (error as Error).message;
    return (this.#loss ??= lostError(this.key, 'LEASE_EXPIRED', detail));
  }
}
