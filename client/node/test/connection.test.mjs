// SPDX-License-Identifier: Apache-2.0
// Broken and silent connections, as far as the shared suite cannot express them. Needs HOLDFAST_BIN.
import assert from 'node:assert/strict';
import {execFile, spawn} from 'node:child_process';
import dns from 'node:dns';
import {once} from 'node:events';
import {mkdtempSync, rmSync, writeFileSync} from 'node:fs';
import net from 'node:net';
import {describe, test} from 'node:test';
import {setTimeout} from 'node:timers/promises';
import {fileURLToPath} from 'node:url';
import {promisify} from 'node:util';
import {Client} from '../dist/index.js';
import {startServer} from '../dist/testing/index.js';

const binary = `${process.env.HOLDFAST_BIN}/holdfastd`;
const check = (name, body) => test(name, {timeout: 60_000}, body);

function connect(t, options) {
  const client = new Client({connectTimeoutMs: 3000, ...options});
  t.after(() => client.close());
  return client;
}

async function startDaemon(t) {
  const folder = mkdtempSync('/tmp/holdfast-node-');
  const path = `${folder}/socket`;
  const args = [`--listen=unix://${path}`, `--store=memory:${folder}/state`, '--no-grace', '--exit-on-stdin-close'];
  const child = spawn(binary, args, {env: {}, stdio: ['pipe', 'pipe', 'ignore']});
  const exited = once(child, 'exit');
  t.after(async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(folder, {recursive: true});
  });
  await once(child.stdout, 'data');
  return {folder, path, address: `unix://${path}`};
}

async function startProxy(t, {path}, host = '127.0.0.1', port = 0) {
  const sockets = [];
  let frozen = false;
  const server = net.createServer((front) => {
    const back = net.connect(path);
    for (const socket of [front, back]) sockets.push(socket.on('error', () => undefined));
    if (!frozen) front.pipe(back).pipe(front);
  });
  await once(server.listen(port, host), 'listening');
  const cut = () => sockets.splice(0).forEach((socket) => socket.destroy());
  const freeze = () => {
    frozen = true;
    for (const socket of sockets) socket.unpipe();
  };
  const thaw = () => {
    frozen = false;
    cut();
  };
  t.after(() => (server.close(), cut()));
  return {port: server.address().port, address: `${host}:${server.address().port}`, cut, freeze, thaw};
}

describe('connections', {concurrency: true}, () => {
  check('a session, a unary call and an observer leave the frozen address of a name', async (t) => {
    const daemon = await startDaemon(t);
    const first = await startProxy(t, daemon);
    const {lookup} = dns.promises;
    dns.promises.lookup = async () => ['127.0.0.1', '127.0.0.2'].map((address) => ({address, family: 4}));
    t.after(() => (dns.promises.lookup = lookup));
    const [client, watcher] = [1, 2].map(() => connect(t, {address: `localhost:${first.port}`}));
    const lock = await client.acquire('k');
    const sessionless = await client.acquireSessionless('s', {waitMs: 0});
    const leaders = watcher.observe('e');
    await leaders.next();
    await startProxy(t, daemon, '127.0.0.2', first.port);
    first.freeze();
    const [leader] = await Promise.all([leaders.next(), client.campaign('e', 'a'), sessionless.release()]);
    assert.equal(leader.value.value, 'a');
    await lock.release();
    await client.close();
  });

  check('an explicit reconnect grace of 0 loses a lock that the default keeps', async (t) => {
    const {address, cut} = await startProxy(t, await startDaemon(t));
    const client = connect(t, {address});
    const [kept, lost] = [await client.acquire('kept'), await connect(t, {address, reconnectGraceMs: 0}).acquire('lost')];
    cut();
    await Promise.all([once(lost.signal, 'abort'), client.acquire('lost', {waitMs: 5000})]);
    assert.ok(kept.held);
    await client.close();
  });

  check("a client's first acquire keeps its queue position in a cut after the connect timeout", async (t) => {
    const daemon = await startDaemon(t);
    const {address, cut} = await startProxy(t, daemon);
    const [local, remote] = [connect(t, {address: daemon.address}), connect(t, {address})];
    const lock = await local.acquire('k');
    const queued = async (count) => {
      while ((await local.inspect('k')).waiters.length !== count) await setTimeout(10);
    };
    const first = remote.withLock('k', {ordering: 'fifo'}, ({token}) => token);
    await queued(1);
    const second = local.withLock('k', {ordering: 'fifo'}, ({token}) => token);
    assert.equal(await local.tryAcquire('k', {waitMs: 3100}), undefined);
    cut();
    await remote.acquire('resumed');
    await queued(2);
    await lock.release();
    assert.ok((await first) < (await second));
    await remote.close();
  });

  check('a heartbeat and a release succeed in a break that outlasts their timeout', async (t) => {
    const {address, cut, freeze, thaw} = await startProxy(t, await startDaemon(t));
    const client = connect(t, {address, ttlMs: 60_000});
    const [kept, released] = [await client.acquire('kept', {heartbeatMs: 60_000}), await client.acquire('k')];
    freeze();
    cut();
    await Promise.all([kept.heartbeat(), released.release()]);
    thaw();
    assert.ok(await client.tryAcquire('k', {waitMs: 5000}));
    assert.ok(kept.held);
    await client.close();
  });

  check('a natural exit delivers a release that a cut has swallowed', async (t) => {
    const daemon = await startDaemon(t);
    const {address, cut} = await startProxy(t, daemon);
    const source = `const {Client} = require(${JSON.stringify(fileURLToPath(new URL('../dist', import.meta.url)))});
      new Client({address: '${address}', ttlMs: 60000, backgroundRelease: true}).withLock('k', () => {
        console.log('held');
        require('node:fs').readFileSync(0);
      })`;
    const exited = promisify(execFile)(process.execPath, ['-e', source], {timeout: 30_000});
    await once(exited.child.stdout, 'data');
    cut();
    exited.child.stdin.end();
    await exited;
    assert.ok(await connect(t, {address: daemon.address}).withLock('k', {waitMs: 0}, ({held}) => held));
  });

  check('calls outlast a token file that is briefly empty', async (t) => {
    const {address, folder} = await startDaemon(t);
    const authTokenFile = `${folder}/token`;
    writeFileSync(authTokenFile, 'token');
    const client = connect(t, {address, authTokenFile});
    await client.inspect('k');
    writeFileSync(authTokenFile, '');
    setImmediate(writeFileSync, authTokenFile, 'token');
    const [lock] = await Promise.all([client.acquire('k'), client.inspect('k'), client.observe('e').next()]);
    assert.ok(lock.held);
    await client.close();
  });

  check("a stopped test server loses the locks of the application's own client", async (t) => {
    const server = await startServer({binary});
    const lock = await connect(t, {address: server.address}).acquire('k');
    await server.stop();
    assert.equal(lock.held, false);
  });
});

check('with TTL 0, a key stays locked after a blocked event loop, also if its owner acquires it again', async (t) => {
  const {address} = await startDaemon(t);
  const client = connect(t, {address, ttlMs: 0});
  const lock = await client.acquire('k', {leaseMs: 2000});
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4100);
  await assert.rejects(client.acquire('k', {owner: lock.owner}), {reason: 'LEASE_EXPIRED'});
  assert.equal(await client.tryAcquire('k', {waitMs: 1000}), undefined);
  await assert.rejects(lock.release(), {reason: 'LEASE_EXPIRED'});
  assert.ok(await client.tryAcquire('k', {waitMs: 5000}));
  await client.close();
});

test('false stands for no credential, and TTL 0 excludes a reconnect grace', () => {
  assert.doesNotThrow(() => new Client({authToken: false, authTokenFile: false, tls: {ca: false, serverName: false}}));
  assert.throws(() => new Client({ttlMs: 0, reconnectGraceMs: 5000}), /needs a ttlMs/);
});
