// SPDX-License-Identifier: Apache-2.0

export interface TlsOptions {
  /** Path of the CA bundle that verifies the daemon. Default: `HOLDFAST_TLS_CA`, or Node's root certificates. */
  ca?: string;
  /** Path of the client certificate. Default: `HOLDFAST_TLS_CERT`. */
  cert?: string;
  /** Path of its private key. Default: `HOLDFAST_TLS_KEY`. */
  key?: string;
  /** The name expected in the daemon's certificate. Default: `HOLDFAST_TLS_SERVER_NAME`, or the host. */
  serverName?: string;
}

export interface ClientOptions {
  /** `HOST:PORT` or `unix:///path`, of daemons on one store. Default: `HOLDFAST_ADDRESS`, or `127.0.0.1:7420`. */
  address?: string | readonly string[];
  /** Default: `HOLDFAST_NAMESPACE`, or the daemon's. */
  namespace?: string;
  /** Shown by `holdfast sessions`. */
  name?: string;
  /**
   * How long a silent client keeps its locks, from 2 s to 10 min. Default: 10 s. With 0 on a direct connection, a process
   * whose event loop is blocked keeps its keys until it releases them, ends, or reaches their max hold.
   */
  ttlMs?: number;
  /**
   * How long the session can be resumed after its connection breaks, from 2 s to 10 min. A killed client's keys wait as long.
   * Default: the remaining TTL, or the remaining lease on a direct connection. 0 means `releaseOnDisconnect`.
   */
  reconnectGraceMs?: number;
  /**
   * A broken connection loses the locks and frees their keys at once, so a killed remote client's keys do not wait for the TTL.
   * Another owner can then start before this one has stopped. Default: false.
   */
  releaseOnDisconnect?: boolean;
  /** The default of a lock's `maxHoldMs`; 0 means no limit. Default: the daemon's, 3 minutes. */
  maxHoldMs?: number;
  /** Default: 5 s. */
  connectTimeoutMs?: number;
  /**
   * A release checks the lock's validity and resolves, without waiting for the daemon. This client's later calls follow it,
   * but another process can find the key busy for one more round trip. Default: false.
   */
  backgroundRelease?: boolean;
  /** Enables TLS on TCP addresses. So do the CA and certificate variables. */
  tls?: TlsOptions;
  /** A bearer token. Default: `HOLDFAST_AUTH_TOKEN`. */
  authToken?: string;
  /** A file with the token, read for each new stream. Wins over `authToken`. Default: `HOLDFAST_AUTH_TOKEN_FILE`. */
  authTokenFile?: string;
}

export interface LockOptions {
  /** How long to wait for a busy lock. Default: no limit. */
  waitMs?: number;
  /** Cancels the acquire, leaving nothing held. It has no effect once the lock is granted. */
  signal?: AbortSignal;
  /** `shared` is the read side of a read-write lock; for `permit`, prefer `Client.semaphore`. Default: `exclusive`. */
  mode?: 'exclusive' | 'shared' | 'permit';
  /** The number of permits. */
  limit?: number;
  /** How long the store keeps the lock if renewal stops. Default: 30 s. */
  leaseMs?: number;
  /** The lock is lost after this time; 0 means no limit. Default: the client's. */
  maxHoldMs?: number;
  /** The key stays taken this long after the grant, even if it is released earlier. */
  minHoldMs?: number;
  /** The lock is lost unless `heartbeat()` is called at least this often. */
  heartbeatMs?: number;
  /** Default: the daemon's. */
  ordering?: 'fifo' | 'barging';
  /** Another lock's `owner`, to acquire on its behalf. Default: a new owner, or that of the enclosing `withLock` for another key. */
  owner?: string;
  /** Shown by `holdfast inspect`. */
  note?: string;
  /** The call is no part of an enclosing `withLock`: it is a new owner, and never a `SelfWaitError`. */
  independent?: boolean;
}

export type PermitOptions = Omit<LockOptions, 'mode' | 'limit' | 'owner' | 'independent'>;

/** `leaseMs` is how long the lock lasts unless it is renewed, at most the daemon's `--max-lease`. */
export type SessionlessOptions = Omit<LockOptions, 'minHoldMs' | 'heartbeatMs' | 'owner'>;

/** `leaseMs` counts from now, and defaults to the acquire's. */
export type RenewOptions = Pick<LockOptions, 'leaseMs' | 'signal'>;

/** `signal` cancels the loop. */
export type LeadOptions = Pick<LockOptions, 'signal' | 'leaseMs' | 'heartbeatMs'>;

/** One key, or up to 16 that are acquired all or nothing. */
export type Keys = string | readonly string[];
