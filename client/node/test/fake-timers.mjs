// SPDX-License-Identifier: Apache-2.0
// fake-timers.mjs FAKES BINARY: uses a test server while the clock stands still and jumps.
// It is a program of its own, because a faked `process.nextTick` would stall the test runner.
import assert from 'node:assert/strict';
import {writeSync} from 'node:fs';
import {createRequire} from 'node:module';
import {mock} from 'node:test';
import FakeTimers from '@sinonjs/fake-timers';

const [fakes, binary] = process.argv.slice(2);
const require = createRequire(import.meta.url);

function install() {
  if (fakes !== 'node:test') return FakeTimers.install({toFake: Object.keys(FakeTimers.timers)});
  mock.timers.enable();
  return mock.timers;
}

const early = fakes.includes('before') ? install() : undefined;
const {Client} = require('../dist');
const {startServer} = require('../dist/testing');
const clock = early ?? install();

const server = await startServer({binary});
const client = server.client({ttlMs: 2000});
const lock = await client.acquire('k', {leaseMs: 2000});
clock.runMicrotasks?.(); // Node queues some when it starts a worker.
assert.equal(clock.countTimers?.() ?? 0, 0);
clock.tick(3_600_000);
lock.check();

// The wait outlasts the TTL and the lease, so the lock survives only if heartbeats go on.
const own = new Client({address: server.address});
await assert.rejects(own.acquire('k', {waitMs: 2500}), {reason: 'WAIT_EXPIRED'});
const {signal} = lock;
assert.ok(!signal.aborted);
await server.lose('k');
assert.equal(signal.reason.reason, 'FORCED');

const leaders = own.observe('election');
const term = await client.campaign('election', 'a');
assert.equal((await leaders.next()).value.value, 'a');
await term.resign();
assert.deepEqual(await leaders.next(), {done: false, value: undefined});
await leaders.return();

await own.close();
await server.stop();
writeSync(1, 'passed\n');
