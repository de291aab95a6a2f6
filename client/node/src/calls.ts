// SPDX-License-Identifier: Apache-2.0
import type {Call} from './call';
import {ownership} from './hold';
import {Table} from './table';
import {Counter, WaitQueues} from './waiters';
import {type Command, keysOf, MAX_RESUMED, MAX_WAIT_MS, sizeOf, termsOf, toDuration} from './wire';

/** A resume's 8 MiB, less room for 4,096 of the largest holds. */
const MAX_REPLAY_BYTES = 3 << 20;

/** A session's unsent and unanswered commands. */
export class Calls {
  #queued = new Set<Call>();
  readonly #inFlight = new Table<number, Call>();
  readonly #waiters: WaitQueues;
  /** Answered releases that a resume repeats. */
  readonly #retained = new Set<Call>();
  /** The acquires that name an owner, by `ownership`. */
  readonly #owned = new Counter();
  #cancels: number[] = [];
  #lastId = 0;

  /** `window`: how many commands may be in flight. */
  constructor(private readonly window: number) {
    this.#waiters = new WaitQueues(window, (call) => this.#queued.add(call));
  }

  get size(): number {
    return this.#queued.size + this.#inFlight.size + this.#waiters.parked + this.#retained.size;
  }

  get hasUnsent(): boolean {
    return this.#cancels.length > 0 || this.#waiters.mayAdvance || (this.#queued.size > 0 && this.#inFlight.size < this.window);
  }

  all(): Call[] {
    return [...this.#inFlight.values(), ...this.#queued, ...this.#waiters.allParked()];
  }

  /** Whether an acquire of the key by this owner may still be granted. */
  awaits(owner: string, key: string): boolean {
    return this.#owned.get(ownership(owner, key)) > 0;
  }

  /** Ids are assigned when sending, because the daemon tolerates only a few gaps. */
  nextId(): number {
    return ++this.#lastId;
  }

  /** `waits`: it is an acquire that may have to wait. Returns the time by which `expireParked` is due. */
  add(call: Call, waits: boolean): number {
    this.#countOwned(call, 1);
    if (waits) return this.#waiters.add(call);
    this.#queued.add(call);
    return Infinity;
  }

  /** Sends the acquires whose wait has ended in the client as try-acquires. Returns when that is due again. */
  expireParked(at: number): number {
    return this.#waiters.expire(at);
  }

  take(id: number): Call | undefined {
    const call = this.#inFlight.get(id);
    this.#inFlight.delete(id);
    if (call) this.#forget(call);
    return call;
  }

  /** Keeps a release that has missed the store, for the next resume. */
  retain(call: Call): void {
    call.abandoned = true;
    this.#retained.add(call);
  }

  /** Completes the retained releases that need no repeat any more. */
  settleRetained(isSettled: (holdId: string) => boolean): void {
    for (const call of this.#retained) {
      if (!isSettled(call.command.release?.holdId ?? '')) continue;
      this.#retained.delete(call);
      call.onReply({requestId: 0, acquire: null, acquireAll: null, error: null}, call);
    }
  }

  /** Fails the call. An acquire is cancelled; any other command still runs. */
  abandon(call: Call, error: unknown): void {
    if (call.abandoned) return;
    call.abandoned = true;
    if (termsOf(call.command)) {
      const {requestId = 0} = call.command;
      if (this.#inFlight.get(requestId)) this.#cancels.push(requestId);
      else if (!call.repeated) this.#forget(call);
    }
    call.onFailure(error, call);
  }

  /** The next commands to send. */
  batch(size: number, at: number): Command[] {
    this.#waiters.advance();
    const commands: Command[] = this.#cancels.splice(0, size).map((id) => ({requestId: this.nextId(), cancel: {cancelledRequestId: id}}));
    for (const call of this.#queued) {
      if (commands.length >= size || this.#inFlight.size >= this.window) break;
      this.#queued.delete(call);
      commands.push(this.#send(call, at));
    }
    if (!this.#queued.size) this.#queued = new Set(); // Its replaced tables would keep the calls; see `Table`.
    return commands;
  }

  /** The unanswered commands, releases first, for the first message of a new stream. Those that do not fit follow it. */
  replay(at: number): Command[] {
    const rank = (call: Call): number => (termsOf(call.command) ? 1 : 0);
    const calls = [...this.#retained, ...this.#inFlight.values()].sort((a, b) => rank(a) - rank(b));
    this.#retained.clear();
    this.#inFlight.clear();
    this.#cancels = [];
    for (const call of calls) call.repeated = true;
    const commands: Command[] = [];
    let bytes = 0;
    for (const call of calls) {
      bytes += sizeOf(call.command);
      if (commands.length >= MAX_RESUMED || bytes > MAX_REPLAY_BYTES) break;
      commands.push(this.#send(call, at));
    }
    this.#queued = new Set([...calls.slice(commands.length), ...this.#queued]);
    return commands;
  }

  #send(call: Call, at: number): Command {
    call.command.requestId = this.nextId();
    call.sent = at;
    this.#inFlight.set(call.command.requestId, call);
    updateWait(call, at);
    if (call.repeated && call.command.acquire) call.command.acquire.newOwner = false;
    return call.command;
  }

  #forget(call: Call): void {
    this.#queued.delete(call);
    this.#waiters.delete(call);
    this.#countOwned(call, -1);
  }

  #countOwned({command}: Call, change: number): void {
    const owner = termsOf(command)?.owner;
    if (owner) for (const {key} of keysOf(command)) this.#owned.add(ownership(owner, key), change);
  }
}

/** An abandoned acquire is repeated without a wait, to learn of a grant that must be undone. */
function updateWait({command, begun, waitMs, abandoned, repeated}: Call, at: number): void {
  const terms = termsOf(command);
  if (terms) terms.wait = toDuration(abandoned ? 0 : Math.max(waitMs - (at - begun), 0));
  if (repeated && command.acquire) command.acquire.waitedBefore = toDuration(Math.min(at - begun, MAX_WAIT_MS));
}
