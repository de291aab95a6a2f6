// SPDX-License-Identifier: Apache-2.0
// A connection whose calls run on the worker, out of reach of fake timers.
import {EventEmitter, on} from 'node:events';
import type {MessagePort} from 'node:worker_threads';
import {Metadata, type ServiceError, status} from '@grpc/grpc-js';
import type {Connection} from '../connector';
import type {DuplexCall} from '../rpc';
import type {Method} from '../wire';
import type {CallCommand, CallEvent, CallStatus} from './messages';
import {startJob} from './thread';

class RelayedCall extends EventEmitter implements DuplexCall {
  readonly #port: MessagePort;
  readonly #encode: Method<unknown>[1];

  constructor(address: string, [path, encode, decode]: Method<unknown>, metadata: Metadata, timeoutMs?: number) {
    super();
    this.#encode = encode;
    this.#port = startJob({call: {address, path, metadata: metadata.getMap(), timeoutMs}});
    let end: CallStatus = {code: status.UNAVAILABLE, details: 'the worker thread ended', metadata: {}};
    this.#port.on('message', (event: CallEvent) => {
      if ('data' in event) this.emit('data', decode(Buffer.from(event.data)));
      else end = event.status;
    });
    this.#port.on('close', () => this.#finish(end));
  }

  write(message: object): void {
    this.#post(new Uint8Array(this.#encode(message)));
  }

  end(): void {
    this.#post('end');
  }

  cancel(): void {
    this.#post('cancel');
  }

  /** Breaks the call's connection. */
  destroy(): void {
    this.#post('destroy');
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<unknown> {
    this.once('status', () => this.emit('data', undefined));
    for await (const [response] of on(this, 'data')) {
      if (response === undefined) return;
      yield response;
    }
  }

  #post(command: CallCommand): void {
    this.#port.postMessage(command);
  }

  #finish({code, details, metadata: trailers}: CallStatus): void {
    const metadata = new Metadata();
    for (const [name, value] of Object.entries(trailers)) metadata.set(name, typeof value === 'string' ? value : Buffer.from(value));
    if (code) this.emit('error', Object.assign(new Error(details), {code, details, metadata}));
    this.emit('status', {code, details, metadata});
  }
}

export function relay(address: string, turn: number): Connection {
  const calls = new Set<RelayedCall>();
  const start = (method: Method<unknown>, metadata: Metadata, request?: object, timeoutMs?: number): RelayedCall => {
    const call = new RelayedCall(address, method, metadata, timeoutMs);
    calls.add(call.once('status', () => calls.delete(call)));
    if (request) {
      call.write(request);
      call.end();
    }
    return call;
  };
  return {
    address,
    turn,
    isReady: () => true,
    watch: () => () => undefined,
    hasConnected: () => true,
    close: () => calls.forEach((call) => call.destroy()),
    rpc: {
      makeBidiStreamRequest: (path, encode, decode, metadata) => start([path, encode, decode], metadata),
      makeServerStreamRequest: (path, encode, decode, request, metadata) => start([path, encode, decode], metadata, request),
      makeUnaryRequest(path, encode, decode, request, metadata, {deadline}, callback) {
        let response: ReturnType<typeof decode>;
        return start([path, encode, decode], metadata, request, deadline && deadline - Date.now())
          .once('data', (data: ReturnType<typeof decode>) => (response = data))
          .once('error', (error: ServiceError) => callback(error))
          .once('status', ({code}: CallStatus) => code || callback(null, response));
      },
    },
  };
}
