// SPDX-License-Identifier: Apache-2.0
import type {Lock, Work} from './api';
import {checkNumber, checkOptions, expect, LOCK_OPTIONS, warnOnce} from './arguments';
import {Attempts} from './attempts';
import {blockedKey, borrow, enclosing, enclosingReader, runIn, type Scope} from './chain';
import type {Claim, LockSession} from './claim';
import {backoffMs, now, pause} from './clock';
import type {Connector} from './connector';
import {type HoldfastError, LockBusyError, LockLostError, SelfWaitError, UnavailableError} from './errors';
import {Lock as Handle, type Request} from './lock';
import {acquire, giveUp, ownerHoldsKey, reenter} from './operations';
import type {LockOptions} from './options';
import type {BackgroundReleases} from './releases';
import {acquireCommand, type Defaults} from './request';
import {Session} from './session';
import type {SessionOptions} from './settings';
import {settledOrAborted, withAnySignal} from './signals';
import {type Command, MAX_WAIT_MS, termsOf} from './wire';

/** How long an acquire without `waitMs` gives an enclosing `withLock` to end, in case it is an unrelated request. */
export const SELF_WAIT_MS = 2000;

/** Carries out a client's acquires: picks the owner and the session, and retries. */
export class Locker {
  readonly #sessions = new Set<Session>();
  #current?: Session;
  #closed?: HoldfastError;

  constructor(
    private readonly connector: Connector,
    private readonly defaults: Defaults,
    private readonly options: SessionOptions,
    private readonly releases: BackgroundReleases,
    private readonly closing: AbortSignal,
  ) {}

  /** Runs `work` under the lock, which then stays held even if the client closes. */
  async run<T>(acquiring: Promise<Lock>, work: Work<T>): Promise<T> {
    const lock = await acquiring;
    if (Object.prototype.toString.call(work).includes('Generator')) {
      warnOnce('the work of withLock is a generator, whose body runs after the release; acquire the lock inside it');
    }
    let result: T;
    try {
      result = await runIn(this.#enter(lock), () => work(lock));
    } catch (cause) {
      await lock.release().catch(() => undefined);
      const {loss} = lock;
      throw loss && loss !== cause ? Object.assign(new LockLostError(loss.message, loss.reason), {cause}) : cause;
    }
    await lock.release();
    return result;
  }

  async close(error: HoldfastError): Promise<void> {
    this.#closed = error;
    this.connector.close();
    await Promise.all([...this.#sessions].map((session) => session.close(error)));
  }

  async acquire(request: Request): Promise<Lock> {
    const {keys: given, options, kind} = request;
    checkOptions(options, LOCK_OPTIONS);
    expect(typeof (options.independent ?? false) === 'boolean', 'independent must be a boolean');
    const keys = (Array.isArray(given) ? given.slice() : [given]) as string[];
    const waitMs = checkNumber('waitMs', options.waitMs ?? Infinity, 0, Infinity);
    const scopes = options.independent || kind === 'semaphore' ? [] : enclosing().filter(({client}) => client === this);
    const chained = !kind && !options.owner && !options.independent && options.mode !== 'permit';
    const start = now();
    const earlier = this.releases.size ? this.#overtaken(keys, !options.owner && scopes.every(({isTerm}) => isTerm)) : undefined;
    if (earlier) await withAnySignal([options.signal, this.closing], (signal) => settledOrAborted(earlier, signal));
    const attempts = new Attempts();
    let stalledMs = 0;
    let refused = false;
    let mayBorrow = chained;
    for (let attempt = 1, remaining = waitMs; ; attempt++, remaining = start + waitMs - now()) {
      options.signal?.throwIfAborted();
      const suspect = scopes.length > 0 && waitMs === Infinity && blockedKey(scopes, keys, options) !== undefined;
      // A nested reader must not queue behind a writer that waits for its block. If it is refused, it shares that block's hold.
      const reader = scopes.length > 0 && waitMs > 0 ? enclosingReader(scopes, keys, options) : undefined;
      const joins = reader !== undefined && refused;
      const probes = reader !== undefined && !refused;
      const command = acquireCommand(this.defaults, keys, options, probes ? 0 : suspect ? SELF_WAIT_MS : remaining);
      const terms = termsOf(command);
      if (joins && terms) terms.owner = reader;
      if (this.#closed) throw this.#closed;
      const deadline = (reached = this.connector.reached): number => start + stalledMs + Math.max(this.connector.timeoutMs, reached ? waitMs : 0);
      const local = this.#reenter(command);
      let session: LockSession;
      try {
        session = local?.session ?? this.#session();
      } catch (error) {
        if (!this.connector.isTransient(error) || now() >= deadline()) throw error;
        await pause(Math.min(backoffMs(attempt), deadline() - now()), options.signal);
        continue;
      }
      const stalledBefore = session.stalledMs;
      const loan = mayBorrow && !joins ? this.#borrow(scopes.at(-1), keys, command) : undefined;
      try {
        const claim = local ?? (await acquire(session, command, {signal: options.signal, offlineDeadline: deadline(true), attempts, borrowed: !!loan}));
        this.#deliver(claim, options.signal);
        claim.onRelease = loan?.end;
        const acquired = {locker: this, request, claim, chained: chained && !joins, borrowed: loan?.owner};
        return new Handle(claim, this.releases, kind !== 'semaphore', acquired);
      } catch (error) {
        loan?.end();
        if (loan && ownerHoldsKey(error)) {
          mayBorrow = false; // Work that was given the owner holds the key, perhaps in another process.
          continue;
        }
        if (error instanceof LockBusyError && probes) {
          refused = true;
          continue;
        }
        if (error instanceof LockBusyError && error.reason !== 'DEADLOCK' && waitMs > 0) {
          checkSelfWait(scopes, keys, options);
          if (remaining > MAX_WAIT_MS) continue;
        }
        const expired = error instanceof LockLostError && error.reason !== 'MAX_HOLD' && !options.owner;
        if (!(error instanceof UnavailableError) && !expired) throw error;
        if (expired) attempts.add({command, sent: start}); // Its release may be slower than the next attempt.
        if (attempt < this.connector.round) continue;
        stalledMs += session.stalledMs - stalledBefore;
        if (now() >= deadline()) throw this.connector.explain(error);
        await pause(Math.min(backoffMs(attempt), deadline() - now()), options.signal);
      }
    }
  }

  /** Begins a block, and returns the scopes inside it. An overridden `acquire` can return a lock from elsewhere. */
  #enter(lock: Lock): Scope[] {
    const acquired = Handle.acquired(lock);
    if (acquired?.locker !== this) return enclosing();
    const {request: {options, kind}, claim, chained, borrowed} = acquired;
    lock.check();
    claim.scoped = true;
    const scopes = options.independent ? [] : enclosing();
    if (kind === 'semaphore') return scopes;
    const ownerId = claim.holds[0].grant.owner;
    // A term goes first, because only the last scope lends its owner.
    if (kind) return [{client: this, lock, ownerId, mode: options.mode, isTerm: true}, ...scopes];
    const owner = borrowed ?? (chained ? {id: ownerId, keys: new Set(lock.keys)} : undefined);
    return [...scopes, {client: this, lock, ownerId, mode: options.mode, owner}];
  }

  /** Throws, and undoes the grant, if it was lost in transit or its caller has just given up. */
  #deliver(claim: Claim, signal?: AbortSignal): void {
    const failure = this.#closed ?? claim.check();
    if (failure || signal?.aborted) giveUp(claim.session, claim);
    signal?.throwIfAborted();
    if (failure) throw failure;
    claim.delivered = true;
  }

  /** The background releases whose responses an acquire needs. A new owner on their session just follows them. */
  #overtaken(keys: string[], isNewOwner: boolean): Promise<unknown> | undefined {
    const followed = isNewOwner && !this.#current?.retired ? this.#current : undefined;
    return followed && this.#sessions.size === 1 && this.#sessions.has(followed) ? undefined : this.releases.of(keys, followed);
  }

  #reenter(command: Command): Claim | undefined {
    for (const session of this.#sessions) {
      const claim = reenter(session, command);
      if (claim) return claim;
    }
    return undefined;
  }

  /** Gives the command its call chain's owner if possible, so that the daemon can detect deadlocks. */
  #borrow(scope: Scope | undefined, keys: string[], command: Command): ReturnType<typeof borrow> {
    const loan = borrow(scope, keys, (owner, key) =>
      [...this.#sessions].some(({holds, calls}) => holds.find(owner, key) ?? calls.awaits(owner, key)));
    const terms = termsOf(command);
    if (loan && terms) terms.owner = loan.owner.id;
    return loan;
  }

  #session(): Session {
    this.#current?.expire(now());
    if (this.#current && !this.#current.error && !this.#current.retired) return this.#current;
    const session: Session = new Session(this.connector, this.options, () => this.#sessions.delete(session));
    this.#sessions.add(session);
    return (this.#current = session);
  }
}

export function checkSelfWait(scopes: Scope[], keys: string[], options: LockOptions): void {
  const key = blockedKey(scopes, keys, options);
  if (key === undefined) return;
  throw new SelfWaitError(`this call waited for ${JSON.stringify(key)}, which an enclosing withLock or lead holds: use lock.reenter() ` +
    'in nested code, or pass {independent: true} if that block does not wait for this call');
}

export async function unlessBusy<T>(acquiring: Promise<T>): Promise<T | undefined> {
  try {
    return await acquiring;
  } catch (error) {
    if (error instanceof LockBusyError) return undefined;
    throw error;
  }
}
