// SPDX-License-Identifier: Apache-2.0
import {uptime} from 'node:os';
import {performance} from 'node:perf_hooks';
import {setTimeout} from 'node:timers/promises';

const RESAMPLE_MS = 20;
const STEP_MS = 50;
const missesSuspend = process.platform === 'linux';
let offset = 0;
let sampledAt = -Infinity;

/**
 * Monotonic milliseconds that include time spent suspended.
 *
 * On Linux only the uptime counts a suspend, and it is coarse and slow to read. It therefore supplies an
 * offset to the precise clock. The wall clock only decides when to read it again.
 */
export function now(): number {
  if (missesSuspend && Math.abs(Date.now() - sampledAt) > RESAMPLE_MS) {
    sampledAt = Date.now();
    offset = Math.max(offset, uptime() * 1000 - performance.now());
  }
  return performance.now() + offset;
}

/** Exponential backoff with jitter, at most one second. */
export function backoffMs(attempt: number): number {
  return Math.min(20 * 2 ** attempt, 1000) * (0.5 + Math.random() / 2);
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
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  await setTimeout(Math.max(ms, 0), undefined, {signal}).catch(() => undefined);
}
