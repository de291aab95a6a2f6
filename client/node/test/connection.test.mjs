// SPDX-License-Identifier: Apache-2.0
// Broken and silent connections, as far as the shared suite cannot express them. Needs HOLDFAST_BIN.
import assert from 'node:assert/strict';
import {execFile, execFileSync, spawn} from 'node:child_process';
import dns from 'node:dns';
import {EventEmitter, once} from 'node:events';
import {existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync} from 'node:fs';
import net from 'node:net';
import {describe, test} from 'node:test';
import {setImmediate, setTimeout} from 'node:timers/promises';
import tls from 'node:tls';
import {fileURLToPath} from 'node:url';
import {promisify} from 'node:util';
import {Metadata, status} from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import {Connector, testTransports} from '../dist/connector.js';
import {Client, UnavailableError} from '../dist/index.js';
import {startServer} from '../dist/testing/index.js';
import {toDuration, WHO_AM_I} from '../dist/wire.js';

const binary = `${process.env.HOLDFAST_BIN}/holdfastd`;
const check = (name, body) => test(name, {timeout: 60_000}, body);

function connect(t, options) {
  const client = new Client({connectTimeoutMs: 3000, ...options});
  t.after(() => client.close());
  return client;
}

async function startDaemon(t, store) {
  const folder = mkdtempSync('/tmp/holdfast-node-');
  const path = `${folder}/socket`;
  const args = [`--listen=unix://${path}`, `--store=${store ?? `memory:${folder}/state`}`, '--no-grace', '--exit-on-stdin-close'];
  const child = spawn(binary, args, {env: {}, stdio: ['pipe', 'pipe', 'ignore']});
  const exited = once(child, 'exit');
  t.after(async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(folder, {recursive: true});
  });
  await once(child.stdout, 'data');
  return {folder, path, address: `unix://${path}`, child};
}

async function startRedis(t) {
  const folder = mkdtempSync('/tmp/holdfast-node-');
  const path = `${folder}/socket`;
  const child = spawn('redis-server', ['--port', '0', '--unixsocket', path, '--save', '', '--dir', folder], {stdio: 'ignore'});
  t.after(() => (child.kill('SIGKILL'), rmSync(folder, {recursive: true})));
  while (!existsSync(path)) await setTimeout(10);
  return {path};
}

async function startProxy(t, {path}, host = '127.0.0.1', port = 0, secure = undefined) {
  const sockets = [];
  let frozen = false;
  const server = (secure ? tls : net).createServer({...secure}, (front) => {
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
  /** Requests on the open connections still arrive, but not their end. New connections are frozen. */
  const loseResponses = () => {
    freeze();
    for (let front = 0; front < sockets.length; front += 2) sockets[front].pipe(sockets[front + 1], {end: false});
  };
  t.after(() => (server.close(), cut()));
  return {port: server.address().port, address: `${host}:${server.address().port}`, cut, freeze, thaw, loseResponses};
}

describe('connections', {concurrency: true}, () => {
  check('a session, a unary call and an observer leave the frozen address of a name', async (t) => {
    const daemon = await startDaemon(t);
    const first = await startProxy(t, daemon);
    const {lookup} = dns.promises;
    dns.promises.lookup = async () => ['127.0.0.1', '127.0.0.2'].map((address) => ({address, family: 4}));
    t.after(() => (dns.promises.lookup = lookup));
    // Silence shows after 6 s of the TTL's 10 s, and the other cases can block this process for the rest.
    const [client, watcher] = [1, 2].map(() => connect(t, {address: `localhost:${first.port}`, reconnectGraceMs: 60_000}));
    const lock = await client.acquire('k', {leaseMs: 60_000});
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

  for (const [kind, options] of Object.entries({default: {}, releaseOnDisconnect: {releaseOnDisconnect: true}, grace: {reconnectGraceMs: 60_000}})) {
    check(`finished work succeeds if the daemon freezes at its release: ${kind}`, async (t) => {
      const {address, child} = await startDaemon(t);
      const client = connect(t, {address, ttlMs: 60_000, ...options});
      assert.equal(await client.withLock('k', () => (child.kill('SIGSTOP'), 'done')), 'done');
      child.kill('SIGCONT');
      assert.ok(await client.tryAcquire('k', {waitMs: 20_000}));
      await client.close();
    });

    check(`finished work succeeds if the store stalls or dies at its release: ${kind}`, async (t) => {
      const redis = await startRedis(t);
      await Promise.all([false, true].map(async (dies) => {
        const link = await startProxy(t, redis);
        const client = connect(t, {address: (await startDaemon(t, `redis://${link.address}`)).address, ttlMs: 60_000, ...options});
        assert.equal(await client.withLock(`k${dies}`, () => (link.freeze(), dies && link.cut(), 'done')), 'done');
        await client.close();
      }));
    });
  }

  for (const fault of ['store', 'daemon']) {
    check(`a free key is not busy in a new session after lost responses of the ${fault}`, async (t) => {
      const redis = await startRedis(t);
      const [link, sound] = [await startProxy(t, redis), await startProxy(t, redis)];
      const [first, second] = await Promise.all([link, sound].map(({address}) => startDaemon(t, `redis://${address}`)));
      const front = await startProxy(t, first);
      const client = connect(t, {address: [front.address, second.address], connectTimeoutMs: 12_000, releaseOnDisconnect: true});
      const calls = (name, waitMs) => [
        client.tryAcquire(`${name} k`, {waitMs}),
        client.tryAcquire([`${name} l`, `${name} m`], {waitMs}),
        client.semaphore(`${name} s`, 1).tryAcquire({waitMs}),
      ];
      // The held locks keep the session at the first daemon, and the store has its scripts.
      await Promise.all(calls('warm', 30_000));
      (fault === 'store' ? link : front).loseResponses();
      for (const {value, reason} of await Promise.allSettled(calls('free', 0))) {
        assert.ok(value ?? reason instanceof UnavailableError, reason ?? 'busy');
      }
      await client.close();
    });
  }

  check('a sessionless waiter and an observer leave a daemon that has lost its store', async (t) => {
    const redis = await startRedis(t);
    const [link, sound] = [await startProxy(t, redis), await startProxy(t, redis)];
    const [first, second] = await Promise.all([link, sound].map(({address}) => startDaemon(t, `redis://${address}`)));
    const [client, other] = [connect(t, {address: [first.address, second.address]}), connect(t, {address: second.address})];
    const lock = await other.acquire('k');
    const waiter = client.acquireSessionless('k', {waitMs: 600_000});
    const leaders = client.observe('e');
    await leaders.next();
    while (!(await other.inspect('k')).waiterCount) await setTimeout(10);
    link.freeze();
    await Promise.all([lock.release(), other.campaign('e', 'a')]);
    assert.ok((await waiter).held);
    assert.equal((await leaders.next()).value.value, 'a');
    await Promise.all([client.close(), other.close()]);
  });

  check('a release at a frozen daemon does not keep the process alive', async (t) => {
    const {address, freeze} = await startProxy(t, await startDaemon(t));
    const source = `const {Client} = require(${JSON.stringify(fileURLToPath(new URL('../dist', import.meta.url)))});
      new Client({address: '${address}', ttlMs: 0}).withLock('k', {leaseMs: 60000}, () => {
        console.log('held');
        require('node:fs').readFileSync(0);
      }).then(() => console.log('done'))`;
    const exited = promisify(execFile)(process.execPath, ['-e', source], {timeout: 45_000});
    await once(exited.child.stdout, 'data');
    freeze();
    exited.child.stdin.end();
    assert.equal((await exited).stdout, 'held\ndone\n');
  });

  check('a first acquire passes a frozen daemon before the connect timeout', async (t) => {
    const daemon = await startDaemon(t);
    const {address, freeze} = await startProxy(t, daemon);
    freeze();
    const client = connect(t, {address: [address, daemon.address], connectTimeoutMs: 600_000});
    assert.ok(await client.withLock('k', ({held}) => held));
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
    assert.equal(await local.tryAcquire('k', {waitMs: 3100}), undefined);
    // Much later than the first, whose position after a resume is off by that message's time in transit.
    const second = local.withLock('k', {ordering: 'fifo'}, ({token}) => token);
    await queued(2);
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
    setImmediate().then(() => writeFileSync(authTokenFile, 'token'));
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

check('TLS verifies the host name at each of its IP addresses', async (t) => {
  const daemon = await startDaemon(t);
  const [key, cert] = [`${daemon.folder}/key`, `${daemon.folder}/cert`];
  execFileSync('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', key, '-out', cert, '-subj', '/CN=locks.test'], {stdio: 'ignore'});
  const secure = {key: readFileSync(key), cert: readFileSync(cert), ALPNProtocols: ['h2']};
  const first = await startProxy(t, daemon, '127.0.0.1', 0, secure);
  t.mock.method(dns.promises, 'lookup', async () => ['127.0.0.1', '127.0.0.2'].map((address) => ({address, family: 4})));
  const [right, wrong] = ['locks.test', 'other.test'].map((host) => new Connector({address: `${host}:${first.port}`, tls: {ca: cert}}));
  const ask = async (connector) => {
    connector.dial(0).close();
    await setTimeout(0);
    const connection = connector.dial(2);
    t.after(() => connection.close());
    return new Promise((resolve) => connection.rpc.makeUnaryRequest(...WHO_AM_I, {}, connector.metadata(), {}, resolve));
  };
  assert.equal(await ask(right), null);
  assert.match((await ask(wrong)).message, /other\.test/);
});

/** A daemon that grants everything and never expires a session. `sent` lists what it gets. */
function scriptDaemon(address) {
  const sent = [];
  const call = Object.assign(new EventEmitter(), {end: () => sent.push('end'), cancel: () => undefined});
  const emit = (event) => process.nextTick(() => call.emit('data', {events: [event]}));
  call.write = ({open, close, commands = []}) => {
    // After the session's timers that are already due, and their immediates.
    if (open) setTimeout(0).then(() => setImmediate()).then(() => emit({opened: {features: ['resume'], resumeSecret: [], kept: [], lost: [], ttl: toDuration(2000)}}));
    if (close) sent.push('close');
    for (const {requestId, ...command} of commands) {
      sent.push(...Object.keys(command));
      const grant = {key: 'k', owner: 'o', holdId: 'h', fencingToken: 1, lease: toDuration(60_000)};
      emit(command.ping ? {pong: {requestId, classes: []}} : {reply: {requestId, acquire: command.acquire && {grant}}});
    }
  };
  const connection = {address, turn: 0, rpc: {makeBidiStreamRequest: () => call}, isReady: () => true, watch: () => () => undefined};
  testTransports.set(address, () => ({...connection, close: () => sent.push('break')}));
  return {address, sent, emit, call};
}

/** Replies to a scripted daemon's acquires with `respond(acquire, number)`, or not at all. Returns the acquires. */
function scriptAcquires({call, emit}, respond) {
  const {write} = call;
  const acquires = [];
  call.write = ({commands = [], ...message}) => {
    write({...message, commands: commands.filter(({acquire}) => !acquire)});
    for (const {requestId, acquire} of commands.filter(({acquire}) => acquire)) {
      const reply = respond(acquire, acquires.push({...acquire, requestId}));
      if (reply) emit({reply: {requestId, ...reply}});
    }
  };
  return acquires;
}

const granted = (holdId) => ({acquire: {grant: {key: 'k', owner: holdId, holdId, fencingToken: 1, lease: toDuration(60_000)}}});
const busy = (holder) => ({acquire: {reason: 1, holders: [{holdId: 'other', heldFor: toDuration(0), client: {pid: process.pid}, ...holder}]}});
const unreachable = {error: {code: 14, message: 'the store is unreachable'}};

check('an acquire that missed the store is repeated under its command id', async (t) => {
  const daemon = scriptDaemon('unix:///repeat');
  const acquires = scriptAcquires(daemon, (_, number) => (number < 3 ? unreachable : granted('h')));
  await (await connect(t, {address: daemon.address}).tryAcquire('k')).release();
  assert.equal(new Set(acquires.map(({commandId}) => commandId)).size, 1);
});

check('an acquire whose stream breaks after the connect timeout goes on at the next daemon', async (t) => {
  const [first, second] = ['unix:///broken', 'unix:///next'].map(scriptDaemon);
  const broken = {code: status.UNAVAILABLE, details: 'cut', metadata: new Metadata()};
  const unanswered = scriptAcquires(first, () => void setTimeout(1100).then(() => first.call.emit('status', broken)));
  const repeated = scriptAcquires(second, () => granted('h'));
  await (await connect(t, {address: [first.address, second.address], connectTimeoutMs: 1000}).tryAcquire('k')).release();
  assert.deepEqual(repeated.map(({commandId}) => commandId), [unanswered[0].commandId]);
});

check('after an unknown outcome, a key is busy only if its holder cannot be that attempt', async (t) => {
  for (const [holder, isRival] of [[{}, false], [{client: {pid: process.pid + 1}}, true], [{heldFor: toDuration(600_000)}, true]]) {
    const daemon = scriptDaemon('unix:///doubt');
    scriptAcquires(daemon, (_, number) => (number === 1 ? unreachable : busy(holder)));
    const client = connect(t, {address: daemon.address, connectTimeoutMs: 1000});
    if (isRival) assert.equal(await client.tryAcquire('k'), undefined);
    else await assert.rejects(client.tryAcquire('k'), UnavailableError);
    await client.close();
  }
});

check("a key is not busy because of an abandoned call's grant", async (t) => {
  const daemon = scriptDaemon('unix:///abandoned');
  const controller = new AbortController();
  const acquires = scriptAcquires(daemon, (_, number) => {
    if (number === 1) return void process.nextTick(() => controller.abort());
    if (number > 2) return granted('second');
    const replies = [granted('first'), busy({holdId: 'first'})].map((reply, index) => ({reply: {requestId: acquires[index].requestId, ...reply}}));
    process.nextTick(() => daemon.call.emit('data', {events: replies}));
  });
  const client = connect(t, {address: daemon.address});
  await assert.rejects(client.tryAcquire('k', {signal: controller.signal}), {name: 'AbortError'});
  const lock = await client.tryAcquire('k');
  assert.equal(lock?.owner, 'second');
  await lock.release();
});

check("a call without a session reports one daemon's refusal, not the next one's absence", async (t) => {
  const Failure = protobuf.Root.fromJSON(JSON.parse(readFileSync(new URL('../dist/schema.json', import.meta.url)))).lookupType('Error');
  const refusal = new Metadata();
  refusal.set('holdfast-error-bin', Failure.encode(Failure.fromObject({...unreachable.error, reason: 'ERROR_REASON_STORE_UNREACHABLE'})).finish());
  const address = Object.entries({'unix:///refusing': refusal, 'unix:///absent': new Metadata()}).map(([address, metadata]) => {
    const rpc = {makeUnaryRequest: (...parameters) => void setTimeout(5, {code: status.UNAVAILABLE, details: 'down', metadata}).then(parameters.at(-1))};
    testTransports.set(address, (turn) => ({address, turn, rpc, isReady: () => true, hasConnected: () => false, close: () => undefined}));
    return address;
  });
  await assert.rejects(connect(t, {address, connectTimeoutMs: 1}).inspect('k'), {reason: 'STORE_UNREACHABLE'});
});

check('a busy start does not use up a short connect timeout', async (t) => {
  const {address, sent} = scriptDaemon('unix:///busy-start');
  const acquiring = connect(t, {address, connectTimeoutMs: 200}).acquire('k');
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
  const lock = await acquiring;
  assert.deepEqual([lock.held, sent.includes('break')], [true, false]);
  await lock.release();
});

check('a stream that delivers replies is not silent, although its pong is late', async (t) => {
  const {address, emit, call} = scriptDaemon('unix:///backlog');
  const client = connect(t, {address, ttlMs: 2000});
  await client.acquire('k');
  const write = t.mock.method(call, 'write', () => undefined);
  const written = (field) => write.mock.calls.some(({arguments: [message]}) => message[field]);
  for (let replies = 0; replies < 15; replies += written('commands') ? 1 : 0) {
    emit({reply: {requestId: 0}});
    await setTimeout(50);
  }
  assert.ok(!written('probe'));
  write.mock.restore();
});

check('an expired session sends nothing until its lock is released, and never `close`', async (t) => {
  const {address, sent} = scriptDaemon('unix:///expiry');
  const client = connect(t, {address, ttlMs: 2000});
  const lock = await client.acquire('k');
  sent.length = 0;
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2100);
  await setTimeout(1000);
  assert.deepEqual([lock.held, sent], [false, []]);
  await assert.rejects(lock.release(), {reason: 'SESSION_CLOSED'});
  await client.close();
  assert.deepEqual(sent, ['release', 'lostAck', 'break']);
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
