// SPDX-License-Identifier: Apache-2.0
// The rules for life inside an application, as far as the shared suite cannot express them.
// Needs a daemon in HOLDFAST_ADDRESS, and its CLI in HOLDFAST_BIN.
import assert from 'node:assert/strict';
import {execFile} from 'node:child_process';
import {on, once} from 'node:events';
import {mkdtempSync, rmSync} from 'node:fs';
import {tmpdir} from 'node:os';
import {test} from 'node:test';
import {setImmediate, setTimeout} from 'node:timers/promises';
import {fileURLToPath} from 'node:url';
import {promisify} from 'node:util';
import {setFlagsFromString} from 'node:v8';
import {runInNewContext} from 'node:vm';
import * as otel from '@opentelemetry/api';
import {build} from 'esbuild';
import {Client} from '../dist/index.js';

const run = promisify(execFile);
const cli = async (...args) => (await run(`${process.env.HOLDFAST_BIN}/holdfast`, args)).stdout;
const inspect = async (key) => JSON.parse(await cli('inspect', '--json', key));
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const invalid = (message) => ({name: 'InvalidArgumentError', message});

function connect(t, options) {
  const client = new Client(options);
  t.after(() => client.close());
  return client;
}

function check(name, body) {
  test(name, {timeout: 30_000}, body);
}

async function until(condition) {
  const deadline = Date.now() + 20_000;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `never true: ${condition}`);
    await setTimeout(20);
  }
}

check('withLock warns of a generator, whose body runs after the release', async (t) => {
  const client = connect(t);
  const warnings = [];
  const note = ({message}) => warnings.push(message);
  process.on('warning', note);
  t.after(() => process.off('warning', note));
  const rows = await client.withLock('generator', async function* () {
    yield 1;
  });
  assert.equal((await rows.next()).value, 1);
  await setImmediate();
  assert.match(warnings.join(), /generator, whose body runs after the release/);
});

check('a semaphore takes a permit for each acquire, also inside its own block', async (t) => {
  const semaphore = connect(t).semaphore('permits', 2);
  await semaphore.withLock((permit) => semaphore.withLock({waitMs: 5000}, async () => {
    assert.equal(await semaphore.tryAcquire(), undefined);
    await assert.rejects(semaphore.acquire({waitMs: 200}), {name: 'LockBusyError'});
    await assert.rejects(semaphore.acquire({owner: permit.owner}), invalid(/owner/));
    assert.throws(() => permit.reenter(), invalid(/permit/));
  }));
  assert.ok(await semaphore.tryAcquire());
});

check('a block that closes its client keeps its key, also from a handle that shares it', async (t) => {
  const [client, other] = [connect(t), connect(t)];
  await assert.rejects(client.withLock('closing', async (lock) => {
    const handle = lock.reenter();
    await client.close();
    await assert.rejects(handle.release(), {reason: 'SESSION_CLOSED'});
    assert.ok(lock.signal.aborted);
    assert.equal(await other.tryAcquire('closing'), undefined);
  }), {name: 'LockLostError', reason: 'SESSION_CLOSED'});
  assert.ok(await other.tryAcquire('closing'));
});

check('an acquire that is aborted just before a close leaves no minimum hold', async (t) => {
  const [client, controller] = [connect(t), new AbortController()];
  await client.acquire('connected');
  const acquiring = client.acquire('undone', {minHoldMs: 120_000, signal: controller.signal});
  await setImmediate();
  block(300); // The grant arrives, and is not read.
  controller.abort();
  await Promise.all([assert.rejects(acquiring, {name: 'AbortError'}), client.close()]);
  assert.ok(await connect(t).tryAcquire('undone', {waitMs: 3000}));
});

check('an expired lock that is never released can be collected', async (t) => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  const client = connect(t);
  await client.acquire('keeps-the-session');
  const signal = await client.acquire('expires', {maxHoldMs: 1000}).then((lock) => new WeakRef(lock.signal));
  await until(() => (collect(), !signal.deref()));
});

check('a lock that expired in a stall is freed without a release', async (t) => {
  const client = connect(t);
  const lock = await client.acquire('stalled', {leaseMs: 1000, maxHoldMs: 0});
  block(1100);
  assert.equal(lock.held, false);
  assert.ok(await client.tryAcquire('stalled', {waitMs: 10_000}));
  await assert.rejects(lock.release(), {reason: 'LEASE_EXPIRED'});
});

check('a block whose lock expired in a stall keeps its key until it returns', async (t) => {
  const client = connect(t);
  let rival;
  await assert.rejects(client.withLock('stalled block', {leaseMs: 1000, maxHoldMs: 0}, async () => {
    block(1100);
    rival = await client.tryAcquire('stalled block', {waitMs: 2500, independent: true});
  }), {reason: 'LEASE_EXPIRED'});
  assert.equal(rival, undefined);
  assert.ok(await client.tryAcquire('stalled block', {waitMs: 10_000}));
});

check('re-entry by owner is local, and the last handle releases', async (t) => {
  const [client, other] = [connect(t), connect(t)];
  const outer = await client.acquire('local');
  const inner = await client.acquire('local', {owner: outer.owner});
  assert.equal((await inspect('local')).holders[0].hold_count, 1);
  const longer = await client.acquire('local', {owner: outer.owner, leaseMs: 60_000});
  assert.equal((await inspect('local')).holders[0].hold_count, 2);
  await Promise.all([outer.release(), longer.release()]);
  assert.equal(await other.tryAcquire('local'), undefined);
  await inner.release();
  assert.ok(await other.tryAcquire('local'));
});

check('a block lends its owner to one child at a time, and never for a key that it has', async (t) => {
  const client = connect(t);
  await client.withLock('parent', async ({owner}) => {
    const [first, second] = await Promise.all([client.acquire('child-1'), client.acquire('child-2')]);
    assert.deepEqual([first.owner === owner, second.owner === owner], [true, false]);
    const handle = first.reenter();
    await first.release();
    assert.equal(await client.tryAcquire('child-1'), undefined);
    assert.equal(await client.tryAcquire('parent'), undefined);
    await handle.release();
    assert.notEqual((await client.acquire('child-3', {independent: true})).owner, owner);
    assert.notEqual((await client.campaign('child-4', 'a')).owner, owner);
    await client.withLock('parent', {owner}, async () => assert.notEqual((await client.acquire('child-5')).owner, owner));
    await client.withLock('child-6', async () => assert.equal((await client.acquire('grandchild')).owner, owner));
  });
});

for (const options of [{}, {waitMs: 20_000}, {independent: true}]) {
  check(`a request that a block resumes waits for its key, with ${JSON.stringify(options)}`, async (t) => {
    const client = connect(t);
    let resumed;
    await client.withLock('pooled', async () => {
      await new Promise((resolve) => process.nextTick(() => {
        resumed = client.withLock('pooled', options, () => 'ran');
        resolve();
      }));
      if (Object.keys(options).length) await Promise.race([resumed, setTimeout(2500)]);
    });
    assert.equal(await resumed, 'ran');
  });
}

check('a self-wait names the ways out', async (t) => {
  const client = connect(t);
  await assert.rejects(client.withLock('self', () => client.acquire('self', {waitMs: 500})), {
    name: 'SelfWaitError', message: /reenter\(\).*independent/,
  });
});

check('waiters beyond the limit of a key keep their order', async (t) => {
  const client = connect(t);
  const holder = await client.acquire('hot');
  const order = [];
  const waiters = Array.from({length: 200}, (_, index) => client.withLock('hot', {ordering: 'fifo'}, () => order.push(index)));
  await until(async () => (await inspect('hot')).queue_length >= 128);
  assert.equal((await inspect('hot')).queue_length, 128);
  await holder.release();
  await Promise.all(waiters);
  assert.deepEqual(order, [...waiters.keys()]);
});

check('a mistaken argument is an error that names the right one', async (t) => {
  for (const [options, message] of [
    [process.env.HOLDFAST_ADDRESS, /\{address/], [[], /object/], [{address: 7420}, /address/], [{ttl: 5}, /ttlMs/],
    [{token: 'x'}, /authToken/], [{leaseMs: 1}, /acquire/], [{tls: {ca_file: 'x'}}, /"ca"/], [{reconnectGraceMs: 15}, /2000/],
    [{tls: {key: Buffer.from('secret')}}, /tls.key must be the path/],
  ]) assert.throws(() => new Client(options), invalid(message));
  const client = connect(t);
  for (const [options, message] of [
    [100, /object/], [() => 1, /object/], [AbortSignal.abort(), /object/], [{wait: 1}, /waitMs/], [{timeout: 1}, /waitMs/],
    [{max_hold_seconds: 1}, /maxHoldMs/], [{onwer: 'x'}, /owner/], [{shared: true}, /mode/], [{namespace: 'n'}, /new Client/],
    [{limit: 3}, /semaphore/], [{signal: new AbortController()}, /AbortSignal/],
  ]) {
    await assert.rejects(client.tryAcquire('mistake', options), invalid(message));
    await assert.rejects(client.campaign('mistake', 'a', options), invalid(message));
  }
  await assert.rejects(client.withLock('mistake', () => 1, {waitMs: 1}), invalid(/function/));
  await assert.rejects(client.observe('mistake', {singal: 1}).next(), invalid(/signal/));
});

check('any other unknown option gets one warning', async (t) => {
  const client = connect(t);
  const warnings = on(process, 'warning');
  t.after(() => warnings.return());
  for (const name of ['tenantId', 'tenantId', 'region']) await client.withLock('warned', {[name]: 1}, () => {});
  process.emitWarning('end');
  for (const text of [/tenantId/, /region/, /end/]) assert.match((await warnings.next()).value[0].message, text);
});

check('acquires that outnumber the iterations of the event loop do not pile up in front of later commands', async (t) => {
  const client = connect(t);
  await client.withLock('backlog', () => {});
  // Iterations are counted instead of time. Each blocks for long enough that the daemon is not what they wait for.
  let granted = 0;
  let longestBacklog = 0;
  const calls = [];
  for (let iteration = 0; iteration < 60; iteration++) {
    for (let each = 0; each < 20; each++) {
      calls.push(client.acquire(`backlog/${calls.length}`).then(() => granted++));
      await new Promise(process.nextTick); // as between the callbacks of separate requests
    }
    block(30);
    await setImmediate();
    longestBacklog = Math.max(longestBacklog, calls.length - granted);
  }
  assert.ok(longestBacklog < calls.length * 0.75, `${longestBacklog} of ${calls.length} acquires were unanswered at once`);
  await Promise.all(calls);
});

check('an occasional lock reuses the session, which does not keep the process alive', async () => {
  const source = `const {Client} = require(${JSON.stringify(fileURLToPath(new URL('../dist', import.meta.url)))});
    const client = new Client({name: 'occasional'});
    const list = () => console.log(require('node:child_process').execFileSync(process.env.HOLDFAST_BIN + '/holdfast', ['sessions'])
      .toString().split('\\n').find((line) => line.includes('occasional')).split(' ')[0]);
    client.withLock('occasional', list).then(() => setTimeout(() => client.withLock('occasional', list), 1000));`;
  const [first, second] = (await run(process.execPath, ['-e', source], {timeout: 20_000})).stdout.split('\n');
  assert.ok(first);
  assert.equal(second, first);
});

check("node-redlock's arguments get a message that names the equivalent", async (t) => {
  const client = connect(t);
  await assert.rejects(client.acquire(['redlock'], 5000), invalid(/duration is maxHoldMs/));
  const warned = once(process, 'warning');
  await client.withLock('redlock', {retryCount: 0}, () => {});
  assert.match((await warned)[0].message, /"retryCount" is ignored: set waitMs/);
});

check('a blocked event loop does not fail the first connect', async (t) => {
  const options = {connectTimeoutMs: 1000, ttlMs: 2000};
  const leaders = connect(t, options).observe('vacant');
  const calls = Promise.all([connect(t, options).tryAcquire('busy-start'), leaders.next()]);
  block(2500);
  const [lock, {value}] = await calls;
  assert.deepEqual([lock.held, value], [true, undefined]);
});

check('an observer does not announce a deposed leader with two holds', async (t) => {
  const term = await connect(t).campaign('deposed', 'a');
  const helper = await connect(t).acquire('deposed', {owner: term.owner, note: 'a'});
  const leaders = connect(t).observe('deposed');
  assert.equal((await leaders.next()).value.value, 'a');
  await Promise.all([once(term.signal, 'abort'), once(helper.signal, 'abort'), cli('force-release', 'deposed')]);
  assert.equal((await leaders.next()).value, undefined);
  const next = leaders.next();
  await inspect('deposed');
  await Promise.allSettled([term.release(), helper.release()]);
  await connect(t).campaign('deposed', 'b');
  assert.equal((await next).value.value, 'b');
});

check('a tracer that throws does not fail an acquire', async (t) => {
  otel.context.setGlobalContextManager({active: () => assert.fail('faulty'), disable() {}});
  t.after(() => otel.context.disable());
  assert.ok(await connect(t).tryAcquire('traced'));
});

for (const format of ['cjs', 'esm']) {
  check(`a minified ${format} bundle keeps error names and tracing`, async (t) => {
    const folder = mkdtempSync(`${tmpdir()}/holdfast-bundle-`);
    t.after(() => rmSync(folder, {recursive: true}));
    const contents = `
      import {execFileSync} from 'node:child_process';
      import * as otel from '@opentelemetry/api';
      import {Client} from '../dist/index.js';
      const span = {traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), traceFlags: 1};
      otel.context.setGlobalContextManager({active: () => otel.trace.setSpanContext(otel.ROOT_CONTEXT, span)});
      const client = new Client();
      client.withLock('bundled', async () => {
        await client.acquire('bundled', {waitMs: 0}).catch((error) => console.log(error.name));
        execFileSync(process.env.HOLDFAST_BIN + '/holdfast', ['inspect', '--json', 'bundled'], {stdio: 'inherit'});
      });`;
    const outfile = `${folder}/app.${format === 'esm' ? 'mjs' : 'cjs'}`;
    // Any CommonJS dependency of an ES module bundle needs this.
    const js = format === 'esm' ? "const require = (await import('node:module')).createRequire(import.meta.url);" : '';
    const resolveDir = fileURLToPath(new URL('.', import.meta.url));
    await build({stdin: {contents, resolveDir}, bundle: true, minify: true, platform: 'node', format, outfile, banner: {js}});
    const {stdout} = await run(process.execPath, [outfile]);
    assert.match(stdout, /^LockBusyError\n.*00-a{32}-b{16}-01/s);
  });
}

for (const limits of [{maxHoldMs: 2000}, {leaseMs: 1000}]) {
  check(`a lock that expired with ${JSON.stringify(limits)} does not fail its owner's next acquire`, async (t) => {
    const client = connect(t);
    const expired = await client.acquire('reused', {...limits, owner: 'a-fixed-owner-name'});
    while (expired.held) block(5);
    const next = await client.acquire('reused', {owner: expired.owner, waitMs: 10_000});
    assert.ok(next.token > expired.token);
    await assert.rejects(expired.release(), {name: 'LockLostError'});
    assert.equal(await connect(t).tryAcquire('reused'), undefined);
    await next.release();
  });
}

check('a session that an operator closed takes no new acquires', async (t) => {
  const client = connect(t, {name: 'closed-by-operator'});
  const lock = await client.acquire('unacknowledged');
  const sessions = (await cli('sessions', '--json')).trim().split('\n').map((line) => JSON.parse(line));
  const {session_id: id} = sessions.find((each) => each.client_name === 'closed-by-operator');
  await Promise.all([once(lock.signal, 'abort'), cli('close-session', id)]);
  assert.ok(await client.tryAcquire('after-close'));
});

check('a borrowed owner does not re-enter a key that it delegated', async (t) => {
  const [client, service] = [connect(t), connect(t)];
  await client.withLock('lender', async (outer) => {
    await client.withLock('between', () => client.withLock('delegated', async (lock) => {
      const handle = lock.reenter();
      await service.acquire('delegated', {owner: handle.owner});
      await handle.release();
    }));
    assert.equal(await client.tryAcquire('delegated'), undefined);
    await client.withLock('not delegated', (lock) => assert.equal(lock.owner, outer.owner));
  });
});

check("a subclass's acquire is in the path of every call, and its blocks still outlive a close", async (t) => {
  class Tenant extends Client {
    acquire(key, {waitMs} = {}) {
      return super.acquire(`tenant/${key}`, {waitMs});
    }
  }
  const [client, other] = [new Tenant(), connect(t)];
  t.after(() => client.close());
  assert.deepEqual((await client.campaign('election', 'a')).keys, ['tenant/election']);
  await assert.rejects(client.withLock('key', async (lock) => {
    assert.equal(await client.tryAcquire('key'), undefined);
    assert.equal((await client.acquire('nested')).owner, lock.owner);
    await client.close();
    assert.equal(await other.tryAcquire('tenant/key'), undefined);
  }), {name: 'LockLostError'});
});

check('a block does not start if its client closes between the grant and the callback', async (t) => {
  const client = connect(t);
  client.acquire = async (key, options) => {
    const lock = await Client.prototype.acquire.call(client, key, options);
    await client.close();
    return lock;
  };
  let started = false;
  await assert.rejects(client.withLock('too late', () => (started = true)), {reason: 'SESSION_CLOSED'});
  assert.equal(started, false);
});

check('withLock works with a test double from acquire', async (t) => {
  const [client, release] = [connect(t), t.mock.fn(async () => undefined)];
  t.mock.method(client, 'acquire', async () => ({token: -7, held: true, release}));
  assert.equal(await client.withLock('stubbed', ({token}) => token), -7);
  assert.equal(release.mock.callCount(), 1);
});

check('an election has one leader, whatever the options', async (t) => {
  for (const options of [{mode: 'shared'}, {mode: 'permit', limit: 2}]) {
    await assert.rejects(connect(t).campaign('one leader', 'a', options), invalid(/one leader/));
  }
});

check('a nested reader does not wait behind a writer that waits for its block', async (t) => {
  const [client, other] = [connect(t), connect(t)];
  let writing;
  await client.withLock('read twice', {mode: 'shared'}, async (outer) => {
    const read = (options) => client.withLock('read twice', {mode: 'shared', ...options}, ({owner}) => owner);
    assert.notEqual(await read(), outer.owner);
    writing = other.acquire('read twice');
    await until(() => read({waitMs: 0}).then(() => false, ({name}) => name === 'LockBusyError'));
    assert.equal(await read({waitMs: 5000}), outer.owner);
    await assert.rejects(read({waitMs: 100, independent: true}), {name: 'LockBusyError'});
  });
  assert.ok((await writing).held);
});

for (const mode of ['exclusive', 'shared']) {
  check(`a borrowed owner does not enter beside ${mode} work that was given it`, async (t) => {
    const [client, service] = [connect(t), connect(t)];
    const [key, free] = [`guest-${mode}`, `free-${mode}`];
    await client.withLock(`host-${mode}`, async ({owner}) => {
      const guest = await service.acquire(key, {owner, mode});
      assert.equal(await client.tryAcquire(key, {minHoldMs: 120_000}), undefined);
      await assert.rejects(client.acquire([free, key], {waitMs: 200}), {name: 'LockBusyError'});
      await guest.release();
      await service.acquire([free, key], {waitMs: 10_000});
    });
  });
}

check('a retry inside a block does not keep the minimum hold of a cancelled acquire', async (t) => {
  const client = connect(t);
  await client.withLock('around-retry', async ({owner}) => {
    const controller = new globalThis.AbortController();
    const cancelled = client.acquire('retried', {minHoldMs: 120_000, signal: controller.signal});
    await new Promise(process.nextTick); // It has been sent, and no reply can have been read.
    controller.abort();
    await assert.rejects(cancelled, {name: 'AbortError'});
    await client.withLock('retried', (lock) => assert.notEqual(lock.owner, owner));
    await client.acquire('retried', {independent: true, waitMs: 10_000});
  });
});
