// SPDX-License-Identifier: Apache-2.0
// What a session asks for in `open` and in a probe, and what each `opened` grants.
import {readFileSync, statSync} from 'node:fs';
import {Advice} from './advice';
import {checkNumber, checkText, expect} from './arguments';
import type {Calls} from './calls';
import type {Holds} from './hold';
import type {ClientOptions} from './options';
import {DEFAULT_TTL_MS} from './validity';
import {keysOf, type Opened, termsOf, toDuration, toMs} from './wire';

const RESUME = 'resume';
const DETACH = 'detach';
const HEALTH = 'health';
/** For a move to a daemon that knows neither feature. */
const FALLBACK_GRACE_MS = 2000;

/** Shared by a client's sessions. */
export interface SessionOptions {
  readonly name: string;
  readonly ttlMs: number;
  readonly reconnectGraceMs: number;
  readonly features: readonly string[];
  readonly advice: Advice;
}

/** How a session behaves until its next `opened`. */
export interface Settings {
  /** It has the resume feature. */
  readonly resumes: boolean;
  readonly survivesBreak: boolean;
  readonly canDetach: boolean;
  readonly direct: boolean;
  readonly ttlMs: number;
  readonly graceMs: number;
}

export const UNOPENED: Settings = {resumes: false, survivesBreak: false, canDetach: false, direct: false, ttlMs: 0, graceMs: 0};

export function sessionOptions(options: ClientOptions): SessionOptions {
  const period = (name: string, ms: number): number => (ms === 0 ? 0 : checkNumber(name, ms, 2000, 600_000));
  const ttlMs = period('ttlMs', options.ttlMs ?? DEFAULT_TTL_MS);
  const reconnectGraceMs = period('reconnectGraceMs', options.reconnectGraceMs ?? 0);
  const releases = options.releaseOnDisconnect ?? options.reconnectGraceMs === 0;
  expect(typeof releases === 'boolean', 'releaseOnDisconnect must be a boolean');
  expect(!(reconnectGraceMs && releases), 'set either releaseOnDisconnect or reconnectGraceMs');
  expect(!reconnectGraceMs || ttlMs > 0, 'reconnectGraceMs needs a ttlMs other than 0');
  const name = checkText('name', options.name ?? `holdfast-node pid ${process.pid}`, 128);
  const features = reconnectGraceMs ? [HEALTH] : releases ? [DETACH, HEALTH] : [RESUME, DETACH, HEALTH];
  return {name, ttlMs, reconnectGraceMs, features, advice: new Advice()};
}

export function openRequest(options: SessionOptions, address: string, resume?: object): object {
  const {name, ttlMs, features} = options;
  return {
    protocol: 1,
    clientName: name,
    ttl: toDuration(ttlMs),
    reconnectGrace: toDuration(requestedGraceMs(options, resume !== undefined)),
    features,
    process: features.includes(RESUME) ? describeProcess(address) : undefined,
    resume,
  };
}

export function resumeRequest({sessionId, resumeSecret, storeId}: Opened, holds: Holds, at: number): object {
  return {sessionId, resumeSecret, storeId, holds: holds.unexpired(at).map((hold) => hold.describe(at))};
}

/** It names a key of the session, so that the daemon checks the part of its store that has it. */
export function probeRequest(opened: Opened | undefined, holds: Holds, calls: Calls): object {
  const held = holds.firstToEnd?.grant;
  if (held) return {namespace: held.namespace, key: held.key, storeId: opened?.storeId};
  const wanted = calls.all().find(({command}) => termsOf(command))?.command;
  return wanted ? {namespace: termsOf(wanted)?.namespace, key: keysOf(wanted)[0].key} : {};
}

export function grantedSettings(options: SessionOptions, opened: Opened, resumed: boolean): Settings {
  const resumes = opened.features.includes(RESUME);
  const canDetach = resumes || opened.features.includes(DETACH);
  const graceMs = canDetach ? 0 : requestedGraceMs(options, resumed);
  const ttlMs = toMs(opened.ttl);
  // Without a TTL, the client cannot tell when a grace began.
  return {resumes, survivesBreak: resumes || (graceMs > 0 && ttlMs > 0), canDetach, direct: resumes && opened.direct, ttlMs, graceMs};
}

function requestedGraceMs({reconnectGraceMs}: SessionOptions, resumed: boolean): number {
  return reconnectGraceMs || (resumed ? FALLBACK_GRACE_MS : 0);
}

let kernel: {bootId: string; pidNamespace: number} | undefined;

/** It is `undefined` without Linux's /proc. */
function describeProcess(address: string): object | undefined {
  try {
    kernel ??= {bootId: readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim(), pidNamespace: statSync('/proc/self/ns/pid').ino};
    const self = {...kernel, pid: process.pid};
    if (!address.startsWith('unix://')) return {...self, port: Number(address.split(':').at(-1))};
    const {dev, ino} = statSync(address.slice('unix://'.length), {bigint: true});
    return {...self, socketDevice: toLong(dev), socketInode: toLong(ino)};
  } catch {
    return undefined;
  }
}

/** An overlay file system uses all 64 bits of an inode number. */
function toLong(value: bigint): {low: number; high: number} {
  return {low: Number(BigInt.asUintN(32, value)), high: Number(BigInt.asUintN(32, value >> 32n))};
}
