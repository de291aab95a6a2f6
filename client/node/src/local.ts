// SPDX-License-Identifier: Apache-2.0
import {now} from './clock';
import type {Connection, Connector} from './connector';
import {HEALTH_CHECK, HEALTH_REQUEST, servingStatus} from './wire';

const INTERVAL_MS = 5000;
const TIMEOUT_MS = 1000;

/** Checks on the local daemon for a session that is at another one. */
export class LocalDaemon {
  #due = now() + INTERVAL_MS;

  /** `onServing` runs when the next session would begin at the local daemon. */
  constructor(private readonly connector: Connector, private readonly onServing: () => void) {}

  /** `current`: the connection of the session's open stream. Returns when the next call is due. */
  tick(current: Connection | undefined, at: number): number {
    const {connector} = this;
    if (!current || !connector.hasLocal || current.address === connector.addresses[0]) {
      this.#due = at + INTERVAL_MS;
      return Infinity;
    }
    if (at < this.#due) return this.#due;
    try {
      this.#check(current.turn - (current.turn % connector.addresses.length) + connector.addresses.length);
    } catch {
      // A credential file may be in the middle of a rotation.
    }
    return (this.#due = at + INTERVAL_MS);
  }

  #check(turn: number): void {
    const metadata = this.connector.metadata();
    const connection = this.connector.dial(turn);
    connection.rpc.makeUnaryRequest(...HEALTH_CHECK, HEALTH_REQUEST, metadata, {deadline: Date.now() + TIMEOUT_MS}, (_, response) => {
      connection.close();
      if (servingStatus(response?.status) !== 'SERVING') return;
      this.connector.prefer(turn);
      this.onServing();
    });
  }
}
