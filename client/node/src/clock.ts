// SPDX-License-Identifier: Apache-2.0
import {uptime} from 'node:os';
import timers from 'node:timers';

const RESAMPLE_MS = 20;
const STEP_MS = 50;
const missesSuspend = process.platform === 'linux';
let offset = 0;
let sampledAt = -Infinity;

/** The function behind a fake of @sinonjs/fake-timers, which Jest and Vitest may install before this module loads. */
function real<Host, Name extends keyof Host & string>(host: Host, name: Name): Host[Name] {
  return (host[name] as {clock?: Record<string, Host[Name]>}).clock?.[`_${name}`] ?? host[name];
}

// The daemon runs on real time, so heartbeats must too, also after a test has installed fake timers.
export const setTimeout = real(timers, 'setTimeout');
export const clearTimeout = real(timers, 'clearTimeout');
export const setInterval = real(timers, 'setInterval');
export const clearInterval = real(timers, 'clearInterval');
export const setImmediate = real(timers, 'setImmediate');
export const nextTick = real(process, 'nextTick');

/** Fake timers replace `performance.now` and `process.hrtime`, but not this clock. */
function precise(): number {
  return process.uptime() * 1000;
}

/**
 * Monotonic milliseconds that include time spent suspended.
 *
 * On Linux only the uptime counts a suspend, and it is coarse and slow to read. It therefore supplies an
 * offset to the precise clock. The wall clock only decides when to read it again.
 */
export function now(): number {
  if (missesSuspend && Math.abs(Date.now() - sampledAt) > RESAMPLE_MS) {
    sampledAt = Date.now();
    offset = Math.max(offset, uptime() * 1000 - precise());
  }
  return precise() + offset;
}

/** Exponential backoff with jitter. */
export function backoffMs(attempt: number, maxMs = 1000): number {
  return Math.min(20 * 2 ** attempt, maxMs) * (0.5 + Math.random() / 2);
}

/** Like `setTimeout`, but a blocked event loop uses up at most one step of the time. Returns a function that cancels it. */
export function setRunningTimeout(callback: () => void, ms: number): () => void {
  let steps = Math.ceil(ms / STEP_MS) + 1;
  const timer = setInterval(() => {
    if (--steps > 0) return;
    clearInterval(timer);
    callback();
  }, STEP_MS);
  return () => clearInterval(timer);
}

/** Resolves after `ms`, or when `signal` aborts. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, Math.max(ms, 0));
    signal?.addEventListener('abort', end);
  });
}
