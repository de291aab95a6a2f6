// SPDX-License-Identifier: Apache-2.0
import {pingInterval, silenceLimit} from './validity';
import {type Pong, toMs, toNumber} from './wire';

/** With TTL 0, a silent stream can stay forever. */
const MAX_UNANSWERED = 1000;

/** Paces a session's pings, and tells from them when its stream is silent. */
export class Heartbeats {
  /** Of the holds that are not lost. */
  shortestLease = Infinity;
  /** When the last ping or `open` was sent. */
  lastSent = 0;
  /** Oldest first. */
  readonly #unanswered = new Map<number, {sent: number; runningTime: number}>();
  /** When the last reply arrived, in running time. A pong can be far behind the replies that a busy client has yet to read. */
  #lastReply = 0;
  #validFor = Infinity;

  constructor(private readonly requestedTtlMs: number) {}

  get awaited(): boolean {
    return this.#unanswered.size > 0;
  }

  /** When the next ping is due. */
  get due(): number {
    return this.lastSent + pingInterval(this.requestedTtlMs, this.shortestLease, this.#validFor);
  }

  /** When the next ping is due for a new hold with this lease. */
  dueFor(leaseMs: number): number {
    return this.lastSent + pingInterval(this.requestedTtlMs, leaseMs);
  }

  /** When the stream counts as silent, in running time. */
  silentAt(grantedTtlMs: number): number {
    const [oldest] = this.#unanswered.values();
    return this.awaited ? Math.max(oldest.runningTime, this.#lastReply) + silenceLimit(grantedTtlMs, this.shortestLease) : Infinity;
  }

  /** Returns the request id of the ping to send, or `undefined` if too many are unanswered. */
  begin(nextId: () => number, at: number, runningTime: number): number | undefined {
    this.lastSent = at;
    if (this.#unanswered.size >= MAX_UNANSWERED) return undefined;
    const id = nextId();
    this.#unanswered.set(id, {sent: at, runningTime});
    return id;
  }

  onReply(runningTime: number): void {
    this.#lastReply = runningTime;
  }

  /** Returns when its ping was sent, or `undefined` if that is not awaited. */
  onPong(pong: Pong): number | undefined {
    const id = toNumber(pong.requestId);
    const sent = this.#unanswered.get(id)?.sent;
    if (sent === undefined) return undefined;
    for (const earlier of this.#unanswered.keys()) if (earlier <= id) this.#unanswered.delete(earlier);
    this.#validFor = pong.validFor ? toMs(pong.validFor) : Infinity;
    return sent;
  }

  onStreamEnd(): void {
    this.#unanswered.clear();
  }
}
