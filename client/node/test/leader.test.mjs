// SPDX-License-Identifier: Apache-2.0
// What the shared suite cannot express of the leader loop. Needs a daemon in HOLDFAST_ADDRESS.
import assert from 'node:assert/strict';
import {execFileSync} from 'node:child_process';
import {getEventListeners, once} from 'node:events';
import {test} from 'node:test';
import {setTimeout} from 'node:timers/promises';
import {Client, InvalidArgumentError, SelfWaitError} from '../dist/index.js';

function connect(t, options) {
  const client = new Client({connectTimeoutMs: 30_000, ...options});
  t.after(() => client.close());
  return client;
}

function warnings(t) {
  const seen = [];
  t.mock.method(process, 'emitWarning', (message) => seen.push(message));
  return seen;
}

test('the outcome of the work ends the loop', async (t) => {
  const client = connect(t);
  const {signal} = new AbortController();
  assert.equal(await client.lead('outcome', 'a', async () => (await client.inspect('outcome')).holders[0].note, {signal}), 'a');
  await assert.rejects(client.lead('outcome', 'a', () => JSON.parse('{'), {signal}), SyntaxError);
  assert.equal((await client.inspect('outcome')).locked, false);
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});

test('a failure after a loss is logged, and an abort is not', async (t) => {
  const [client, seen, controller, reason] = [connect(t), warnings(t), new AbortController(), new Error('shutdown')];
  let terms = 0;
  await assert.rejects(client.lead('logged', 'a', async ({signal}) => {
    if (++terms === 3) controller.abort(reason);
    else execFileSync(`${process.env.HOLDFAST_BIN}/holdfast`, ['force-release', 'logged']);
    if (terms > 1) await setTimeout(60_000, undefined, {signal});
    await once(signal, 'abort');
    throw new Error('half written');
  }, {signal: controller.signal}), reason);
  assert.equal(terms, 3);
  assert.deepEqual(seen.map((message) => message.includes('half written')), [true]);
});

test('work that resigns campaigns again', async (t) => {
  const tokens = [];
  await connect(t).lead('resigns', 'a', (term) => tokens.push(term.token) === 1 && term.resign());
  assert.ok(tokens.length === 2 && tokens[0] < tokens[1]);
});

test('an outage is logged once', async (t) => {
  const [client, seen, controller] = [connect(t, {address: 'unix:///nonexistent/holdfast', connectTimeoutMs: 1}), warnings(t), new AbortController()];
  const campaign = client.campaign.bind(client);
  let attempts = 0;
  client.campaign = (...rest) => (++attempts === 3 && controller.abort(), campaign(...rest));
  await assert.rejects(client.lead('outage', 'a', assert.fail, {signal: controller.signal}), {name: 'AbortError'});
  assert.deepEqual(seen.map((message) => message.includes('holdfastd')), [true]);
});

test('mistakes fail before the campaign', async (t) => {
  const client = connect(t, {address: 'unix:///nonexistent/holdfast'});
  const work = () => assert.fail('it ran');
  for (const rest of [['e', work], ['e', 'a', {}, work], ['', 'a', work], [['e'], 'a', work], ['e', 7, work], ['e', 'a', work, {waitMs: 1}], ['e', 'a', work, {lease: 1}]]) {
    await assert.rejects(client.lead(...rest), InvalidArgumentError);
  }
});

test('a generator and a wrong value are named', {timeout: 30_000}, async (t) => {
  const client = connect(t);
  for (const work of [function* () {}, async function* () {}]) await assert.rejects(client.lead('named', 'a', work), /generator/);
  await assert.rejects(client.lead('named', 7, assert.fail), /: value must be/);
});

test('work that waits for its own election is an error', {timeout: 30_000}, async (t) => {
  const client = connect(t);
  await client.lead('own', 'a', async ({owner}) => {
    const waits = [client.acquire('own'), client.campaign('own', 'b'), client.lead('own', 'b', assert.fail), client.acquireSessionless('own')];
    await Promise.all(waits.map((wait) => assert.rejects(wait, SelfWaitError)));
    assert.equal(await client.tryAcquireSessionless('own'), undefined);
    await assert.rejects(client.acquireSessionless('own', {waitMs: 50, independent: true}), {name: 'LockBusyError'});
    assert.equal(await client.withLock('own', {owner}, (lock) => lock.owner), owner);
    assert.notEqual(await client.withLock('own/other', (lock) => lock.owner), owner);
  });
});
