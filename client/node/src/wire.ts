// SPDX-License-Identifier: Apache-2.0
// The protocol's messages, with the fields that this library uses.
import {Root} from 'protobufjs/light';
import schema from './schema.json';

type Int64 = number | {toNumber(): number};

export interface Duration {
  seconds: Int64;
  nanos: number;
}

export interface Terms {
  namespace?: string;
  owner?: string;
  lease?: Duration;
  wait?: Duration;
  maxHold?: Duration;
  minHold?: Duration;
  feed?: Duration;
  ordering?: number;
  note?: string;
  traceparent?: string;
  commandId?: string;
}

export interface KeyAndMode {
  key: string;
  mode: number;
  limit?: number;
}

export interface HoldName {
  namespace: string;
  key: string;
  owner: string;
  holdId: string;
}

export interface Command {
  requestId?: number;
  acquire?: Terms & KeyAndMode & {waitedBefore?: Duration; newOwner?: boolean};
  acquireAll?: Terms & {keys: KeyAndMode[]};
  release?: HoldName & {commandId: string; nested: boolean; undo: boolean};
  feed?: {holdId: string};
  lostAck?: {holdId: string};
  cancel?: {cancelledRequestId: number};
  ping?: object;
  detach?: object;
}

export interface LeaseTerms {
  lease: Duration | null;
  waited: Duration | null;
  maxHoldRemaining: Duration | null;
  safetyMargin: Duration | null;
}

export interface Grant extends HoldName, LeaseTerms {
  mode: number;
  fencingToken: Int64;
  holdCount: number;
  leaseClass: number;
}

export interface Failure {
  code: number;
  reason?: number;
  message: string;
  retryAfter?: Duration | null;
}

interface Party {
  note: string;
  mode: number;
  client: {name: string; host: string; pid: number; principal: string; daemonId: string} | null;
}

export interface Holder extends Party {
  holdId: string;
  fencingToken: Int64;
  heldFor: Duration | null;
  expiresIn: Duration | null;
}

export interface Waiter extends Party {
  waitingFor: Duration | null;
}

export interface Busy {
  reason: number;
  holders: Holder[];
  holdersHidden: boolean;
}

export interface AcquireResponse extends Busy {
  grant: Grant | null;
}

export interface Reply {
  requestId: Int64;
  acquire: AcquireResponse | null;
  acquireAll: (Busy & {grants: Grant[]; busyKey: string}) | null;
  error: Failure | null;
}

export interface Pong {
  requestId: Int64;
  validFor: Duration | null;
  classes: {leaseClass: number; validFor: Duration | null; safetyMargin: Duration | null}[];
}

export interface Lost {
  holdId: string;
  reason: number;
}

export interface Opened {
  sessionId: string;
  daemonId: string;
  resumeSecret: Uint8Array;
  ttl: Duration | null;
  lease: Duration | null;
  safetyMargin: Duration | null;
  kept: Grant[];
  lost: Lost[];
  features: string[];
  direct: boolean;
  storeId: Uint8Array;
  defaultMaxHold: Duration | null;
}

export interface SessionResponse {
  events: {
    opened: Opened | null;
    reply: Reply | null;
    pong: Pong | null;
    lost: Lost | null;
    draining: object | null;
    detached: object | null;
    health: {status: number; daemonId: string} | null;
  }[];
}

export interface WatchResponse {
  events: {kind: number; key: string; holdId: string}[];
}

export interface InspectResponse {
  state: {free: boolean; holders: Holder[]; holderCount: number; waiters: Waiter[]; queueLength: number} | null;
}

const root = Root.fromJSON(schema);

export type Method<Response> = [path: string, encode: (request: object) => Buffer, decode: (bytes: Buffer) => Response];

export function method<Response>(name: string, service = 'LockService', path = `/holdfast.v1.${service}/${name}`): Method<Response> {
  const request = root.lookupType(`${name}Request`);
  const response = root.lookupType(`${name}Response`);
  return [
    path,
    (message) => request.encode(message).finish() as Buffer,
    (bytes) => response.decode(bytes) as Response,
  ];
}

/** Maps an enum's numbers to names without the prefix. Values of a newer daemon become `UNSPECIFIED`. */
function names(type: string, prefix: string): (value?: number) => string {
  const values: Partial<Record<number, string>> = root.lookupEnum(type).valuesById;
  return (value = 0) => values[value]?.slice(prefix.length) ?? 'UNSPECIFIED';
}

export const SESSION = method<SessionResponse>('Session');
export const WATCH = method<WatchResponse>('Watch');
export const INSPECT = method<InspectResponse>('Inspect');
export const ACQUIRE = method<AcquireResponse>('Acquire');
export const RENEW = method<LeaseTerms>('Renew');
export const RELEASE = method<unknown>('Release');
export const WHO_AM_I = method<unknown>('WhoAmI');
export const HEALTH_CHECK = method<{status: number}>('HealthCheck', 'Health', '/grpc.health.v1.Health/Check');
export const HEALTH_REQUEST = {service: 'holdfast.v1.LockService'};
export const servingStatus = names('HealthCheckResponse.ServingStatus', '');
export const healthStatus = names('HealthStatus', 'HEALTH_STATUS_');
export const lossReason = names('LossReason', 'LOSS_REASON_');
export const errorReason = names('ErrorReason', 'ERROR_REASON_');
export const busyReason = names('NotAcquiredReason', 'NOT_ACQUIRED_REASON_');
export const eventKind = names('WatchEventKind', 'WATCH_EVENT_KIND_');
export const MODES = {exclusive: 1, shared: 2, permit: 3};
export const ORDERINGS = {fifo: 1, barging: 2};
export const MAX_WAIT_MS = 24 * 3_600_000;
/** How many holds, and how many commands, a resume can carry. */
export const MAX_RESUMED = 4096;

/** The terms of an acquire; `undefined` for any other command. */
export function termsOf({acquire, acquireAll}: Command): Terms | undefined {
  return acquire ?? acquireAll;
}

export function keysOf({acquire, acquireAll}: Command): KeyAndMode[] {
  return acquire ? [acquire] : (acquireAll?.keys ?? []);
}

export function sizeOf(command: Command): number {
  const [, encode] = SESSION;
  return encode({commands: [command]}).length;
}

export function decodeFailure(bytes: Buffer): Failure {
  return root.lookupType('Error').decode(bytes) as unknown as Failure;
}

export function toNumber(value: Int64): number {
  return typeof value === 'number' ? value : value.toNumber();
}

export function toMs(duration?: Duration | null): number {
  return duration ? toNumber(duration.seconds) * 1000 + duration.nanos / 1e6 : 0;
}

export function toDuration(ms: number): Duration {
  return {seconds: Math.floor(ms / 1000), nanos: Math.floor((ms % 1000) * 1e6)};
}
