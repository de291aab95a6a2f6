// SPDX-License-Identifier: Apache-2.0
import {type Metadata, status as codes, type StatusObject} from '@grpc/grpc-js';
import {clearTimeout, nextTick, setTimeout} from './clock';
import type {Connection, Connector} from './connector';
import type {HoldfastError} from './errors';
import type {DuplexCall} from './rpc';
import {fromStatus, isCut} from './status';
import {SESSION, type SessionResponse} from './wire';

export const CLOSE_TIMEOUT_MS = 1000;

/** `closed`: the daemon ended the stream without an error. `cut`: the other side broke the transport. */
export type Ending = 'closed' | 'cut' | 'failed';

export interface StreamListener {
  /** The first message is written now, so that it is up to date. */
  onConnected(stream: Stream): void;
  onMessage(stream: Stream, message: SessionResponse): void;
  /** Every message has been sent. */
  onDrained(stream: Stream): void;
  /** The connection takes no new calls. If it is broken, `onEnd` follows. */
  onGoAway(stream: Stream): void;
  onEnd(stream: Stream, error: HoldfastError, ending: Ending): void;
}

/** One `Session` call, on a connection of its own. Its listener is not called after `abort` or `detach`. */
export class Stream {
  connected = false;
  goingAway = false;
  readonly #connector: Connector;
  #listener?: StreamListener;
  #call?: DuplexCall;
  #closeSent = false;
  /** The connection has been closed, or given back to the connector. */
  #done = false;
  #onDone?: () => void;

  constructor(connector: Connector, metadata: Metadata, readonly connection: Connection, listener: StreamListener) {
    this.#connector = connector;
    this.#listener = listener;
    // The call starts late, because one that waits for its connection keeps the process alive.
    const follow = (ready: boolean): void => {
      if (this.#done) return;
      this.#call ??= this.#follow(connection.rpc.makeBidiStreamRequest(...SESSION, metadata), unwatch);
      if (ready && !this.connected) {
        this.connected = true;
        this.#listener?.onConnected(this);
      } else if (!ready && this.connected) {
        this.goingAway = true;
        this.#listener?.onGoAway(this);
      }
    };
    const unwatch = connection.watch(follow);
    if (connection.isReady(true)) nextTick(follow, true);
  }

  /** Whether a message has yet to leave. gRPC sends only one or two in each iteration of the event loop. */
  get writing(): boolean {
    return Boolean(this.#call?.writableLength);
  }

  write(message: object): void {
    this.#call?.write(message, () => {
      if (!this.writing) this.#listener?.onDrained(this);
    });
  }

  /** Ends the session, which releases its locks. */
  close(): void {
    if (!this.connected || this.#closeSent) return;
    this.#closeSent = true;
    this.write({close: true});
    this.#call?.end();
  }

  /** Leaves the daemon a moment to confirm `close`, during which `abort` does nothing. Resolves when the stream is gone. */
  async detach(): Promise<void> {
    if (!this.#closeSent || this.#done) return this.abort();
    this.#listener = undefined;
    const timer = setTimeout(() => this.#break(), CLOSE_TIMEOUT_MS);
    await new Promise<void>((resolve) => (this.#onDone = resolve));
    clearTimeout(timer);
  }

  /** Breaks the connection, which leaves a resumable session's locks held. */
  abort(): void {
    if (this.#listener) this.#break();
  }

  #break(): void {
    if (this.#done) return;
    this.#finish();
    // First, because Node half-closes a stream before it resets it, which releases the locks of a session without the resume feature.
    this.connection.close();
    this.#call?.cancel();
  }

  #finish(): void {
    this.#done = true;
    this.#listener = undefined;
    this.#onDone?.();
  }

  #follow(call: DuplexCall, unwatch: () => void): DuplexCall {
    call.on('data', (message: SessionResponse) => this.#listener?.onMessage(this, message));
    call.on('error', () => undefined); // The status follows.
    return call.on('status', (status: StatusObject) => {
      unwatch();
      if (this.#done) return;
      const listener = this.#listener;
      const closed = status.code === codes.OK && this.#closeSent;
      this.#finish();
      if (closed) this.#connector.keep(this.connection);
      else this.connection.close();
      listener?.onEnd(this, fromStatus(status, this.connection.address), closed ? 'closed' : isCut(status) ? 'cut' : 'failed');
    });
  }
}
