// SPDX-License-Identifier: Apache-2.0
// The responses of the console's API, for the type checker. Times are in seconds.

// ---- Built by console_json.cc

export interface Sample {
  age: number;
  holds: number;
  waiters: number;
  acquired: number;
  notAcquired: number;
  lost: number;
  waitSeconds: number | null;
  storeSeconds: number | null;
}

export interface Incident {
  event: HistoryEvent;
  namespace?: string;
  key?: string;
}

export interface Status {
  host: string;
  daemonId: string;
  version: string;
  store: string;
  defaultNamespace: string;
  namespaces: string[];
  hasPolicy: boolean;
  authenticated: boolean;
  principal: string;
  checks: {name: string; failure: string}[];
  samples: Sample[];
  incidents: Incident[];
}

/** The losses at other daemons. Those older than `gapAge` may be incomplete. */
export interface Losses {
  ages: number[];
  gapAge?: number;
}

export interface Lock {
  key: string;
  mode: string;
  heldFor: number | null;
  expiresIn: number | null;
  waiters: number;
  holderCount: number;
  blockers: Blocker[];
  holders: {owner: string; client?: Client; note: string; traceparent: string; foreign: boolean}[];
}

export interface LockList {
  locks: Lock[];
  truncated: boolean;
}

export interface SessionList {
  sessions: Session[];
  truncated: boolean;
}

// ---- Messages of proto/holdfast/v1 in protobuf's JSON form, which omits default values

type Duration = string;

export interface Client {
  name?: string;
  host?: string;
  pid?: number;
  principal?: string;
  peer?: string;
  daemonId?: string;
  daemonHost?: string;
  daemonGone?: boolean;
}

export interface Daemon {
  daemonId: string;
  state?: string;
  host?: string;
  version?: string;
  adminAddress?: string;
  settings?: Record<string, string>;
  holds?: number;
  waiters?: number;
  sinceHeartbeat?: Duration;
}

export interface DaemonList {
  daemons: Daemon[];
  daemonId: string;
  truncated?: boolean;
}

export interface HistoryEvent {
  client?: Client;
  kind: string;
  age?: Duration;
  lossReason?: string;
  notAcquiredReason?: string;
  errorReason?: string;
  result?: {exitCode?: number};
  ownerFingerprint?: string;
  note?: string;
  traceparent?: string;
  clientName?: string;
  heldFor?: Duration;
  principal?: string;
}

export interface Blocker {
  kind: string;
  endsWithin?: Duration;
  message: string;
}

export interface Holder {
  ownerFingerprint?: string;
  holdId?: string;
  note?: string;
  traceparent?: string;
  client?: Client;
  heldFor?: Duration;
  expiresIn?: Duration;
  maxHoldRemaining?: Duration;
  minHoldRemaining?: Duration;
  holdCount?: number;
  fencingToken?: string;
  hasSession?: boolean;
  foreign?: boolean;
}

export interface Waiter {
  daemon?: string;
  client?: Client;
  ownerFingerprint?: string;
  note?: string;
  waitingFor?: Duration;
  givesUpIn?: Duration;
}

export interface InspectResponse {
  state: {
    free?: boolean;
    mode?: string;
    limit?: number;
    holders?: Holder[];
    holderCount?: number;
    waiters?: Waiter[];
    queueLength?: number;
    blockers?: Blocker[];
  };
  history?: HistoryEvent[];
}

export interface SessionKey {
  namespace: string;
  key: string;
}

export interface Session {
  sessionId: string;
  client?: Client;
  heldKeys?: SessionKey[];
  awaitedKeys?: SessionKey[];
  clientName?: string;
  principal?: string;
  peer?: string;
  age?: Duration;
  sinceLastPing?: Duration;
  holds?: number;
  waiting?: number;
  connected?: boolean;
  closing?: boolean;
}

export interface ForceReleaseResponse {
  ended?: number;
  freeWithin?: Duration;
  holders?: Holder[];
}

export interface DiagnoseResponse {
  findings?: {severity: string; check: string; message: string; subject?: string; why?: string; fix?: string}[];
}
