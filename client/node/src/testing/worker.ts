// SPDX-License-Identifier: Apache-2.0
// Runs the daemons and the gRPC calls of test servers. gRPC and Node's streams stall if `setImmediate` or
// `process.nextTick` is faked, and a worker thread has its own.
import {spawn} from 'node:child_process';
import {type MessagePort, parentPort} from 'node:worker_threads';
import type {StatusObject} from '@grpc/grpc-js';
import type {CallCommand, CallEvent, CallJob, DaemonJob, Job, StartFailure} from './messages';

const START_TIMEOUT_MS = 30_000;
const STOP_TIMEOUT_MS = 5000;
const MAX_LOG = 4096;

function runDaemon({binary, args, env}: DaemonJob, port: MessagePort): void {
  // Detached, so that Ctrl-C does not drain it before the test's clean-up has run.
  const child = spawn(binary, args, {env, detached: true});
  const report = (failure: StartFailure): void => port.postMessage(failure);
  const killAfter = (ms: number): NodeJS.Timeout => setTimeout(() => child.kill('SIGKILL'), ms);
  let timer = killAfter(START_TIMEOUT_MS);
  let log = '';
  child.stderr.on('data', (chunk) => (log = `${log}${chunk}`.slice(-MAX_LOG)));
  child.stdout.on('data', (chunk: Buffer) => {
    if (!chunk.includes('serving: ')) return;
    clearTimeout(timer);
    report(undefined);
  });
  child.on('error', (error) => report(`cannot run ${binary}: ${error.message}`));
  child.on('close', (status, signal) => {
    clearTimeout(timer);
    const outcome = child.killed ? `did not listen within ${START_TIMEOUT_MS / 1000} s` : `exited with ${signal ?? `status ${status}`}`;
    report(`${binary} ${outcome}: ${log.trim()}`);
    port.close();
  });
  port.once('message', () => {
    child.stdin.destroy();
    timer = killAfter(STOP_TIMEOUT_MS);
  });
}

async function runCall({address, path, metadata, timeoutMs}: CallJob, port: MessagePort): Promise<void> {
  const {Connector} = await import('../connector.js'); // Loaded late, so that the first daemon starts sooner.
  const connector = new Connector({address});
  const connection = connector.connect();
  const headers = connector.metadata();
  for (const [name, value] of Object.entries(metadata)) headers.set(name, value);
  const call = connection.rpc.makeBidiStreamRequest(path, (bytes) => Buffer.from(bytes as Uint8Array), (bytes) => bytes, headers);
  const timer = timeoutMs === undefined ? undefined : setTimeout(() => call.cancel(), timeoutMs);
  const post = (event: CallEvent): void => port.postMessage(event);
  call.on('data', (data: Buffer) => post({data: new Uint8Array(data)})); // A copy leaves the rest of the pool behind.
  call.on('error', () => undefined); // The status follows.
  call.on('status', ({code, details, metadata}: StatusObject) => {
    clearTimeout(timer);
    connection.close();
    // The stream may not have emitted its last response yet.
    setImmediate(() => {
      post({status: {code, details, metadata: metadata.getMap()}});
      port.close();
    });
  });
  port.on('message', (command: CallCommand) => {
    if (command === 'end') call.end();
    else if (command === 'cancel') call.cancel();
    else if (command === 'destroy') connection.close();
    else call.write(command);
  });
}

parentPort?.on('message', ({job, port}: {job: Job; port: MessagePort}) => {
  if ('call' in job) return void runCall(job.call, port);
  try {
    runDaemon(job.daemon, port);
  } catch (error) { // `spawn` throws some errors and emits others.
    port.postMessage(`cannot run ${job.daemon.binary}: ${(error as Error).message}`);
    port.close();
  }
});
