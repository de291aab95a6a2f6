// SPDX-License-Identifier: Apache-2.0
// Checks of the application's arguments. A message names the argument, and never shows its value.
import {InvalidArgumentError} from './errors';
import type {ClientOptions, LockOptions, SessionlessOptions, TlsOptions} from './options';

/** Each option of a call, with the names that the other libraries, the CLI and the protocol have for it. */
type Names<Options> = Record<keyof Options, readonly string[]>;

export const CLIENT_OPTIONS: Names<ClientOptions> = {
  address: ['addresses'],
  namespace: [],
  name: ['clientName'],
  ttlMs: ['sessionTtl'],
  reconnectGraceMs: ['grace'],
  releaseOnDisconnect: [],
  maxHoldMs: [],
  connectTimeoutMs: ['timeout'],
  backgroundRelease: ['asyncRelease'],
  tls: ['tlsCa', 'tlsCert', 'tlsKey', 'tlsServerName', 'tlsConfig', 'ca', 'cert', 'key', 'serverName'],
  authToken: ['token', 'bearerToken'],
  authTokenFile: ['tokenFile'],
};

export const TLS_OPTIONS: Names<TlsOptions> = {
  ca: ['tlsCa', 'caFile'],
  cert: ['tlsCert', 'certFile'],
  key: ['tlsKey', 'keyFile'],
  serverName: ['tlsServerName'],
};

export const LOCK_OPTIONS: Names<LockOptions> = {
  waitMs: ['timeout', 'blocking', 'maxWait', 'waitFor', 'waitTime'],
  signal: ['abortSignal', 'stopToken'],
  mode: ['shared', 'exclusive'],
  limit: ['permits'],
  leaseMs: ['leaseTime'],
  maxHoldMs: ['noMaxHold'],
  minHoldMs: [],
  heartbeatMs: ['feed', 'progressHeartbeat'],
  ordering: ['fifo', 'barging'],
  owner: [],
  note: [],
  independent: ['reentrant', 'nonReentrant'],
};

function only<Name extends keyof LockOptions>(...names: Name[]): Names<Pick<LockOptions, Name>> {
  return Object.fromEntries(names.map((name) => [name, LOCK_OPTIONS[name]])) as Names<Pick<LockOptions, Name>>;
}

export const SIGNAL_OPTIONS = only('signal');
export const LEAD_OPTIONS = only('signal', 'leaseMs', 'heartbeatMs');
export const RENEW_OPTIONS = only('leaseMs', 'signal');
export const SESSIONLESS_OPTIONS: Names<SessionlessOptions> =
  only('waitMs', 'signal', 'mode', 'limit', 'leaseMs', 'maxHoldMs', 'ordering', 'note', 'independent');

const NO_POLLING = 'a waiter is woken without polling, so set only waitMs';
const LIFETIME = 'the lock is renewed automatically, and maxHoldMs limits how long it may last';

/** What to write for the settings of node-redlock. */
const REDLOCK_OPTIONS = new Map([
  ['retryCount', 'set waitMs, with 0 to try once; without it the call waits forever'],
  ['retryDelay', NO_POLLING],
  ['retryJitter', NO_POLLING],
  ['duration', LIFETIME],
  ['automaticExtensionThreshold', LIFETIME],
  ['driftFactor', 'the daemon sets the safety margin'],
]);

const MAX_WARNINGS = 1000;
const warned = new Set<string>();

export function warn(message: string): void {
  process.emitWarning(message, 'HoldfastWarning');
}

export function warnOnce(message: string): void {
  if (warned.has(message) || warned.size >= MAX_WARNINGS) return;
  warned.add(message);
  warn(message);
}

export function checkText(name: string, value: unknown, maxBytes: number): string {
  if (typeof value === 'string' && Buffer.byteLength(value) <= maxBytes && !/\p{Surrogate}/u.test(value)) return value;
  throw new InvalidArgumentError(`${name} must be a well-formed string of at most ${maxBytes} bytes`);
}

export function checkNumber(name: string, value: unknown, min = 0, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === 'number' && value >= min && value <= max) return value;
  throw new InvalidArgumentError(`${name} must be a number from ${min} to ${max}`);
}

export function expect(condition: boolean, message: string): void {
  if (!condition) throw new InvalidArgumentError(message);
}

/** Rejects what is no options object, and names that were meant to be an option. Warns of other unknown names. */
export function checkOptions(options: unknown, known: Record<string, readonly string[]>): void {
  const isObject = ['[object Object]', '[object Module]'].includes(Object.prototype.toString.call(options));
  if (!isObject) {
    const duration = typeof options === 'number' && Object.hasOwn(known, 'maxHoldMs') ? "; node-redlock's duration is maxHoldMs" : '';
    throw new InvalidArgumentError(`the options must be an object, such as {${Object.keys(known)[0]}: ...}${duration}`);
  }
  for (const [name, value] of Object.entries(options as object)) {
    if (value === undefined || Object.hasOwn(known, name)) continue;
    const unknown = `unknown option ${JSON.stringify(name)}`;
    expect(!Object.hasOwn(LOCK_OPTIONS, name), `${unknown}: it is an option of acquire()`);
    expect(!Object.hasOwn(CLIENT_OPTIONS, name), `${unknown}: it is an option of new Client()`);
    const meant = nearMiss(name, known);
    expect(!meant, `${unknown}: did you mean "${meant}"?`);
    const advice = REDLOCK_OPTIONS.get(name);
    warnOnce(`${unknown} is ignored${advice ? `: ${advice}` : ''}`);
  }
  if (!Object.hasOwn(known, 'signal')) return;
  const {signal} = options as {signal?: Partial<AbortSignal>};
  expect(signal == null || typeof signal.addEventListener === 'function', 'signal must be an AbortSignal');
}

function plain(name: string): string {
  return name.toLowerCase().replace(/[-_]/g, '');
}

function stem(name: string): string {
  return plain(name).replace(/(ms|millis|milliseconds|s|secs?|seconds)$/, '');
}

function nearMiss(name: string, known: Record<string, readonly string[]>): string | undefined {
  const options = Object.keys(known);
  const find = (edits: number): string | undefined =>
    options.find((option) => [option, ...known[option]].some((each) => withinEdits(stem(name), stem(each), edits)));
  // Two edits would turn most short words into a short stem, so those are compared with their unit.
  return find(0) ?? find(1) ?? options.find((option) =>
    withinEdits(plain(name), plain(option), 2) || (stem(option).length > 4 && withinEdits(stem(name), stem(option), 2)));
}

/** Whether at most `edits` insertions, deletions, replacements or swaps turn `a` into `b`. */
function withinEdits(a: string, b: string, edits: number): boolean {
  if (edits < 0 || Math.abs(a.length - b.length) > edits) return false;
  if (!a || !b) return true;
  if (a[0] === b[0]) return withinEdits(a.slice(1), b.slice(1), edits);
  const skips = a[0] === b[1] && a[1] === b[0] ? [[2, 2]] : [];
  return [[1, 0], [0, 1], [1, 1], ...skips].some(([i, j]) => withinEdits(a.slice(i), b.slice(j), edits - 1));
}
