// SPDX-License-Identifier: Apache-2.0
import type {Command, Reply} from './wire';

/** A command that awaits its reply. */
export interface Call {
  readonly command: Command;
  readonly begun: number;
  /** An acquire's whole wait. Its command has what remained when it was last sent. */
  readonly waitMs: number;
  /** When the caller stops waiting. */
  readonly deadline: number;
  /** When it stops waiting for the session to reach a daemon again. */
  readonly offlineDeadline: number;
  readonly onReply: (reply: Reply, call: Call) => void;
  readonly onFailure: (error: unknown, call: Call) => void;
  sent: number;
  /** An earlier copy may have run. */
  repeated: boolean;
  /** The caller has stopped waiting. */
  abandoned: boolean;
  /** It counts toward the limits of `WaitQueues`. */
  admitted: boolean;
}
