// SPDX-License-Identifier: Apache-2.0
import type {Connector} from './connector';
import type {HoldfastError} from './errors';
import {Selector, type Situation} from './selector';
import {type Ending, Stream, type StreamListener} from './stream';
import {healthStatus, type SessionResponse} from './wire';

/** What a link needs from its session. The events are those of the current stream. */
export interface LinkListener {
  /** A clock that stops while the event loop is blocked. */
  time(): number;
  assess(): Situation;
  /** The first message of the current stream. */
  open(address: string): object;
  /** The content of a probe. */
  probe(): object;
  onMessage(message: SessionResponse): void;
  onDrained(): void;
  onGoAway(stream: Stream): void;
  onEnd(error: HoldfastError, ending: Ending): void;
  /** Returns whether the session leaves its stream for this one. */
  onSuccessor(stream: Stream): boolean;
  /** `tick` may be due. */
  wake(): void;
}

/** Runs the streams and probes that a session's selector asks for. */
export class Link {
  readonly selector: Selector<Stream>;
  readonly #session: LinkListener;

  /** Starts the first stream. Throws if the credentials cannot be read. */
  constructor(connector: Connector, session: LinkListener) {
    this.#session = session;
    const listener: StreamListener = {
      onConnected: (stream) => this.#greet(stream),
      onMessage: (stream, message) => (stream === this.selector.current ? session.onMessage(message) : this.#onProbeResponse(stream, message)),
      onDrained: (stream) => {
        if (stream === this.selector.current) session.onDrained();
      },
      onGoAway: (stream) => {
        if (stream === this.selector.current) session.onGoAway(stream);
      },
      onEnd: (stream, error, ending) => {
        if (stream === this.selector.current) return session.onEnd(error, ending);
        if (this.selector.onProbeEnded(stream, error.reason === 'INVALID_FIELD', session.assess())) this.#switchTo(stream);
        session.wake();
      },
    };
    const connect = (turn: number): Stream | undefined => {
      try {
        return new Stream(connector, connector.metadata(), connector.dial(turn), listener);
      } catch {
        return undefined; // A credential file may be in the middle of a rotation.
      }
    };
    const first = new Stream(connector, connector.metadata(), connector.connect(), listener);
    this.selector = new Selector({connect, drop: (stream) => stream.abort()}, Math.random, first, first.connection.turn, session.time());
  }

  tick(): void {
    const successor = this.selector.tick(this.#session.assess(), this.#session.time());
    if (successor) this.#switchTo(successor);
  }

  /** Lets the process exit although streams are open. */
  unref(): void {
    for (const stream of [this.selector.current, ...this.selector.probes]) stream?.connection.unref?.();
  }

  #greet(stream: Stream): void {
    if (stream === this.selector.current) return stream.write(this.#session.open(stream.connection.address));
    // A relay with an older schema could drop a message that looks empty to it.
    stream.write({probe: this.#session.probe(), commands: [{requestId: 0, ping: {}}]});
  }

  #onProbeResponse(stream: Stream, {events}: SessionResponse): void {
    const session = this.#session;
    const replaces = events.some(({health}) =>
      health && this.selector.onProbeResponse(stream, healthStatus(health.status), health.daemonId, session.assess(), session.time()));
    if (replaces) this.#switchTo(stream);
    session.wake();
  }

  #switchTo(stream: Stream): void {
    if (!this.#session.onSuccessor(stream)) return this.selector.endSearch();
    this.selector.switchTo(stream, this.#session.time());
    if (stream === this.selector.current) this.#greet(stream);
  }
}
