// SPDX-License-Identifier: Apache-2.0
// Builds acquire commands. The daemon checks the exact bounds. The checks here reject values that cannot be
// encoded or are too large to send, which would break the stream that all locks share.
import {checkNumber, checkText, expect} from './arguments';
import {InvalidArgumentError} from './errors';
import type {LockOptions} from './options';
import {traceparent} from './tracing';
import {type Command, type Duration, MAX_WAIT_MS, MODES, ORDERINGS, toDuration} from './wire';

function duration(name: string, ms?: number): Duration | undefined {
  return ms === undefined ? undefined : toDuration(checkNumber(name, ms));
}

function choice(name: string, value: string, values: Record<string, number>): number {
  if (Object.hasOwn(values, value)) return values[value];
  throw new InvalidArgumentError(`${name} must be one of ${Object.keys(values).join(', ')}`);
}

/** What a client adds to each of its acquires. */
export interface Defaults {
  readonly namespace: string;
  readonly maxHoldMs?: number;
}

export function acquireCommand(defaults: Defaults, keys: readonly string[], options: LockOptions, waitMs: number): Command {
  checkNumber('the key count', keys.length, 1, 16);
  expect(Number.isInteger(options.limit) || options.limit === undefined, 'limit must be an integer');
  expect((options.mode === 'permit') === (options.limit !== undefined), "limit and mode 'permit' need each other: use client.semaphore(key, permits)");
  const {maxHoldMs = defaults.maxHoldMs} = options;
  const acquire = {
    namespace: defaults.namespace,
    key: checkText('key', keys[0], 512),
    mode: choice('mode', options.mode ?? 'exclusive', MODES),
    limit: options.limit === undefined ? undefined : checkNumber('limit', options.limit, 1, 1000),
    ordering: options.ordering === undefined ? undefined : choice('ordering', options.ordering, ORDERINGS),
    owner: options.owner === undefined ? undefined : checkText('owner', options.owner, 256),
    note: options.note === undefined ? undefined : checkText('note', options.note, 1024),
    wait: toDuration(Math.min(Math.max(waitMs, 0), MAX_WAIT_MS)),
    lease: duration('leaseMs', options.leaseMs),
    maxHold: duration('maxHoldMs', maxHoldMs === Infinity ? 0 : maxHoldMs),
    minHold: duration('minHoldMs', options.minHoldMs),
    feed: duration('heartbeatMs', options.heartbeatMs),
    traceparent: traceparent(),
    commandId: undefined, // Set later. V8 is several times faster on objects that keep their shape.
  };
  if (keys.length === 1) return {requestId: 0, acquire};
  const {mode, limit} = acquire;
  return {acquireAll: {...acquire, keys: keys.map((key) => ({key: checkText('key', key, 512), mode, limit}))}};
}
