// SPDX-License-Identifier: Apache-2.0
// The part of a gRPC client that this library uses. A test server's relay implements it too.
import type {EventEmitter} from 'node:events';
import type {Metadata, ServiceError} from '@grpc/grpc-js';
import type {Method} from './wire';

/** Emits `data` for each response, `error` unless the call succeeds, and then `status`. */
export interface ReadableCall extends EventEmitter, AsyncIterable<unknown> {
  cancel(): void;
}

export interface DuplexCall extends ReadableCall {
  /** The number of messages that have yet to leave, if the call queues any. `onSent` then runs for each. */
  readonly writableLength?: number;
  write(message: object, onSent?: () => void): void;
  end(): void;
}

export type Callback<Response> = (error: ServiceError | null, response?: Response) => void;

export interface Rpc {
  makeBidiStreamRequest<Response>(...args: [...Method<Response>, Metadata]): DuplexCall;
  makeServerStreamRequest<Response>(...args: [...Method<Response>, object, Metadata]): ReadableCall;
  makeUnaryRequest<Response>(...args: [...Method<Response>, object, Metadata, {deadline?: number}, Callback<Response>]): {cancel(): void};
}
