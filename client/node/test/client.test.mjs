// SPDX-License-Identifier: Apache-2.0
// What the shared suite cannot express. Needs a daemon in HOLDFAST_ADDRESS.
import assert from 'node:assert/strict';
import {once} from 'node:events';
import {test} from 'node:test';
import * as otel from '@opentelemetry/api';
import {Client, InvalidArgumentError, SelfWaitError} from '../dist/index.js';
import {acquireCommand} from '../dist/request.js';
import {lossReason} from '../dist/wire.js';

function connect(t, options) {
  const client = new Client(options);
  t.after(() => client.close());
  return client;
}

test('bad input fails alone', async (t) => {
  const client = connect(t);
  await client.withLock('bystander', async () => {
    for (const key of ['', [], 7, undefined, '\ud800', 'k'.repeat(5e6), ['a', null]]) {
      await assert.rejects(client.acquire(key), InvalidArgumentError);
    }
    for (const options of [{waitMs: NaN}, {leaseMs: -1}, {mode: 'read'}, {note: 1}]) {
      await assert.rejects(client.acquire('k', options), InvalidArgumentError);
    }
  });
});

test('withLock releases when the work throws', async (t) => {
  const client = connect(t);
  await assert.rejects(client.withLock('own', () => client.acquire('own')), SelfWaitError);
  assert.equal(await client.withLock('own', {waitMs: 0}, () => 7), 7);
});

test('withLock reports a loss, with the failure of the work as its cause', async (t) => {
  const client = connect(t);
  const cause = new Error('interrupted');
  await assert.rejects(client.withLock('lost', async ({signal}) => {
    await Promise.all([once(signal, 'abort'), client.close()]);
    throw cause;
  }), {name: 'LockLostError', cause});
});

test('a blocked event loop does not hide an expiry', async (t) => {
  const client = connect(t);
  const lock = await client.acquire('blocked', {leaseMs: 1000});
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
  assert.equal(lock.held, false);
  await assert.rejects(lock.release(), {reason: 'LEASE_EXPIRED'});
  assert.ok(await client.tryAcquire('blocked', {waitMs: 10_000}));
});

test('a token is never printed, and needs TLS beyond loopback', async (t) => {
  // The constructor does not connect.
  assert.throws(() => new Client({address: '127.0.0.1.invalid:1', authToken: 'secret'}), /needs TLS/);
  await assert.rejects(connect(t, {authToken: 'secret\nx'}).acquire('k'), {name: 'UnauthenticatedError', message: /^(?!.*secret)/s});
});

test('an acquire carries the active span', (t) => {
  const span = {traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), traceFlags: 1};
  otel.context.setGlobalContextManager({active: () => otel.trace.setSpanContext(otel.ROOT_CONTEXT, span), disable() {}});
  t.after(() => otel.context.disable());
  assert.equal(acquireCommand({namespace: ''}, ['k'], {}, 0).acquire.traceparent, `00-${span.traceId}-${span.spanId}-01`);
});

test('an unknown enum value is tolerated', () => assert.equal(lossReason(999), 'UNSPECIFIED'));
