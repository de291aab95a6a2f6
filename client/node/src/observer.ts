// SPDX-License-Identifier: Apache-2.0
import type {ServiceError} from '@grpc/grpc-js';
import {isFromDaemon} from './channel';
import {backoffMs, now, pause, setRunningTimeout} from './clock';
import type {Connection, Connector} from './connector';
import {HoldfastError, UnavailableError} from './errors';
import {probe} from './probe';
import {fromStatus} from './status';
import {eventKind, INSPECT, type InspectResponse, toNumber, WATCH, type WatchResponse} from './wire';

const MAX_ENDED = 100;

export interface Leader {
  /** The value that the leader campaigned with. */
  value: string;
  /** The fencing token of its term. */
  token: number;
}

/** Follows one election's leader across connections. */
export class Observer {
  /** The ids of the latest holds that were seen to end. A leader that has shared its owner has several. */
  #ended: string[] = [];
  /** The candidate of the next watch. */
  #turn = 0;

  constructor(
    private readonly connector: Connector,
    private readonly namespace: string,
    private readonly key: string,
    private readonly signal: AbortSignal,
  ) {}

  async *leaders(): AsyncGenerator<Leader | undefined, void> {
    const {connector, signal} = this;
    const deadline = now() + connector.timeoutMs;
    let token: number | undefined = -1;
    let refusal: HoldfastError | undefined; // says more than another daemon's absence
    this.#turn = connector.turn;
    for (let attempt = 1; !signal.aborted; attempt++) {
      const connection = connector.dial(this.#turn++);
      try {
        for await (const leader of this.#watch(connection)) {
          attempt = 0;
          if (leader?.token !== token) yield leader;
          token = leader?.token;
        }
      } catch (cause) {
        if (signal.aborted) return;
        const error = cause instanceof HoldfastError ? cause : fromStatus(cause as ServiceError, connection.address);
        const retried: boolean = connector.isTransient(error);
        if (!retried) throw error;
        if (isFromDaemon(error)) refusal = error;
        if (!connector.reached && now() >= deadline && attempt >= connector.addresses.length) throw connector.explain(refusal ?? error);
      } finally {
        connection.close();
      }
      await pause(backoffMs(attempt), signal);
    }
  }

  async *#watch(connection: Connection): AsyncGenerator<Leader | undefined, void> {
    const {connector, namespace, key, signal} = this;
    const call = connection.rpc.makeServerStreamRequest(...WATCH, {namespace, prefix: key, exact: true}, connector.metadata());
    call.on('error', () => undefined); // The final cancel has no reader.
    let cancelled = false;
    const cancel = (): void => {
      cancelled = true;
      call.cancel();
      connection.close(); // Also ends an `Inspect` that waits for the store.
    };
    const opened = setRunningTimeout(cancel, connector.timeoutMs);
    signal.addEventListener('abort', cancel);
    // A watch has no heartbeat.
    call.on('status', probe(connector, connection, (successor) => {
      this.#turn = successor;
      cancel();
    }));
    try {
      for await (const {events} of call as AsyncIterable<WatchResponse>) {
        opened();
        connector.reached = true;
        let changed = events.length === 0;
        for (const event of events) {
          const kind = eventKind(event.kind);
          // A lost hold stays in the store until its holder has stopped, and no event follows that.
          if (event.key === key && (kind === 'LOST' || kind === 'RELEASED')) this.#ended = [event.holdId, ...this.#ended].slice(0, MAX_ENDED);
          changed ||= kind === 'GAP' || (event.key === key && kind !== 'WAITING');
        }
        if (cancelled) throw new UnavailableError(`${connection.address} does not respond`);
        if (changed) yield await this.#inspect(connection);
      }
    } finally {
      opened();
      signal.removeEventListener('abort', cancel);
      cancel();
    }
  }

  async #inspect(connection: Connection): Promise<Leader | undefined> {
    const {connector, namespace, key} = this;
    const response = await new Promise<InspectResponse | undefined>((resolve, reject) => {
      const options = {deadline: Date.now() + connector.timeoutMs};
      connection.rpc.makeUnaryRequest(...INSPECT, {namespace, key}, connector.metadata(), options, (error, value) =>
        error ? reject(error) : resolve(value));
    });
    const holder = response?.state?.holders.find(({holdId}) => !this.#ended.includes(holdId));
    return holder && {value: holder.note, token: toNumber(holder.fencingToken)};
  }
}
