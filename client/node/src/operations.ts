// SPDX-License-Identifier: Apache-2.0
// The lock commands on a session.
import type {Call} from './calls';
import {backoffMs, now} from './clock';
import {HoldfastError, LockBusyError, ResourceExhaustedError, UnavailableError} from './errors';
import {Hold} from './hold';
import type {Session} from './session';
import {fromFailure, lostError} from './status';
import {busyReason, type Command, type Grant, type Reply, toMs} from './wire';

const RESPONSE_TIMEOUT_MS = 10_000;
const MAX_RELEASE_ATTEMPTS = 600;
/** The part of the window that waiting acquires leave free, so that releases can always be sent. */
const RELEASE_RESERVE = 128;

function ignore(): void {}

function isGone(error: HoldfastError): boolean {
  return error.reason === 'NOT_OWNER' || error.reason === 'LEASE_EXPIRED';
}

export function acquire(session: Session, command: Command, signal?: AbortSignal): Promise<Hold[]> {
  return new Promise((resolve, reject) => {
    if (session.calls.size >= session.calls.window - RELEASE_RESERVE) {
      throw new ResourceExhaustedError(`the client already has ${session.calls.size} commands in flight`, 'LIMIT_REACHED');
    }
    const terms = command.acquire ?? command.acquireAll;
    if (terms && session.resumable) terms.commandId = session.newCommandId();
    const cancel = (): void => session.abandon(call, signal?.reason);
    const onReply = (reply: Reply): void => {
      signal?.removeEventListener('abort', cancel);
      const grants = reply.acquire?.grant ? [reply.acquire.grant] : (reply.acquireAll?.grants ?? []);
      const holds = grants.map((grant) => record(session, call, grant));
      if (call.abandoned) for (const hold of holds) release(session, hold).catch(ignore);
      else if (holds.length) resolve(holds);
      else reject(refusal(command, reply));
    };
    signal?.addEventListener('abort', cancel);
    const call = session.submit(command, toMs(terms?.wait) + RESPONSE_TIMEOUT_MS, onReply, (error) => {
      signal?.removeEventListener('abort', cancel);
      reject(error);
    });
  });
}

function record(session: Session, {command: {acquire, acquireAll}, sent}: Call, grant: Grant): Hold {
  const terms = acquire ?? acquireAll;
  const lease = terms?.lease ?? session.opened?.lease ?? undefined;
  let hold = session.holds.get(grant.holdId);
  if (hold?.users) hold.reenter(grant, lease, sent, now());
  else hold = new Hold(grant, {limit: (acquire ?? acquireAll?.keys[0])?.limit, feed: terms?.feed, lease}, sent, now());
  session.track(hold);
  return hold;
}

function refusal(command: Command, reply: Reply): HoldfastError {
  if (reply.error) return fromFailure(reply.error);
  const reason = busyReason((reply.acquire ?? reply.acquireAll)?.reason);
  return new LockBusyError(`lock ${JSON.stringify(reply.acquireAll?.busyKey ?? command.acquire?.key)} is busy (${reason})`, reason);
}

/** Releases one grant. For a lost hold it does not wait for the daemon. */
export function release(session: Session, hold: Hold): Promise<void> {
  hold.users--;
  if (!hold.loss) return sendRelease(session, hold);
  if (!hold.users) {
    // A hold that expired only on this side is still being renewed, so it needs its releases too.
    while (hold.grants) sendRelease(session, hold).catch(ignore);
    session.submit({lostAck: {holdId: hold.grant.holdId}}, RESPONSE_TIMEOUT_MS, ignore, ignore);
  }
  return Promise.resolve();
}

/** Retries continue after the caller's timeout, because the daemon renews a hold until it is released. */
function sendRelease(session: Session, hold: Hold): Promise<void> {
  const isLast = --hold.grants === 0;
  const {namespace, key, owner, holdId} = hold.grant;
  const release = {namespace, key, owner, holdId, commandId: session.newCommandId()};
  return new Promise((resolve, reject) => {
    let retries = 0;
    // The lock was valid until its release, and a session's end frees it.
    const onFailure = (error: unknown): void => (session.error ? resolve() : reject(error));
    const onReply = (reply: Reply, call: Call): void => {
      const error = reply.error && fromFailure(reply.error);
      const transient = error instanceof UnavailableError || error instanceof ResourceExhaustedError;
      if (transient && retries < MAX_RELEASE_ATTEMPTS) {
        if (now() >= deadline) reject(error);
        setTimeout(send, backoffMs(retries++));
        return;
      }
      if (isLast && session.holds.get(holdId) === hold) session.holds.delete(holdId);
      if (!error || error.reason === 'COMMAND_FORGOTTEN') resolve();
      else if (!isGone(error)) reject(error);
      else if (call.repeated || retries) resolve();
      else reject(lostError(key, 'UNSPECIFIED', error.message));
    };
    const send = (): Call =>
      session.submit({release: {...release, nested: hold.grants > 0}}, RESPONSE_TIMEOUT_MS, onReply, onFailure);
    const {deadline} = send();
  });
}

export async function feed(session: Session, hold: Hold): Promise<void> {
  const reply = await new Promise<Reply>((resolve, reject) => {
    session.submit({feed: {holdId: hold.grant.holdId}}, RESPONSE_TIMEOUT_MS, resolve, (error) => reject(hold.loss ?? error));
  });
  if (!reply.error) return;
  const error = fromFailure(reply.error);
  if (isGone(error)) hold.lose('LEASE_EXPIRED', error.message);
  throw hold.loss ?? error;
}
