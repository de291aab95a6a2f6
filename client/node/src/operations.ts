// SPDX-License-Identifier: Apache-2.0
// The lock commands on a session.
import type {Attempts} from './attempts';
import type {Call} from './call';
import {Claim, type LockSession} from './claim';
import {backoffMs, now, setTimeout} from './clock';
import {HoldfastError, LockBusyError, ResourceExhaustedError, UnavailableError} from './errors';
import {type Claimant, Hold} from './hold';
import {fromFailure, lostError} from './status';
import {type Busy, busyReason, type Command, type Grant, type Holder, keysOf, type Reply, termsOf, toMs} from './wire';

export const RESPONSE_TIMEOUT_MS = 10_000;
/** A busy daemon of 0.1.0 can take a new command id for one that it has forgotten. This many other ids are then tried. */
export const MAX_NEW_IDS = 4;
const MAX_RELEASE_ATTEMPTS = 600;
const MISSED_STORE = ['STORE_UNREACHABLE', 'STORE_REFUSED'];

/** `delayedBy`: why it was still undelivered when its caller stopped waiting. */
export type Release = Promise<{delayedBy?: Error}>;

function ignore(): void {}

export function isGone(error: unknown): boolean {
  return error instanceof HoldfastError && (error.reason === 'NOT_OWNER' || error.reason === 'LEASE_EXPIRED');
}

export function isForgotten(error: unknown): boolean {
  return error instanceof HoldfastError && error.reason === 'COMMAND_FORGOTTEN';
}

/** Whether an acquire failed because its owner already holds one of the keys, perhaps by a hold that is lost but not over yet. */
export function ownerHoldsKey(error: unknown): boolean {
  return error instanceof HoldfastError && ['REENTRY_REFUSED', 'UPGRADE_REFUSED', 'MODE_MISMATCH', 'LEASE_EXPIRED'].includes(error.reason);
}

interface AcquireOptions {
  signal?: AbortSignal;
  offlineDeadline: number;
  attempts: Attempts;
  /** The owner is that of an enclosing lock, and gives no right to re-enter. */
  borrowed?: boolean;
}

export function acquire(session: LockSession, command: Command, {signal, offlineDeadline, attempts, borrowed}: AcquireOptions): Promise<Claim> {
  return new Promise((resolve, reject) => {
    const terms = termsOf(command) ?? {};
    const {owner, wait} = terms;
    const repeatedId = attempts.takeCommandId(session, owner);
    terms.commandId = repeatedId ?? session.newCommandId();
    if (command.acquire) command.acquire.newOwner = !owner && !repeatedId;
    const owned = owner ? keysOf(command).flatMap(({key}) => session.holds.find(owner, key) ?? []) : [];
    for (const hold of owned) dropIfExpired(session, hold);
    const cancel = (): void => session.abandon(call, signal?.reason);
    let newIds = 0;
    const onReply = (reply: Reply): void => {
      if (reply.error && isForgotten(fromFailure(reply.error)) && !call.repeated && !call.abandoned && newIds++ < MAX_NEW_IDS) {
        terms.commandId = session.newCommandId();
        call = submit();
        return;
      }
      signal?.removeEventListener('abort', cancel);
      const grants = reply.acquire?.grant ? [reply.acquire.grant] : (reply.acquireAll?.grants ?? []);
      if (!grants.length) return call.abandoned ? undefined : reject(refusal(reply));
      const claim = new Claim(session, grants.map((grant) => record(session, call, grant)));
      const intrudes = borrowed && grants.some(({holdCount}) => holdCount > 1);
      if (call.abandoned || intrudes) giveUp(session, claim);
      if (intrudes) reject(new HoldfastError('the borrowed owner already holds the key', 'REENTRY_REFUSED'));
      else resolve(claim);
    };
    const refusal = ({error: failure, acquire, acquireAll}: Reply): HoldfastError => {
      const busy = acquire ?? acquireAll;
      const error = failure ? fromFailure(failure) : busyError(acquireAll?.busyKey ?? command.acquire?.key, busy);
      if (isGone(error) && (call.repeated || repeatedId)) return new UnavailableError('the grant expired during a reconnect');
      // An earlier copy may have been granted, even if this one was refused outright.
      if (error instanceof UnavailableError && (call.repeated || repeatedId || error.reason !== 'DRAINING')) attempts.add(call, session);
      if (!busy || error.reason === 'DEADLOCK' || !attempts.mayExplain(session, terms, busy)) return error;
      return new UnavailableError('an outage interrupted an earlier attempt, whose grant may still hold the key');
    };
    const onFailure = (error: unknown, failed: Call): void => {
      signal?.removeEventListener('abort', cancel);
      attempts.add(failed);
      reject(error);
    };
    signal?.addEventListener('abort', cancel);
    const waits = toMs(wait) > 0 && !owned.some((hold) => hold.claims.size > 0);
    const submit = (): Call => session.submit(command, toMs(wait) + RESPONSE_TIMEOUT_MS, onReply, onFailure, {waits, offlineDeadline});
    let call = submit();
  });
}

/** The daemon may still have an expired hold, and would let its owner's next acquire re-enter it. */
function dropIfExpired(session: LockSession, hold: Hold): void {
  const at = now();
  hold.expire(at);
  if (session.holds.isOver(hold, at) && !hold.working) for (const claim of hold.claims) giveUp(session, claim, [hold]);
}

/** Forgets expired holds and their plain handles, whether or not the application ever releases them. */
export function dropExpired(session: LockSession, at: number): void {
  for (const hold of session.holds) {
    hold.expire(at);
    if (at < hold.keepUntil || !session.holds.isOver(hold, at) || hold.working) continue;
    session.holds.delete(hold);
    for (const claim of hold.claims) {
      for (const each of claim.holds) each.expire(at);
      // Only what the daemon may still be renewing needs a release.
      giveUp(session, claim, claim.holds.filter((each) => !each.loss || each.overdue));
    }
  }
}

/** Shares the holds that the command's owner has in the session, if it asks for nothing more. */
export function reenter(session: LockSession, command: Command): Claim | undefined {
  const terms = termsOf(command);
  if (!terms?.owner) return undefined;
  const at = now();
  session.expire(at);
  const holds: Hold[] = [];
  for (const wanted of keysOf(command)) {
    const hold = session.holds.find(terms.owner, wanted.key);
    hold?.expire(at);
    if (!hold?.claims.size || hold.loss || !hold.covers(wanted, terms) || holds.includes(hold)) return undefined;
    holds.push(hold);
  }
  return new Claim(session, holds);
}

function record(session: LockSession, {command, sent}: Call, grant: Grant): Hold {
  const at = now();
  const {feed, lease, note, minHold, maxHold} = termsOf(command) ?? {};
  const terms = {limit: keysOf(command)[0].limit, feed, lease: lease ?? session.opened?.lease ?? undefined, note};
  const known = session.holds.get(grant.holdId);
  const hold = known?.claims.size ? known : new Hold(grant, terms, sent, at);
  if (hold === known) hold.reenter(grant, terms, sent, at);
  else if (known) hold.releasing = known.releasing;
  if (minHold) hold.minHoldUntil = Math.max(hold.minHoldUntil, at + toMs(minHold));
  const defaultMs = maxHold || grant.holdCount > 1 ? 0 : toMs(session.opened?.defaultMaxHold);
  if (defaultMs) {
    hold.warnAt = hold.validity.hardUntil - defaultMs / 5;
    if (toMs(lease) > defaultMs) session.advice.longLease(grant.key, toMs(lease), defaultMs);
  }
  session.track(hold);
  return hold;
}

export function busyError(key: string | undefined, response: Busy | null): LockBusyError {
  const reason = busyReason(response?.reason);
  return new LockBusyError(`lock ${JSON.stringify(key)} is busy (${reason})${heldBy(response?.holders[0])}`, reason);
}

function heldBy(holder: Holder | undefined): string {
  if (!holder?.client) return '';
  const {name, host, pid, principal, daemonId} = holder.client;
  const process = pid ? `, pid ${String(pid)}` : '';
  return `, held by client ${JSON.stringify(name)} on ${host}${process}, identity ${principal}, daemon ${daemonId}`;
}

/** Takes the claim off the holds, and releases the grants that no other claim needs. Returns what to wait for. */
export function release(session: LockSession, claim: Claimant, holds = claim.holds): Release[] {
  const releases: Release[] = [];
  for (const hold of holds) {
    if (!hold.claims.delete(claim)) continue;
    hold.used ||= claim.delivered;
    if (!hold.loss) {
      while (hold.grants > hold.claims.size) releases.push(sendRelease(session, hold));
    } else if (!hold.claims.size) {
      // A hold that expired only on this side is still being renewed, so it needs its releases too.
      while (hold.grants) sendRelease(session, hold).catch(ignore);
      session.submit({lostAck: {holdId: hold.grant.holdId}}, RESPONSE_TIMEOUT_MS, ignore, ignore);
    }
  }
  return releases;
}

/** A release that the application did not ask for, and that nobody waits for. */
export function giveUp(session: LockSession, claim: Claimant, holds = claim.holds): void {
  for (const pending of release(session, claim, holds)) pending.catch(ignore);
}

/** An outage never fails it: the work is done, and the daemon, a resume or the lease frees the key. */
function sendRelease(session: LockSession, hold: Hold): Release {
  const isLast = --hold.grants === 0;
  hold.releasing.count++;
  const {opened} = session;
  const {namespace, key, owner, holdId} = hold.grant;
  const undo = !hold.used;
  let commandId = session.newCommandId();
  return new Promise((resolve, reject) => {
    let retries = 0;
    let newIds = 0;
    const onReply = (reply: Reply, call: Call): void => {
      const error = reply.error && fromFailure(reply.error);
      // Retries continue after the caller's timeout, because the daemon renews a hold until it is released.
      if (error instanceof ResourceExhaustedError && retries < MAX_RELEASE_ATTEMPTS) {
        if (now() >= deadline) resolve({delayedBy: error});
        setTimeout(send, backoffMs(retries++));
        return;
      }
      if (isLast && error && MISSED_STORE.includes(error.reason)) {
        session.retain(call); // This daemon goes on trying, but the session may reach a better one first.
        return resolve({});
      }
      if (isForgotten(error) && !call.repeated && !retries && newIds++ < MAX_NEW_IDS) {
        commandId = session.newCommandId();
        send();
        return;
      }
      hold.releasing.count--;
      if (isLast) session.holds.delete(hold);
      if (!error || error instanceof UnavailableError || isForgotten(error)) resolve({});
      else if (!isGone(error)) reject(error);
      else if (call.repeated || retries || newIds || session.opened !== opened) resolve({});
      else reject(lostError(key, 'STORE_LOST_IT', error.message));
    };
    const send = (): Call => {
      const release = {namespace, key, owner, holdId, commandId, undo, nested: hold.grants > 0};
      return session.submit({requestId: 0, release}, RESPONSE_TIMEOUT_MS, onReply, (error) => resolve(session.error ? {} : {delayedBy: error as Error}));
    };
    const {deadline} = send();
  });
}

export async function feed(session: LockSession, hold: Hold): Promise<void> {
  const {opened} = session;
  const reply = await new Promise<Reply | undefined>((resolve, reject) => {
    const onFailure = (error: unknown): void => {
      hold.expire(now());
      if (!hold.loss && session.interruptedSince(opened)) resolve(undefined);
      else reject(hold.loss ?? error);
    };
    session.submit({feed: {holdId: hold.grant.holdId}}, RESPONSE_TIMEOUT_MS, resolve, onFailure);
  });
  if (!reply?.error) return;
  const error = fromFailure(reply.error);
  if (isGone(error)) hold.lose('LEASE_EXPIRED', error.message);
  throw hold.loss ?? error;
}
