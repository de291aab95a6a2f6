// SPDX-License-Identifier: Apache-2.0
//
// A daemon with its console open in Chromium.
import {execFile, spawn} from 'node:child_process';
import {once} from 'node:events';
import {existsSync, mkdtempSync, rmSync} from 'node:fs';
import {tmpdir} from 'node:os';
import path from 'node:path';
import readline from 'node:readline';
import {setTimeout} from 'node:timers/promises';
import {promisify} from 'node:util';
import {chromium} from 'playwright-core';

const BIN = process.env.HOLDFAST_BIN ?? 'build/bin';

// The child ends with this process.
function start(program, args, env = {}) {
  return spawn('setpriv', ['--pdeathsig', 'KILL', '--', path.join(BIN, program), ...args], {env: {...process.env, ...env}});
}

export class Daemon {
  folder = mkdtempSync(path.join(tmpdir(), 'holdfast-'));
  address = '127.0.0.1:0';
  url = 'http://127.0.0.1:0';
  log = '';
  #clients = [];

  // A second start uses the same addresses.
  async start(...options) {
    this.process = start('holdfastd', [
      `--listen=${this.address}`, `--admin=${this.url.replace('http://', '')}`, `--store=memory:${this.folder}/state`, ...options]);
    this.exited = once(this.process, 'exit');
    this.process.stderr.on('data', (text) => (this.log += text));
    for await (const line of readline.createInterface({input: this.process.stdout})) {
      if (line.startsWith('serving: ')) this.address = line.replace('serving: ', '');
      if (!line.startsWith('admin: ')) continue;
      this.url = line.replace('admin: ', '');
      return;
    }
    throw new Error(`holdfastd did not start: ${this.log}`);
  }

  async kill() {
    this.process.kill('SIGKILL');
    await this.exited;
  }

  async cli(...args) {
    return (await promisify(execFile)(path.join(BIN, 'holdfast'), [`--address=${this.address}`, ...args])).stdout;
  }

  // Holds or awaits the key in a session until the returned process's input is closed.
  hold(key, options = [], env = {}) {
    const client = start('holdfast', [`--address=${this.address}`, 'run', key, '--wait=10m', ...options, '--', 'cat'], env);
    this.#clients.push(client);
    return client;
  }

  async close() {
    for (const client of this.#clients) client.kill('SIGKILL');
    await this.kill();
    rmSync(this.folder, {recursive: true, force: true});
  }
}

// Returns its URL. It ends with the test.
export async function startRedis(context, ...options) {
  const folder = mkdtempSync(path.join(tmpdir(), 'holdfast-'));
  const socket = `${folder}/redis.sock`;
  const server = spawn('setpriv', ['--pdeathsig', 'KILL', '--', 'redis-server', '--port', '0', '--unixsocket', socket, '--save', '', ...options], {stdio: 'ignore'});
  context.after(() => {
    server.kill('SIGKILL');
    rmSync(folder, {recursive: true, force: true});
  });
  while (!existsSync(socket) && server.exitCode === null) await setTimeout(10);
  return `redis+unix://${socket}`;
}

export function launchBrowser() {
  return chromium.launch({executablePath: '/usr/bin/chromium'});
}

// `page.faults` collects script errors, violations of the content security policy and requests to other hosts.
export async function openConsole(browser, daemon, options = {}) {
  const page = await browser.newPage({viewport: {width: 1280, height: 720}, ...options});
  page.faults = [];
  page.on('pageerror', (error) => page.faults.push(error.message));
  page.on('console', (message) => /Content Security Policy/.test(message.text()) && page.faults.push(message.text()));
  page.on('request', (request) => request.url().startsWith(daemon.url) || page.faults.push(request.url()));
  await page.goto(daemon.url);
  return page;
}
