// SPDX-License-Identifier: Apache-2.0
// What `inspect` returns.
import * as wire from './wire';

export type Mode = 'exclusive' | 'shared' | 'permit';

/** The program behind a hold or a wait, as it describes itself. Only `principal` is authenticated. */
export interface ClientInfo {
  name: string;
  host: string;
  /** 0 if unknown. */
  pid: number;
  principal: string;
}

/** A holder of a key. In an election it is the leader, and `note` is its value. */
export interface Holder {
  note: string;
  token: number;
  mode: Mode;
  /** Unset for a lock that another program took directly in the store. */
  heldForMs?: number;
  /** Unless it is renewed. Unset if such a lock has no expiry. */
  expiresInMs?: number;
  /** Unset if the daemon does not know it. */
  client?: ClientInfo;
}

/** A waiting acquire. In an election it is a candidate, and `note` is its value. */
export interface Waiter {
  note: string;
  mode: Mode;
  waitingForMs: number;
  client?: ClientInfo;
}

/** A key at one past moment. To act on a free key, use `tryAcquire`. */
export interface KeyState {
  key: string;
  /** It has a holder, or a minimum hold or release delay keeps it. */
  locked: boolean;
  /** At most 1,000. */
  holders: Holder[];
  holderCount: number;
  /** The next one first, at most 100. Those at other daemons can be half a second late. */
  waiters: Waiter[];
  waiterCount: number;
}

function describe({note, mode, client}: wire.Holder | wire.Waiter): Pick<Waiter, 'note' | 'mode' | 'client'> {
  return {
    note,
    mode: mode === wire.MODES.shared ? 'shared' : mode === wire.MODES.permit ? 'permit' : 'exclusive',
    client: client ? {name: client.name, host: client.host, pid: client.pid, principal: client.principal} : undefined,
  };
}

/** @internal */
export function keyState(key: string, {state}: wire.InspectResponse): KeyState {
  return {
    key,
    locked: !state?.free,
    holders: (state?.holders ?? []).map((holder) => ({
      ...describe(holder),
      token: wire.toNumber(holder.fencingToken),
      heldForMs: holder.heldFor ? wire.toMs(holder.heldFor) : undefined,
      expiresInMs: holder.expiresIn ? wire.toMs(holder.expiresIn) : undefined,
    })),
    holderCount: state?.holderCount ?? 0,
    waiters: (state?.waiters ?? []).map((waiter) => ({...describe(waiter), waitingForMs: wire.toMs(waiter.waitingFor)})),
    waiterCount: state?.queueLength ?? 0,
  };
}
