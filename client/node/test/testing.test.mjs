// SPDX-License-Identifier: Apache-2.0
// The test server. Needs HOLDFAST_BIN, and a daemon in HOLDFAST_ADDRESS.
import assert from 'node:assert/strict';
import {execFile, spawn} from 'node:child_process';
import {once} from 'node:events';
import {existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync} from 'node:fs';
import {connect} from 'node:net';
import {dirname} from 'node:path';
import {describe, test} from 'node:test';
import {fileURLToPath} from 'node:url';
import {promisify} from 'node:util';
import {Client} from '../dist/index.js';
import {startServer} from '../dist/testing/index.js';

const binary = `${process.env.HOLDFAST_BIN}/holdfastd`;
const path = (relative) => fileURLToPath(new URL(relative, import.meta.url));
const socketOf = (address) => address.replace('unix://', '');
const LOAD = `const {startServer} = require(${JSON.stringify(path('../dist/testing'))});`;

async function start(t, options = {binary}) {
  const server = await startServer(options);
  t.after(() => server.stop());
  return server;
}

function temporaryFolder(t) {
  const folder = mkdtempSync('/tmp/holdfast-node-');
  t.after(() => rmSync(folder, {recursive: true}));
  return folder;
}

async function node(args, options) {
  return (await promisify(execFile)(process.execPath, args, {timeout: 60_000, ...options})).stdout;
}

test('servers share no state and leave nothing', async (t) => {
  const [one, other] = [await start(t), await start(t)];
  const lock = await one.client().acquire('k', {minHoldMs: 60_000});
  assert.ok(await other.client().tryAcquire('k'));
  const folder = dirname(socketOf(one.address));
  assert.equal(statSync(folder).mode & 0o777, 0o700);
  await Promise.all([one.stop(), one.stop()]);
  assert.ok(!lock.held && !existsSync(folder));
  assert.throws(() => one.client(), /stopped/);
});

test('a held key is busy until it is released, also for a client of the application', async (t) => {
  const server = await start(t);
  const client = new Client({address: server.address});
  t.after(() => client.close());
  const held = await client.withLock('outer', () => server.hold('k'));
  assert.equal(await client.tryAcquire('k'), undefined);
  await assert.rejects(server.hold('k'), {name: 'LockBusyError'});
  await held.release();
  assert.ok(await client.tryAcquire('k'));
});

for (const readers of [1, 20]) {
  test(`all ${readers} holders know when lose resolves`, async (t) => {
    const server = await start(t);
    const clients = Array.from({length: readers}, () => server.client());
    for (let round = 0; round < 10; round++) {
      const signals = await Promise.all(clients.map(async (client) => (await client.acquire('k', {mode: 'shared'})).signal));
      await server.lose('k');
      for (const signal of signals) assert.equal(signal.reason?.reason, 'FORCED');
      await (await server.hold('k')).release();
    }
    await assert.rejects(server.lose('k'), {reason: 'NOT_HELD'});
    await assert.rejects(server.lose(''), {name: 'InvalidArgumentError'});
  });
}

test('a running daemon gives each server a namespace', async (t) => {
  const address = process.env.HOLDFAST_ADDRESS;
  const [one, other] = [await start(t, {address}), await start(t, {address})];
  const [first, second] = [await one.hold('k'), await other.hold('k')];
  await one.lose('k');
  assert.deepEqual([first.held, second.held], [false, true]);
});

test('a failed start reports its cause', async () => {
  await assert.rejects(startServer({binary, args: ['--max-lease=soon']}), /status 64.*max-lease/);
  await assert.rejects(startServer({binary: '/missing/holdfastd'}), /cannot run \/missing\/holdfastd/);
  await assert.rejects(startServer({binary: `${binary}/holdfastd`}), /cannot run/);
  for (const options of [{args: '--no-grace'}, {binary, address: 'a:1'}, {adress: 'a:1'}]) {
    await assert.rejects(startServer(options), {name: 'InvalidArgumentError'});
  }
});

test('the daemon comes from the address, the variable, the package or PATH', async (t) => {
  const cwd = temporaryFolder(t);
  const source = `${LOAD} startServer().then((server) => console.log(server.address), (error) => console.log(error.message))`;
  const outcome = (env) => node(['-e', source], {cwd, env: {PATH: cwd, ...env}});
  assert.match(await outcome(), /install holdfast-server-.*tgz.*PATH.*TEST_BINARY.*TEST_ADDRESS/);
  symlinkSync(binary, `${cwd}/holdfastd`);
  assert.match(await outcome(), /^unix:/);
  const bin = `${cwd}/node_modules/holdfast-server-${process.platform}-${process.arch}/bin`;
  mkdirSync(bin, {recursive: true});
  symlinkSync('/bin/false', `${bin}/holdfastd`);
  assert.match(await outcome(), /false exited with status 1/);
  assert.match(await outcome({HOLDFAST_TEST_BINARY: '/missing'}), /cannot run \/missing/);
  assert.equal(await outcome({HOLDFAST_TEST_BINARY: '/missing', HOLDFAST_TEST_ADDRESS: `unix://${cwd}/s`}), `unix://${cwd}/s\n`);
});

test('the environment reaches neither daemon nor clients, and a forgotten server leaves nothing', async (t) => {
  const folder = temporaryFolder(t);
  const names = ['MAX_LEASE', 'CONFIG', 'ADDRESS', 'NAMESPACE', 'AUTH_TOKEN_FILE', 'TLS_CA'];
  const env = {...Object.fromEntries(names.map((name) => [`HOLDFAST_${name}`, '/not valid'])), HOLDFAST_TEST_BINARY: binary, HOME: folder};
  const source = `${LOAD} startServer().then((server) => server.client().withLock('k', (lock) => console.log(lock.held)))`;
  for (const TMPDIR of [folder, `${folder}/${'long'.repeat(30)}`]) assert.equal(await node(['-e', source], {env: {...env, TMPDIR}}), 'true\n');
  assert.deepEqual(readdirSync(folder), []);
});

test('a file that the daemon adds during the clean-up does not fail the exit', async (t) => {
  const folder = temporaryFolder(t);
  const source = `${LOAD} const fs = require('node:fs'); const {rmSync} = fs;
    fs.rmSync = () => { fs.rmSync = rmSync; throw new Error('ENOTEMPTY'); };
    startServer().then((server) => server.client().withLock('k', () => {}))`;
  await node(['-e', source], {env: {HOLDFAST_TEST_BINARY: binary, TMPDIR: folder}});
  assert.deepEqual(readdirSync(folder), []);
});

test('env overrides the credentials of a default client', async (t) => {
  const names = ['AUTH_TOKEN', 'AUTH_TOKEN_FILE', 'TLS_CA', 'TLS_CERT', 'TLS_KEY', 'TLS_SERVER_NAME'];
  const env = {...Object.fromEntries(names.map((name) => [`HOLDFAST_${name}`, '/not valid'])), ...(await start(t)).env};
  assert.ok(!Object.values(env).includes('/not valid'));
  const source = `new (require(${JSON.stringify(path('../dist'))}).Client)().withLock('k', (lock) => console.log(lock.held))`;
  assert.equal(await node(['-e', source], {env}), 'true\n');
});

test('the daemon ends with a killed process', {timeout: 60_000}, async (t) => {
  const source = `${LOAD} startServer().then((server) => server.hold('k').then(() => console.log(server.address)))`;
  const child = spawn(process.execPath, ['-e', source], {env: {HOLDFAST_TEST_BINARY: binary, TMPDIR: temporaryFolder(t)}});
  const [address] = await once(child.stdout, 'data');
  const socket = connect(socketOf(String(address).trim()));
  await once(socket, 'data');
  child.kill('SIGKILL');
  await new Promise((resolve) => socket.on('error', resolve).on('close', resolve));
});

describe('under fake timers', {concurrency: true}, () => {
  for (const fakes of ['node:test', 'sinon', 'sinon before the import']) {
    test(fakes, async () => assert.equal(await node([path('fake-timers.mjs'), fakes, binary]), 'passed\n'));
  }
});
