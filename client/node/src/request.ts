// SPDX-License-Identifier: Apache-2.0
// Builds acquire commands. The daemon checks the exact bounds. The checks here reject values that cannot be
// encoded or are too large to send, which would break the stream that all locks share.
import {InvalidArgumentError} from './errors';
import type {LockOptions} from './options';
import {traceparent} from './tracing';
import {type Command, type Duration, MAX_WAIT_MS, MODES, ORDERINGS, toDuration} from './wire';

export function checkText(name: string, value: unknown, maxBytes: number): string {
  if (typeof value === 'string' && Buffer.byteLength(value) <= maxBytes && !/\p{Surrogate}/u.test(value)) return value;
  throw new InvalidArgumentError(`${name} must be a well-formed string of at most ${maxBytes} bytes`);
}

export function checkNumber(name: string, value: unknown, min = 0, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === 'number' && value >= min && value <= max) return value;
  throw new InvalidArgumentError(`${name} must be a number from ${min} to ${max}`);
}

function duration(name: string, ms?: number): Duration | undefined {
  return ms === undefined ? undefined : toDuration(checkNumber(name, ms));
}

function choice(name: string, value: string, values: Record<string, number>): number {
  if (Object.hasOwn(values, value)) return values[value];
  throw new InvalidArgumentError(`${name} must be one of ${Object.keys(values).join(', ')}`);
}

export function acquireCommand(namespace: string, keys: readonly string[], options: LockOptions, waitMs: number): Command {
  checkNumber('the key count', keys.length, 1, 16);
  const acquire = {
    namespace,
    key: checkText('key', keys[0], 512),
    mode: choice('mode', options.mode ?? 'exclusive', MODES),
    limit: options.limit === undefined ? undefined : checkNumber('limit', options.limit, 1, 1000),
    ordering: options.ordering === undefined ? undefined : choice('ordering', options.ordering, ORDERINGS),
    owner: options.owner === undefined ? undefined : checkText('owner', options.owner, 256),
    note: options.note === undefined ? undefined : checkText('note', options.note, 1024),
    wait: toDuration(Math.min(Math.max(waitMs, 0), MAX_WAIT_MS)),
    lease: duration('leaseMs', options.leaseMs),
    maxHold: duration('maxHoldMs', options.maxHoldMs === Infinity ? 0 : options.maxHoldMs),
    minHold: duration('minHoldMs', options.minHoldMs),
    feed: duration('heartbeatMs', options.heartbeatMs),
    traceparent: traceparent(),
  };
  if (keys.length === 1) return {acquire};
  const {mode, limit} = acquire;
  return {acquireAll: {...acquire, keys: keys.map((key) => ({key: checkText('key', key, 512), mode, limit}))}};
}
