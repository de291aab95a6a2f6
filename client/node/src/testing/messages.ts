// SPDX-License-Identifier: Apache-2.0
// What the test's thread and the worker send to each other. Each daemon and each call has its own port.
import type {MetadataValue} from '@grpc/grpc-js';

export interface DaemonJob {
  binary: string;
  args: readonly string[];
  env: NodeJS.ProcessEnv;
}

export interface CallJob {
  address: string;
  path: string;
  metadata: Record<string, MetadataValue>;
  timeoutMs?: number;
}

/** The worker closes the port when the job has ended. Any message on a daemon's port stops it. */
export type Job = {daemon: DaemonJob} | {call: CallJob};

/** Set if the daemon failed to start. */
export type StartFailure = string | undefined;

export type CallCommand = Uint8Array | 'end' | 'cancel' | 'destroy';

export interface CallStatus {
  code: number;
  details: string;
  metadata: Record<string, string | Uint8Array>;
}

export type CallEvent = {data: Uint8Array} | {status: CallStatus};
