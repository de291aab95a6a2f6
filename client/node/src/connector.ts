// SPDX-License-Identifier: Apache-2.0
import {readFileSync} from 'node:fs';
import {isIP, type Socket} from 'node:net';
import {hostname} from 'node:os';
import type {ConnectionOptions} from 'node:tls';
import * as grpc from '@grpc/grpc-js';
import {checkNumber, checkOptions, expect, TLS_OPTIONS} from './arguments';
import {Candidates} from './candidates';
import {nextTick} from './clock';
import {type HoldfastError, InvalidArgumentError, UnauthenticatedError, UnavailableError} from './errors';
import type {ClientOptions, TlsOptions} from './options';
import type {Rpc} from './rpc';

const PRINTABLE_WORD = /^[!-~]+$/;
const UNIX = /^unix:\/\/\/./;
const TCP = /^(?:\[[\da-f:.]+\]|[^\s:/[\]]+):(\d+)$/i;
const LOOPBACK = /^(localhost|127(\.(25[0-5]|2[0-4]\d|1?\d?\d)){3}|\[::1\]):/i;

export interface Connection {
  address: string;
  /** Its candidate's place in the cycle. */
  turn: number;
  rpc: Rpc;
  /** Whether a daemon has completed the handshake. `connect` starts one if there is none. */
  isReady(connect?: boolean): boolean;
  /** Reports each change of `isReady`, which a GOAWAY makes false, and a failure to connect. Returns a function that ends the reports. */
  watch(listener: (ready: boolean) => void): () => void;
  /** Whether it has ever had a socket, so that a request may have left. */
  hasConnected(): boolean;
  /** Lets the process exit although calls are running. Absent if it has no socket. */
  unref?(): void;
  /** Breaks it, and with it any running call. */
  close(): void;
}

/** How to connect to the addresses of this process's test servers. */
export const testTransports = new Map<string, (turn: number) => Connection>();

const tokenFileErrors = new WeakSet<Error>();

/** Whether the token file was empty or unreadable, as it can be during a rotation. */
export function isTokenFileError(error: unknown): error is UnauthenticatedError {
  return error instanceof Error && tokenFileErrors.has(error);
}

/** The variable `HOLDFAST_<name>`. An empty one counts as unset. */
export function env(name: string): string | undefined {
  return process.env[`HOLDFAST_${name}`] || undefined;
}

/** Holds the credentials, dials the candidates, and knows where the next session begins. */
export class Connector {
  readonly addresses: readonly string[];
  readonly timeoutMs: number;
  /** Whether any daemon has ever responded. */
  reached = false;
  readonly #tls?: TlsOptions;
  readonly #token?: string;
  readonly #tokenFile?: string;
  readonly #candidates: Candidates;
  #turn = 0;
  /** The connection of the last session, for the next. */
  #spare?: Connection;
  #closed = false;

  constructor(options: ClientOptions) {
    checkTypes(options);
    const address = options.address ?? env('ADDRESS') ?? '127.0.0.1:7420';
    this.addresses = String(address).split(',').map((part) => part.trim().replace(/^unix:\/(?!\/)/, 'unix:///'));
    this.timeoutMs = checkNumber('connectTimeoutMs', options.connectTimeoutMs ?? 5000, 1, 2 ** 31 - 1);
    this.#token = options.authToken ?? env('AUTH_TOKEN');
    this.#tokenFile = options.authTokenFile ?? (options.authToken === undefined ? env('AUTH_TOKEN_FILE') : undefined);
    const {ca = env('TLS_CA'), cert = env('TLS_CERT'), key = env('TLS_KEY'), serverName = env('TLS_SERVER_NAME')} =
      options.tls ?? {};
    if (options.tls || ca || cert || key) this.#tls = {ca, cert, key, serverName};
    for (const each of this.addresses) this.#checkAddress(each);
    this.#candidates = new Candidates(this.addresses);
  }

  /** How many attempts it takes to try every daemon. While none responds, gRPC itself tries all IP addresses of a name. */
  get round(): number {
    return this.reached ? this.#candidates.count : this.addresses.length;
  }

  /** One address's share of the connect timeout. */
  get attemptMs(): number {
    return Math.max(this.timeoutMs / this.addresses.length, Math.min(this.timeoutMs, 1000));
  }

  /** Whether the first address is on this machine. */
  get hasLocal(): boolean {
    return UNIX.test(this.addresses[0]) || LOOPBACK.test(this.addresses[0]);
  }

  /** Where the next session or observer begins. */
  get turn(): number {
    return this.#turn;
  }

  /** Whether a call that failed so is tried again. */
  isTransient(error: unknown): error is HoldfastError {
    return error instanceof UnavailableError || (this.reached && isTokenFileError(error));
  }

  prefer(turn: number): void {
    if (turn !== this.#turn) this.#dropSpare();
    this.#turn = turn;
  }

  /** Makes the next session begin after this connection's candidate, unless it begins elsewhere already. */
  avoid({turn}: Connection): void {
    if (turn === this.#turn) this.prefer(turn + 1);
  }

  /** The connection for a new session, which the caller closes or gives to `keep`. */
  connect(): Connection {
    if (!this.#spare?.isReady()) this.#dropSpare();
    const connection = this.#spare ?? this.dial(this.#turn);
    this.#spare = undefined;
    return connection;
  }

  /** Takes a connection without calls, so that a client whose sessions are short need not connect for each. */
  keep(connection: Connection): void {
    if (this.#closed || this.#spare || connection.turn !== this.#turn) connection.close();
    else this.#spare = connection;
  }

  /** Keeps no more connections. */
  close(): void {
    this.#closed = true;
    this.#dropSpare();
  }

  /** A new connection, which the caller closes. */
  dial(turn: number): Connection {
    const {address, target, host} = this.#candidates.at(turn);
    const testTransport = testTransports.get(address);
    if (testTransport) return testTransport(turn);
    const tls = UNIX.test(address) ? undefined : this.#tls;
    const serverName = tls && (tls.serverName || host);
    const sockets = new Set<Socket>();
    let connected = false;
    let closed = false;
    const tracked = trackSockets(credentials(tls), (socket) => {
      if (closed) return void socket.destroy(); // gRPC cannot cancel a TCP handshake.
      connected = true;
      socket.unref(); // A TLS handshake with a frozen daemon would keep the process alive.
      sockets.add(socket.once('close', () => sockets.delete(socket)));
    });
    const rpc = new grpc.Client(target, tracked, {
      'grpc.enable_http_proxy': 0,
      'grpc.enable_retries': 0,
      // A message that fits into this buffer is reported as sent while it still waits there.
      'grpc.per_rpc_retry_buffer_size': 0,
      'grpc.enable_channelz': 0,
      'grpc.service_config_disable_resolution': 1,
      'grpc.max_receive_message_length': 64 << 20,
      // A shared subchannel would hand back the connection that has just failed.
      'grpc.use_local_subchannel_pool': 1,
      ...(host && {'grpc.default_authority': address}),
      ...(serverName && {'grpc.ssl_target_name_override': serverName}),
    });
    return {
      address,
      turn,
      rpc,
      ...readiness(rpc.getChannel()),
      hasConnected: () => connected,
      unref: () => sockets.forEach((socket) => socket.unref()),
      close(): void {
        closed = true;
        for (const socket of sockets) socket.destroy();
        rpc.close();
      },
    };
  }

  /** Adds advice to the error with which a call gives up, if no daemon has ever responded. */
  explain(error: HoldfastError): HoldfastError {
    if (this.reached) return error;
    const message = `no daemon is available at ${this.addresses.join(', ')}: start holdfastd, or set HOLDFAST_ADDRESS (${error.message})`;
    return new UnavailableError(message, error.reason, error.retryAfterMs);
  }

  /** The metadata for one new call. */
  metadata(): grpc.Metadata {
    const metadata = new grpc.Metadata();
    metadata.set('holdfast-client-pid', String(process.pid));
    const host = hostname();
    if (PRINTABLE_WORD.test(host)) metadata.set('holdfast-client-host', host);
    if (!this.#token && !this.#tokenFile) return metadata;
    let token = this.#token ?? '';
    try {
      if (this.#tokenFile) token = readFileSync(this.#tokenFile, 'utf8');
    } catch (error) {
      throw this.#tokenError(`cannot read the token file: ${(error as Error).message}`);
    }
    // gRPC's own check would put the token into its message.
    if (!PRINTABLE_WORD.test(token.trim())) throw this.#tokenError('the bearer token is empty or not printable ASCII');
    metadata.set('authorization', `Bearer ${token.trim()}`);
    return metadata;
  }

  #dropSpare(): void {
    this.#spare?.close();
    this.#spare = undefined;
  }

  #tokenError(message: string): UnauthenticatedError {
    const error = new UnauthenticatedError(message);
    if (this.#tokenFile) tokenFileErrors.add(error);
    return error;
  }

  #checkAddress(address: string): void {
    if (UNIX.test(address)) return;
    const port = Number(TCP.exec(address)?.[1]);
    if (!(port > 0 && port < 65536)) {
      throw new InvalidArgumentError(`invalid address ${JSON.stringify(address)}: use HOST:PORT or unix:///path`);
    }
    if ((this.#token || this.#tokenFile) && !this.#tls && !LOOPBACK.test(address)) {
      throw new InvalidArgumentError(`a bearer token needs TLS to reach ${address}: set tls.ca or HOLDFAST_TLS_CA`);
    }
  }
}

function readiness(channel: grpc.ChannelInterface): Pick<Connection, 'isReady' | 'watch'> {
  const {READY, SHUTDOWN, TRANSIENT_FAILURE} = grpc.connectivityState;
  const listeners = new Set<(ready: boolean) => void>();
  const follow = (before?: grpc.connectivityState): void => {
    const state = channel.getConnectivityState(false);
    if (state === SHUTDOWN) return;
    channel.watchConnectivityState(state, Infinity, () => follow(state));
    // Deferred, because a listener may close the channel, which is in the middle of a change.
    if (state === READY || before === READY || state === TRANSIENT_FAILURE) for (const listener of listeners) nextTick(listener, state === READY);
  };
  follow();
  return {
    isReady: (connect = false) => channel.getConnectivityState(connect) === READY,
    watch(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}

/** `false`, as from `condition && path`, counts as no value. */
function checkTypes({address, authToken, authTokenFile, tls}: ClientOptions): void {
  expect([address ?? ''].flat().every((each) => typeof each === 'string' || (each as unknown) instanceof URL), 'address must be a string or an array of strings');
  expect(typeof (authToken || '') === 'string', 'authToken must be a string');
  if (tls && (tls as unknown) !== true) checkOptions(tls, TLS_OPTIONS);
  expect(typeof (tls?.serverName || '') === 'string', 'tls.serverName must be a string');
  for (const [name, path] of Object.entries<unknown>({authTokenFile, 'tls.ca': tls?.ca, 'tls.cert': tls?.cert, 'tls.key': tls?.key})) {
    const isPath = typeof path === 'string' ? !path.includes('-----BEGIN') : !path || path instanceof URL;
    expect(isPath, `${name} must be the path of a file`);
  }
}

function credentials(tls?: TlsOptions): grpc.ChannelCredentials {
  if (!tls) return grpc.credentials.createInsecure();
  const read = (path?: string): Buffer | null => (path ? readFileSync(path) : null);
  try {
    return withoutIpAsServerName(grpc.credentials.createSsl(read(tls.ca), read(tls.key), read(tls.cert)));
  } catch (error) {
    throw new InvalidArgumentError(`invalid TLS configuration: ${(error as Error).message}`);
  }
}

/** grpc-js sends an IP address as the server name (SNI), which Node refuses. The certificate is still checked against that address. */
function withoutIpAsServerName(channel: grpc.ChannelCredentials): grpc.ChannelCredentials {
  const create = channel._createSecureConnector.bind(channel);
  channel._createSecureConnector = (...parameters) => {
    const connector = create(...parameters);
    const {connectionOptions: options} = connector as {connectionOptions?: ConnectionOptions};
    if (options?.servername && isIP(options.servername)) delete options.servername;
    return connector;
  };
  return channel;
}

/** The credentials' connector is the only place where grpc-js exposes a channel's sockets. */
function trackSockets(channel: grpc.ChannelCredentials, onSocket: (socket: Socket) => void): grpc.ChannelCredentials {
  const create = channel._createSecureConnector.bind(channel);
  channel._createSecureConnector = (...parameters) => {
    const connector = create(...parameters);
    const connect = connector.connect.bind(connector);
    connector.connect = (socket) => {
      onSocket(socket);
      return connect(socket);
    };
    return connector;
  };
  return channel;
}
