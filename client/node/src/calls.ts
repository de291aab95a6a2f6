// SPDX-License-Identifier: Apache-2.0
import {type Command, MAX_WAIT_MS, type Reply, toDuration, toMs} from './wire';

/** A command that awaits its reply. */
export interface Call {
  readonly command: Command;
  readonly begun: number;
  /** When the caller stops waiting. */
  readonly deadline: number;
  readonly onReply: (reply: Reply, call: Call) => void;
  readonly onFailure: (error: unknown) => void;
  sent: number;
  /** An earlier copy may have run. */
  repeated: boolean;
  /** The caller has stopped waiting. */
  abandoned: boolean;
}

/** A session's unsent and unanswered commands. */
export class Calls {
  readonly #queued = new Set<Call>();
  readonly #inFlight = new Map<number, Call>();
  #cancels: number[] = [];
  #lastId = 0;

  /** `window`: how many commands may be in flight. */
  constructor(readonly window: number) {}

  get size(): number {
    return this.#queued.size + this.#inFlight.size;
  }

  get hasUnsent(): boolean {
    return this.#cancels.length > 0 || (this.#queued.size > 0 && this.#inFlight.size < this.window);
  }

  all(): Call[] {
    return [...this.#inFlight.values(), ...this.#queued];
  }

  /** Ids are assigned when sending, because the daemon tolerates only a few gaps. */
  nextId(): number {
    return ++this.#lastId;
  }

  add(call: Call): void {
    this.#queued.add(call);
  }

  take(id: number): Call | undefined {
    const call = this.#inFlight.get(id);
    this.#inFlight.delete(id);
    return call;
  }

  /** Fails the call. An acquire is cancelled; any other command still runs. */
  abandon(call: Call, error: unknown): void {
    if (call.abandoned) return;
    call.abandoned = true;
    if (isAcquire(call) && !this.#queued.delete(call)) this.#cancels.push(call.command.requestId ?? 0);
    call.onFailure(error);
  }

  /** The next commands to send. */
  batch(size: number, at: number): Command[] {
    const commands = this.#cancels.splice(0, size).map((id) => this.#cancel(id));
    for (const call of this.#queued) {
      if (commands.length >= size || this.#inFlight.size >= this.window) break;
      this.#queued.delete(call);
      this.#send(call, at);
      commands.push(call.command);
    }
    return commands;
  }

  /** The unanswered commands, for the first message of a new stream. */
  replay(at: number): Command[] {
    const calls = [...this.#inFlight.values()];
    this.#inFlight.clear();
    this.#cancels = [];
    return calls.flatMap((call) => {
      const id = this.#send(call, at);
      call.repeated = true;
      const command = afterWaiting(call.command, at - call.begun);
      return call.abandoned && isAcquire(call) ? [command, this.#cancel(id)] : [command];
    });
  }

  #send(call: Call, at: number): number {
    const id = (call.command.requestId = this.nextId());
    call.sent = at;
    this.#inFlight.set(id, call);
    return id;
  }

  #cancel(cancelledRequestId: number): Command {
    return {requestId: this.nextId(), cancel: {cancelledRequestId}};
  }
}

function isAcquire({command}: Call): boolean {
  return Boolean(command.acquire ?? command.acquireAll);
}

function afterWaiting(command: Command, ms: number): Command {
  const {requestId, acquire, acquireAll} = command;
  const wait = toDuration(Math.max(toMs((acquire ?? acquireAll)?.wait) - ms, 0));
  if (acquire) return {requestId, acquire: {...acquire, wait, waitedBefore: toDuration(Math.min(ms, MAX_WAIT_MS))}};
  return acquireAll ? {requestId, acquireAll: {...acquireAll, wait}} : command;
}
