// SPDX-License-Identifier: Apache-2.0
// The failure detector of calls without a session.
import {pause, setRunningTimeout} from './clock';
import type {Connection, Connector} from './connector';
import {HEALTH_CHECK, HEALTH_REQUEST, type Method, servingStatus, WHO_AM_I} from './wire';

const INTERVAL_MS = 2000;
const TIMEOUT_MS = 3000;

/**
 * Tells a busy key from a daemon that is silent, or that does not serve while another does. It then calls `onLeave`
 * with the turn to go to, and ends. Returns a function that ends it earlier.
 */
export function probe(connector: Connector, connection: Connection, onLeave: (turn: number) => void): () => void {
  const controller = new AbortController();
  const {signal} = controller;

  /** Resolves to `undefined` for an error, which is a response too. */
  const ask = <Response>({rpc}: Connection, method: Method<Response>, request: object): Promise<Response | 'silent' | undefined> =>
    new Promise((resolve) => {
      signal.throwIfAborted();
      const call = rpc.makeUnaryRequest(...method, request, connector.metadata(), {}, (status, response) => {
        stopTimer();
        signal.removeEventListener('abort', cancel);
        if (!status) connector.reached = true;
        resolve(response);
      });
      const cancel = (): void => {
        resolve('silent');
        call.cancel();
      };
      const stopTimer = setRunningTimeout(cancel, TIMEOUT_MS);
      signal.addEventListener('abort', cancel);
    });

  const health = async (asked: Connection): Promise<string | undefined> => {
    const response = await ask(asked, HEALTH_CHECK, HEALTH_REQUEST);
    return typeof response === 'object' ? servingStatus(response.status) : undefined;
  };

  /** If no daemon serves, as in a grace period, a waiter keeps its queue entry where it is. */
  const findSuccessor = async (): Promise<number | undefined> => {
    if (!connection.hasConnected()) return undefined; // The connect timeout applies.
    if ((await ask(connection, WHO_AM_I, {})) === 'silent') return connection.turn + 1;
    if (connector.round === 1 || (await health(connection)) !== 'NOT_SERVING') return undefined;
    for (let turn = connection.turn + 1; turn < connection.turn + connector.round && !signal.aborted; turn++) {
      const other = connector.dial(turn);
      if ((await health(other).finally(() => other.close())) === 'SERVING') return turn;
    }
    return undefined;
  };

  void (async (): Promise<void> => {
    while (!signal.aborted) {
      await pause(INTERVAL_MS, signal);
      const turn = await findSuccessor().catch(() => undefined); // A credential file may be in the middle of a rotation.
      if (turn !== undefined && !signal.aborted) return onLeave(turn);
    }
  })();
  return () => controller.abort(null); // The default reason would capture a stack for every call.
}
