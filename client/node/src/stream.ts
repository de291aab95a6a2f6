// SPDX-License-Identifier: Apache-2.0
import type {StatusObject} from '@grpc/grpc-js';
import {clearTimeout, setTimeout} from './clock';
import type {Connection, Connector} from './connector';
import type {HoldfastError} from './errors';
import type {DuplexCall} from './rpc';
import {fromStatus} from './status';
import {SESSION, type SessionResponse} from './wire';

const CLOSE_TIMEOUT_MS = 1000;

/** One `Session` call. Its callbacks are not called after `abort` or `close`. */
export class Stream {
  readonly connection: Connection;
  readonly #connector: Connector;
  readonly #call: DuplexCall;
  readonly #ended: Promise<void>;
  #active = true;

  constructor(connector: Connector, onMessage: (message: SessionResponse) => void, onEnd: (error: HoldfastError) => void) {
    this.#connector = connector;
    this.connection = connector.connect();
    this.#call = this.connection.rpc.makeBidiStreamRequest(...SESSION, connector.metadata());
    this.#call.on('data', (message: SessionResponse) => {
      if (this.#active) onMessage(message);
    });
    this.#call.on('error', () => undefined); // The status follows.
    this.#ended = new Promise((resolve) => {
      this.#call.on('status', (status: StatusObject) => {
        resolve();
        if (!this.#active) return;
        this.#active = false;
        connector.discard(this.connection);
        onEnd(fromStatus(status, this.connection.address));
      });
    });
  }

  write(message: object): void {
    this.#call.write(message);
  }

  /** Breaks the connection, which leaves a resumable session's locks held. */
  abort(): void {
    if (!this.#active) return;
    this.#active = false;
    // Node half-closes a stream before it resets it, and a half-close releases the locks.
    for (const socket of this.connection.sockets) socket.destroy();
    this.#call.cancel();
    this.#connector.discard(this.connection);
  }

  /** Half-closes the stream, which releases the session's locks. */
  async close(): Promise<void> {
    this.#active = false;
    this.#call.end();
    const timer = setTimeout(() => this.#call.cancel(), CLOSE_TIMEOUT_MS);
    await this.#ended;
    clearTimeout(timer);
  }
}
