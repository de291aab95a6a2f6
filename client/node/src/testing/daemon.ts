// SPDX-License-Identifier: Apache-2.0
// Finds and runs the `holdfastd` of a test server.
import {existsSync, mkdtempSync, rmSync} from 'node:fs';
import {tmpdir} from 'node:os';
import {delimiter, join, resolve} from 'node:path';
import {env} from '../connector';
import {UnavailableError} from '../errors';
import type {StartFailure} from './messages';
import {cleanEnv, startJob} from './thread';

const SERVER_PACKAGE = `holdfast-server-${process.platform}-${process.arch}`;
/** Leaves room for the socket in `sun_path`, and has no character with a meaning in an address. */
const USABLE_FOLDER = /^\/[\w./-]{0,68}$/;
const REMOVE_ATTEMPTS = 5;

const folders = new Set<string>();
process.once('exit', () => folders.forEach(remove));

export interface Daemon {
  address: string;
  stop(): Promise<void>;
}

function remove(folder: string): void {
  folders.delete(folder);
  // At exit the daemon still runs, and can add a file. The retries of rmSync would not remove that.
  for (let attempt = 1; ; attempt++) {
    try {
      return rmSync(folder, {recursive: true, force: true});
    } catch (error) {
      if (attempt === REMOVE_ATTEMPTS) throw error;
    }
  }
}

function packagedBinary(): string | undefined {
  try {
    return require.resolve(`${SERVER_PACKAGE}/bin/holdfastd`, {paths: [__dirname, process.cwd()]});
  } catch {
    return undefined;
  }
}

export function findBinary(): string {
  const onPath = (process.env.PATH ?? '').split(delimiter).filter(Boolean).map((folder) => resolve(folder, 'holdfastd'));
  const found = env('TEST_BINARY') ?? packagedBinary() ?? onPath.find((path) => existsSync(path));
  if (found) return found;
  throw new UnavailableError(`holdfastd was not found: install ${SERVER_PACKAGE}-*.tgz from \`make dist\`, put holdfastd on PATH, ` +
    'set HOLDFAST_TEST_BINARY to its path, or set HOLDFAST_TEST_ADDRESS to a running daemon');
}

/** The daemon exits when its stdin closes, which happens however this process ends. It does not keep the process alive. */
export async function startDaemon(binary: string, extraArgs: readonly string[]): Promise<Daemon> {
  const folder = mkdtempSync(join(USABLE_FOLDER.test(tmpdir()) ? tmpdir() : '/tmp', 'holdfast-'));
  folders.add(folder);
  const address = `unix://${folder}/holdfast.sock`;
  const store = extraArgs.some((arg) => /^--store(=|$)/.test(arg)) ? [] : [`--store=memory:${folder}/state`];
  const args = [`--listen=${address}`, ...store, '--no-grace', '--exit-on-stdin-close', ...extraArgs];
  const port = startJob({daemon: {binary, args, env: cleanEnv()}});
  const exited = new Promise<void>((settle) => port.once('close', () => settle())).then(() => remove(folder));
  const failure = await new Promise<StartFailure>((settle) => {
    port.on('message', settle).once('close', () => settle('the worker thread ended'));
  });
  if (failure) {
    await exited;
    throw new UnavailableError(failure);
  }
  port.unref();
  return {
    address,
    stop() {
      port.ref();
      port.postMessage('stop');
      return exited;
    },
  };
}
