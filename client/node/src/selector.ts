// SPDX-License-Identifier: Apache-2.0
// Chooses the daemon that a session goes to next, and when (docs/internals/library-contract.md, "Choosing a daemon").
// It is pure: time and randomness are passed in. Times are milliseconds on a clock that stops while the client is stalled.

/** The oldest of these has had several seconds, which is enough for a slow handshake. */
const MAX_PROBES = 8;
const MAX_DOUBLINGS = 3;
const FIRST_PAUSE_MS = 50;
const MAX_PAUSE_MS = 500;
/** Twice the interval at which a daemon reports that it works on a resume. */
const PROGRESS_TIMEOUT_MS = 1000;
/** After this long, a daemon itself takes its store for silent. */
const SILENT_STORE_MS = 5000;

/** What is wrong with the current stream. */
export type Problem = 'silent' | 'goingAway' | 'impaired';

export interface Situation {
  readonly problem?: Problem;
  /** Until the session or its first hold expires. */
  readonly timeLeftMs: number;
  /** Since the session first opened. */
  readonly ageMs: number;
}

export interface Transport<Stream> {
  /** Starts a stream to the candidate of that turn in the cycle. `undefined`: the attempt failed at once. */
  connect(turn: number): Stream | undefined;
  drop(stream: Stream): void;
}

interface Candidate<Stream> {
  readonly stream: Stream;
  readonly turn: number;
  /** When it was dialed, or became the current stream. */
  since: number;
  /** A probe's first response, or the latest of a resume. */
  responded?: number;
  /** When a probe that has found a successor replaces the current stream. */
  switchAt?: number;
  /** Its daemon has refused a probe as unknown. */
  isOld?: boolean;
  opened?: boolean;
}

function clamp(value: number, least: number, most: number): number {
  return Math.min(Math.max(value, least), most);
}

function dialTimeout(timeLeftMs: number): number {
  return clamp(timeLeftMs / 4, 100, 1000);
}

class Backoff {
  #limitMs = FIRST_PAUSE_MS;

  constructor(private readonly random: () => number) {}

  next(maxMs: number): number {
    const limitMs = Math.min(this.#limitMs, maxMs);
    this.#limitMs = 2 * limitMs;
    return limitMs * this.random();
  }

  reset(): void {
    this.#limitMs = FIRST_PAUSE_MS;
  }
}

/**
 * Has at most one current stream, which carries the session or its resume. While that has a problem, probes ask the
 * candidates in turn. A method that returns `true` or a stream has found a successor, to be passed to `switchTo`.
 */
export class Selector<Stream extends {readonly goingAway: boolean}> {
  readonly #transport: Transport<Stream>;
  readonly #dialBackoff: Backoff;
  readonly #probeBackoff: Backoff;
  #current?: Candidate<Stream>;
  /** Oldest first. */
  #probes: Candidate<Stream>[] = [];
  #ownDaemonId?: string;
  #nextTurn: number;
  #replacedResumes = 0;
  #triedOldDaemon = false;
  #dialTimeoutMs = Infinity;
  #nextDial = 0;
  #searchingFor?: Problem;
  #nextProbe = 0;
  #nextProbeIfRefused = 0;

  constructor(transport: Transport<Stream>, random: () => number, first: Stream, turn: number, at: number) {
    this.#transport = transport;
    this.#dialBackoff = new Backoff(random);
    this.#probeBackoff = new Backoff(random);
    this.#current = {stream: first, turn, since: at};
    this.#nextTurn = turn + 1;
  }

  get current(): Stream | undefined {
    return this.#current?.stream;
  }

  get probes(): Stream[] {
    return this.#probes.map(({stream}) => stream);
  }

  /** When `tick` is due. */
  get nextTick(): number {
    if (!this.#current) return this.#nextDial;
    return this.#searchingFor ? this.#nextProbe : Infinity;
  }

  /** When the current stream counts as silent while it awaits `opened`. An old daemon sends nothing earlier, and gets `oldDaemonMs`. */
  attemptSilentAt(timeLeftMs: number, oldDaemonMs: number): number {
    if (!this.#current || this.#current.opened) return Infinity;
    const {since, responded, isOld} = this.#current;
    const timeoutMs = isOld ? oldDaemonMs : responded === undefined ? dialTimeout(timeLeftMs) : PROGRESS_TIMEOUT_MS;
    return Math.max(since, responded ?? since) + timeoutMs * 2 ** Math.min(this.#replacedResumes, MAX_DOUBLINGS);
  }

  /** The current stream's daemon has said that it works on the resume. */
  onProgress(at: number): void {
    if (this.#current) this.#current.responded = at;
  }

  onOpened(daemonId: string): void {
    if (!this.#current) return;
    this.endSearch();
    this.#current.opened = true;
    this.#ownDaemonId = daemonId;
    this.#nextTurn = this.#current.turn + 1;
    this.#replacedResumes = 0;
  }

  /** The current stream's daemon has shown that it is not impaired. */
  onHealthy(): void {
    this.#triedOldDaemon = false;
  }

  /** Drops all streams. `worked`: the current one served long enough to reset the backoff. `sameDaemon`: its daemon is tried first. */
  drop(at: number, {worked = false, sameDaemon = false} = {}): void {
    this.endSearch();
    if (this.#current) {
      this.#transport.drop(this.#current.stream);
      // Not the turn after the last probe, which could skip the same candidate in every round.
      this.#nextTurn = this.#current.turn + (sameDaemon ? 0 : 1);
    }
    this.#current = undefined;
    if (worked) this.#dialBackoff.reset();
    this.#nextDial = worked ? at : at + this.#dialBackoff.next(Math.min(this.#dialTimeoutMs, MAX_PAUSE_MS));
  }

  onProbeResponse(stream: Stream, status: string, daemonId: string, situation: Situation, at: number): boolean {
    const probe = this.#find(stream);
    if (!probe) return false;
    probe.responded ??= at;
    // The session's own daemon resumes it without the store.
    const isOwn = daemonId === this.#ownDaemonId;
    const isReady = status === 'SERVING' && at - probe.responded <= this.#maxStoreMs(situation, at);
    switch (situation.problem) {
      case 'silent':
        if (status === 'PENDING' || status === 'SERVING' || isOwn) return true;
        break;
      case 'goingAway':
        if ((isReady || isOwn) && !stream.goingAway) return true;
        break;
      case 'impaired':
        if (isReady && !this.#current?.opened) return true;
        if (!isReady || isOwn) break;
        // If the store has just come back for all daemons, the current one is about to say so.
        probe.switchAt = at + Math.min(dialTimeout(situation.timeLeftMs), situation.ageMs);
        this.#nextProbe = at;
        return false;
    }
    if (status !== 'PENDING') this.#refuse(probe);
    return false;
  }

  /** `isOld`: its daemon does not know probes. */
  onProbeEnded(stream: Stream, isOld: boolean, {problem}: Situation): boolean {
    const probe = this.#find(stream);
    if (!probe) return false;
    // An old daemon cannot say whether it has its store. If it has none, the session must not go there again and again.
    if (isOld && problem && !(problem === 'impaired' && this.#triedOldDaemon)) {
      this.#triedOldDaemon ||= problem === 'impaired';
      probe.isOld = true;
      return true;
    }
    this.#refuse(probe);
    return false;
  }

  /** Drops all other streams. The probe becomes the current stream, unless its daemon is old and needs a new one. */
  switchTo(stream: Stream, at: number): void {
    const probe = this.#find(stream);
    if (!probe) return;
    if (!probe.isOld) this.#probes = this.#probes.filter((each) => each !== probe);
    this.endSearch();
    if (this.#current) this.#transport.drop(this.#current.stream);
    if (!this.#current?.opened) this.#replacedResumes++;
    this.#nextTurn = probe.turn;
    if (probe.isOld) return this.#dial(at, true);
    this.#current = {stream, turn: this.#nextTurn++, since: at, responded: at};
  }

  endSearch(): void {
    for (const {stream} of this.#probes.splice(0)) this.#transport.drop(stream);
    this.#searchingFor = undefined;
  }

  /** Starts the stream or the probe that is due, and drops the probes that are no longer needed. */
  tick(situation: Situation, at: number): Stream | undefined {
    this.#dialTimeoutMs = dialTimeout(situation.timeLeftMs);
    if (!this.#current) {
      if (at >= this.#nextDial) this.#dial(at);
      return undefined;
    }
    if (!situation.problem) return void this.endSearch();
    if (this.#searchingFor !== situation.problem) {
      this.#searchingFor = situation.problem;
      this.#probeBackoff.reset();
      this.#nextProbe = this.#nextProbeIfRefused = at;
    }
    const switchAt = Math.min(...this.#probes.map((probe) => probe.switchAt ?? Infinity));
    if (switchAt < Infinity) {
      this.#nextProbe = this.#nextProbeIfRefused = switchAt;
      return at >= switchAt ? this.#probes.find((probe) => probe.switchAt === switchAt)?.stream : undefined;
    }
    if (at >= this.#nextProbe) this.#startProbe(situation, at);
    return undefined;
  }

  #dial(at: number, isOld = false): void {
    const turn = this.#nextTurn++;
    const stream = this.#transport.connect(turn);
    this.#current = stream && {stream, turn, since: at, isOld};
    if (!stream) this.drop(at);
  }

  #startProbe(situation: Situation, at: number): void {
    const slow = this.#probes.find(({responded = at}) => at - responded > this.#maxStoreMs(situation, at));
    if (slow ?? this.#probes.length === MAX_PROBES) this.#dropProbe(slow ?? this.#probes[0]);
    const turn = this.#nextTurn++;
    const stream = this.#transport.connect(turn);
    if (stream) this.#probes.push({stream, turn, since: at});
    // A stream that works is in no hurry, and all clients search at once when the store is down.
    const maxMs = situation.problem === 'silent' ? Math.min(this.#dialTimeoutMs, MAX_PAUSE_MS) : clamp(situation.timeLeftMs / 2, 1000, 5000);
    const pauseMs = this.#probeBackoff.next(maxMs);
    this.#nextProbeIfRefused = at + pauseMs;
    this.#nextProbe = at + Math.max(pauseMs, stream ? this.#dialTimeoutMs : 0);
  }

  /** The slowest store that is worth a move. A resume takes two round trips to it. */
  #maxStoreMs({timeLeftMs}: Situation, at: number): number {
    const attemptMs = !this.#current || this.#current.opened ? Infinity : at - this.#current.since;
    return Math.min(timeLeftMs / 3, attemptMs / 3, SILENT_STORE_MS);
  }

  #find(stream: Stream): Candidate<Stream> | undefined {
    return this.#probes.find((probe) => probe.stream === stream);
  }

  #refuse(probe: Candidate<Stream>): void {
    this.#dropProbe(probe);
    this.#nextProbe = this.#nextProbeIfRefused;
  }

  #dropProbe(probe: Candidate<Stream>): void {
    this.#probes = this.#probes.filter((each) => each !== probe);
    this.#transport.drop(probe.stream);
  }
}
