// SPDX-License-Identifier: Apache-2.0
/// <reference lib="esnext.disposable" preserve="true" />
// `holdfast-client/testing`: runs the real daemon for a test.
import {randomBytes} from 'node:crypto';
import {Metadata} from '@grpc/grpc-js';
import {checkText, expect} from '../arguments';
import {now, setImmediate} from '../clock';
import {env, testTransports} from '../connector';
import {HoldfastError, UnavailableError} from '../errors';
import type {Hold} from '../hold';
import {Client, type Lock} from '../index';
import {RESPONSE_TIMEOUT_MS} from '../operations';
import type {ClientOptions, Keys, LockOptions} from '../options';
import {Session} from '../session';
import {fromStatus} from '../status';
import {method} from '../wire';
import {type Daemon, findBinary, startDaemon} from './daemon';
import {relay} from './relay';

export interface ServerOptions {
  /** The path of `holdfastd`. */
  binary?: string;
  /** A running daemon to use instead, without TLS or a policy. */
  address?: string;
  /** Extra flags for a daemon that is started. */
  args?: readonly string[];
}

/** A daemon for tests. All clients of its address in this process work under fake timers. */
export interface Server extends AsyncDisposable {
  readonly address: string;
  /** Unique if the daemon was already running. Otherwise empty, which means the daemon's default. */
  readonly namespace: string;
  /** The variables that point a default client, or a child process, at this server. Credentials are empty. */
  readonly env: {HOLDFAST_ADDRESS: string; HOLDFAST_NAMESPACE: string; [name: string]: string};

  /** A new client that ignores the `HOLDFAST_*` variables. It is closed with the server. */
  client(options?: Omit<ClientOptions, 'address' | 'tls'>): Client;
  /** Makes the key busy until the result is released. Rejects with `LockBusyError` if the key is already held. */
  hold(keys: Keys, options?: LockOptions): Promise<Lock>;
  /**
   * Takes the key from its holders, who see a loss with the reason `FORCED`. The key is free at once.
   * Resolves when the holders in this process know. Rejects with the reason `NOT_HELD` if nobody holds the key.
   */
  lose(key: string): Promise<void>;
  /** Closes the clients, stops the daemon and removes its socket. Later calls do nothing. */
  stop(): Promise<void>;
}

interface ForceReleaseResponse {
  ended: number;
  /** At most 16. */
  holders: {holdId: string}[];
}

const FORCE_RELEASE = method<ForceReleaseResponse>('ForceRelease', 'AdminService');
const CREDENTIALS = ['AUTH_TOKEN', 'AUTH_TOKEN_FILE', 'TLS_CA', 'TLS_CERT', 'TLS_KEY', 'TLS_SERVER_NAME'];

class TestServer implements Server {
  readonly #clients: Client[] = [];
  readonly #rival: Client;
  #stopped?: Promise<void>;

  constructor(readonly address: string, readonly namespace: string, private readonly daemon?: Daemon) {
    this.#rival = this.client({name: 'holdfast-client/testing'});
    testTransports.set(address, (turn) => relay(address, turn));
  }

  get env(): Server['env'] {
    const credentials = Object.fromEntries(CREDENTIALS.map((name) => [`HOLDFAST_${name}`, '']));
    return {HOLDFAST_ADDRESS: this.address, HOLDFAST_NAMESPACE: this.namespace, ...credentials};
  }

  client(options: Omit<ClientOptions, 'address' | 'tls'> = {}): Client {
    this.#checkRunning();
    const {namespace = this.namespace, authToken = ''} = options;
    const client = new Client({...options, address: this.address, namespace, authToken});
    this.#clients.push(client);
    return client;
  }

  hold(keys: Keys, options: LockOptions = {}): Promise<Lock> {
    return this.#rival.acquire(keys, {waitMs: 0, maxHoldMs: 0, independent: true, ...options});
  }

  async lose(key: string): Promise<void> {
    this.#checkRunning();
    const before = this.#holds(checkText('key', key, 512));
    const {ended, holders} = await this.#forceRelease(key);
    if (!ended) throw new HoldfastError(`nobody holds ${JSON.stringify(key)}`, 'NOT_HELD');
    const lost = this.#holds(key).filter(({grant}) => holders.some(({holdId}) => holdId === grant.holdId));
    if (ended > holders.length) lost.push(...before.filter(({grant}) => !this.namespace || grant.namespace === this.namespace));
    const deadline = now() + RESPONSE_TIMEOUT_MS;
    do {
      if (now() > deadline) throw new UnavailableError(`the holder of ${JSON.stringify(key)} was not notified in time`);
      await new Promise((resolve) => setImmediate(resolve)); // Also lets the locks' signals abort.
    } while (lost.some((hold) => !hold.loss && hold.claims.size));
  }

  stop(): Promise<void> {
    return (this.#stopped ??= this.#stop());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    if (!this.daemon) return; // Other servers may use the same address.
    testTransports.delete(this.address);
    await this.daemon.stop();
    // The daemon never returns, so the application's own clients must not wait to resume.
    for (const session of Session.active) {
      if (session.addresses.every((address) => address === this.address)) session.abort(new UnavailableError('the test server was stopped'));
    }
  }

  #checkRunning(): void {
    if (this.#stopped) throw new HoldfastError('the test server was stopped');
  }

  #holds(key: string): Hold[] {
    const sessions = [...Session.active].filter(({addresses}) => addresses.includes(this.address));
    return sessions.flatMap(({holds}) => [...holds].filter(({grant}) => grant.key === key));
  }

  #forceRelease(key: string): Promise<ForceReleaseResponse> {
    const request = {namespace: this.namespace, key, immediate: true, note: 'holdfast-client/testing'};
    const options = {deadline: Date.now() + RESPONSE_TIMEOUT_MS};
    return new Promise((resolve, reject) => {
      relay(this.address, 0).rpc.makeUnaryRequest(...FORCE_RELEASE, request, new Metadata(), options, (error, response) =>
        error ? reject(fromStatus(error, this.address)) : resolve(response as ForceReleaseResponse));
    });
  }
}

/**
 * Starts a daemon with an empty embedded store on a private socket. It ends with this process, even after SIGKILL.
 *
 * Without `binary` or `address`, it takes the first of `HOLDFAST_TEST_ADDRESS`, `HOLDFAST_TEST_BINARY`, the server
 * package and `PATH`. Rejects with `UnavailableError` if there is no daemon or it fails to start.
 */
export async function startServer({binary, address, args = [], ...unknown}: ServerOptions = {}): Promise<Server> {
  expect(!Object.keys(unknown).length, `unknown option "${Object.keys(unknown)[0]}": use binary, address or args`);
  expect(!(binary && address), 'pass either binary or address');
  expect(Array.isArray(args) && args.every((arg) => typeof arg === 'string'), 'args must be an array of flags');
  const running = binary ? undefined : (address ?? env('TEST_ADDRESS'));
  if (running) return new TestServer(running, `test-${randomBytes(8).toString('hex')}`);
  const daemon = await startDaemon(binary ?? findBinary(), args);
  return new TestServer(daemon.address, '', daemon);
}
