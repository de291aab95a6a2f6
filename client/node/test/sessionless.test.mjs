// SPDX-License-Identifier: Apache-2.0
// Calls outside a session, and background release. Needs a daemon in HOLDFAST_ADDRESS.
import assert from 'node:assert/strict';
import {execFileSync} from 'node:child_process';
import {test} from 'node:test';
import {Client, InvalidArgumentError} from '../dist/index.js';
import {startServer} from '../dist/testing/index.js';

const binary = `${process.env.HOLDFAST_BIN}/holdfastd`;

function connect(t, options) {
  const client = new Client({connectTimeoutMs: 30_000, ...options});
  t.after(() => client.close());
  return client;
}

test('a lock survives a process that exits without closing its client', async (t) => {
  const program = `import {Client} from ${JSON.stringify(new URL('../dist/index.js', import.meta.url))};
    console.log((await new Client({connectTimeoutMs: 30_000}).acquireSessionless('survives')).serialize());`;
  const client = connect(t);
  const lock = client.restore(execFileSync(process.execPath, ['--input-type=module', '-e', program], {encoding: 'utf8', timeout: 60_000}).trim());
  assert.equal(await client.tryAcquireSessionless('survives'), undefined);
  assert.throws(() => lock.check(), /renew/);
  await lock.renew();
  lock.check();
  await lock.release();
  assert.equal((await client.inspect('survives')).locked, false);
});

test('mistakes are errors', async (t) => {
  const client = connect(t);
  for (const options of [{owner: 'o'.repeat(16)}, {minHoldMs: 1}, {heartbeatMs: 1000}, {lease: 1}, 5000]) {
    await assert.rejects(client.acquireSessionless('mistake', options), InvalidArgumentError);
  }
  for (const key of [['k'], undefined, '']) {
    await assert.rejects(client.acquireSessionless(key), InvalidArgumentError);
    await assert.rejects(client.inspect(key), InvalidArgumentError);
    assert.throws(() => client.restore(key), InvalidArgumentError);
  }
  await assert.rejects((await client.acquireSessionless('mistake')).renew(5000), InvalidArgumentError);
  assert.throws(() => new Client({backgroundRelease: 'yes'}), InvalidArgumentError);
});

test('waiting calls block no release', async (t) => {
  const server = await startServer({binary, args: ['--max-calls-per-connection=16']});
  t.after(() => server.stop());
  // Another spelling of the address avoids the test server's transport, which has a connection for each call.
  const client = connect(t, {address: server.address.replace('unix:///', 'unix:////')});
  const first = await client.acquireSessionless('k');
  const waiters = Array.from({length: 40}, async () => (await client.acquireSessionless('k', {waitMs: 60_000})).release());
  while ((await client.inspect('k')).waiterCount < 16);
  await first.release();
  await Promise.all(waiters);
});

test("a test server's clients have these calls too", async (t) => {
  const server = await startServer({binary});
  t.after(() => server.stop());
  const client = server.client({name: 'shop'});
  const lock = await client.acquireSessionless('k', {mode: 'shared', note: 'reader', leaseMs: 20_000});
  const writer = client.acquire('k', {note: 'writer'});
  let state;
  do state = await client.inspect('k'); while (!state.waiters.length);
  const {holders: [holder], waiters: [waiter]} = state;
  assert.deepEqual([holder.note, holder.mode, holder.token], ['reader', 'shared', lock.token]);
  assert.ok(holder.heldForMs >= 0 && holder.expiresInMs > 0 && holder.expiresInMs <= 20_000);
  assert.deepEqual([waiter.note, waiter.mode, waiter.client.name, waiter.client.pid], ['writer', 'exclusive', 'shop', process.pid]);
  await lock.release();
  await (await writer).release();
});

test('a background release precedes nested acquires', async (t) => {
  const client = connect(t, {backgroundRelease: true});
  await client.withLock('outer', async ({owner}) => {
    for (let round = 0; round < 200; round++) assert.equal(await client.withLock('inner', {waitMs: 0}, (inner) => inner.owner), owner);
  });
  assert.equal((await client.inspect('outer')).locked, false);
});

test("a holder shows its client's name", async (t) => {
  const client = connect(t, {name: 'the shop'});
  await client.acquireSessionless('named');
  assert.equal((await client.inspect('named')).holders[0].client.name, 'the shop');
  await connect(t, {name: 'café\n'}).acquireSessionless('not a header');
});

test('a renewal after the max hold names it', async (t) => {
  const client = connect(t);
  const lock = await client.acquireSessionless('max hold', {maxHoldMs: 2000});
  await client.acquire('max hold');
  await assert.rejects(lock.renew(), {reason: 'LEASE_EXPIRED', message: /max hold has passed/});
});
