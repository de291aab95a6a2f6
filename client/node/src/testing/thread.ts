// SPDX-License-Identifier: Apache-2.0
import {join} from 'node:path';
import {MessageChannel, type MessagePort, Worker} from 'node:worker_threads';
import {clearTimeout, setTimeout} from '../clock';
import type {Job} from './messages';

/** Lets the next test reuse the worker. It must end eventually, because Jest loads this module anew for each file. */
const IDLE_MS = 2000;

let worker: Worker | undefined;
let idle: NodeJS.Timeout | undefined;
let jobs = 0;

/** The environment without the settings of Holdfast and systemd. */
export function cleanEnv(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(HOLDFAST_|NOTIFY_SOCKET$|LISTEN_)/.test(name)));
}

/** Starts a job on the shared worker. Only the returned port can keep the process alive. */
export function startJob(job: Job): MessagePort {
  clearTimeout(idle);
  worker ??= new Worker(join(__dirname, 'worker.js'), {env: cleanEnv(), execArgv: []});
  worker.unref();
  const {port1, port2} = new MessageChannel();
  worker.postMessage({job, port: port2}, [port2]);
  jobs++;
  return port1.once('close', () => {
    if (--jobs) return;
    idle = setTimeout(() => {
      void worker?.terminate();
      worker = undefined;
    }, IDLE_MS).unref();
  });
}
