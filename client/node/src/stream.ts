// SPDX-License-Identifier: Apache-2.0
import {status as codes, type StatusObject} from '@grpc/grpc-js';
import {clearTimeout, setTimeout} from './clock';
import type {Connection, Connector} from './connector';
import type {HoldfastError} from './errors';
import type {DuplexCall} from './rpc';
import {fromStatus, isCut} from './status';
import {SESSION, type SessionResponse} from './wire';

export const CLOSE_TIMEOUT_MS = 1000;

/** The connections that this library broke, which also ends the other streams on them. */
const aborted = new WeakSet<Connection>();

interface Listener {
  /** Returns the first message. It is called once the daemon is connected, so that the message is up to date. */
  open(address: string): object;
  onMessage(message: SessionResponse): void;
  /** The connection takes no new calls. If it is broken, `onEnd` follows. */
  onGoAway(stream: Stream): void;
  /** `cut`: the other side broke the transport. */
  onEnd(error: HoldfastError, cut: boolean): void;
}

/** One `Session` call. Its listener is not called after `abort` or `close`. */
export class Stream {
  readonly connection: Connection;
  goingAway = false;
  readonly #connector: Connector;
  readonly #call: DuplexCall;
  readonly #ended: Promise<StatusObject>;
  #active = true;
  #begun = false;

  constructor(connector: Connector, listener: Listener) {
    this.#connector = connector;
    const connection = (this.connection = connector.connect());
    this.#call = connection.rpc.makeBidiStreamRequest(...SESSION, connector.metadata());
    this.#call.on('data', (message: SessionResponse) => {
      if (this.#active) listener.onMessage(message);
    });
    this.#call.on('error', () => undefined); // The status follows.
    const follow = (ready: boolean): void => {
      if (!this.#active) return;
      if (ready && !this.#begun) {
        this.#begun = true;
        this.write(listener.open(connection.address));
      } else if (!ready && this.#begun) {
        this.goingAway = true;
        connector.discard(connection);
        listener.onGoAway(this);
      }
    };
    const unwatch = connection.watch(follow);
    this.#ended = new Promise((resolve) => {
      this.#call.on('status', (status: StatusObject) => {
        unwatch();
        resolve(status);
        if (!this.#active) return;
        this.#active = false;
        connector.discard(connection);
        listener.onEnd(fromStatus(status, connection.address), isCut(status) && !aborted.has(connection));
      });
    });
    follow(connection.isReady());
  }

  write(message: object): void {
    this.#call.write(message);
  }

  /** Breaks the connection, which leaves a resumable session's locks held. */
  abort(): void {
    if (!this.#active) return;
    this.#active = false;
    aborted.add(this.connection);
    // Node half-closes a stream before it resets it, which releases the locks of a session without the resume feature.
    for (const socket of this.connection.sockets) socket.destroy();
    this.#call.cancel();
    this.#connector.discard(this.connection);
  }

  /** Ends the session, which releases its locks. Resolves to an error if the stream broke before the daemon confirmed that. */
  async close(): Promise<HoldfastError | undefined> {
    this.#active = false;
    let cancelled = false;
    const cancel = (): void => {
      cancelled = true;
      this.#call.cancel();
    };
    if (this.#begun) {
      this.write({close: true});
      this.#call.end();
    } else {
      cancel();
    }
    const timer = setTimeout(cancel, CLOSE_TIMEOUT_MS);
    const status = await this.#ended;
    clearTimeout(timer);
    if (status.code === codes.OK) return undefined;
    this.#connector.discard(this.connection);
    return cancelled ? undefined : fromStatus(status, this.connection.address);
  }
}
