// SPDX-License-Identifier: Apache-2.0
import {clearTimeout, setRunningTimeout, setTimeout} from './clock';
import type {Connection, Connector} from './connector';
import {WHO_AM_I} from './wire';

const INTERVAL_MS = 2000;
const TIMEOUT_MS = 3000;

/** Tells a busy key or a slow store from a silent daemon. Returns a function that ends it. */
export function probe(connector: Connector, connection: Connection, onSilence: () => void): () => void {
  let stopped = false;
  let cancel: () => void;
  const schedule = (): void => {
    const timer = setTimeout(() => {
      try {
        send();
      } catch {
        schedule(); // The token file may be in rotation.
      }
    }, INTERVAL_MS);
    cancel = (): void => clearTimeout(timer);
  };
  const send = (): void => {
    if (!connection.hasConnected()) return schedule(); // The connect timeout applies.
    const call = connection.rpc.makeUnaryRequest(...WHO_AM_I, {}, connector.metadata(), {}, (status) => {
      stopTimer();
      if (!status) connector.reached = true;
      if (!stopped) schedule();
    });
    const stopTimer = setRunningTimeout(onSilence, TIMEOUT_MS);
    cancel = (): void => call.cancel();
  };
  schedule();
  return () => {
    stopped = true;
    cancel();
  };
}
