// SPDX-License-Identifier: Apache-2.0
import type {Client as ClientInterface} from './api';
import {Client as Implementation} from './client';
import type {ClientOptions} from './options';

export type {Leadership, Lock, Semaphore, SessionlessLock} from './api';
export * from './errors';
export type {Leader} from './observer';
export type {ClientOptions, Keys, LeadOptions, LockOptions, PermitOptions, RenewOptions, SessionlessOptions, TlsOptions} from './options';
export type {ClientInfo, Holder, KeyState, Waiter} from './state';

/** A connection to Holdfast. Create one per process: it connects on first use, and all its locks share a session. */
// eslint-disable-next-line @typescript-eslint/no-empty-object-type -- An application could not augment a type alias.
export interface Client extends ClientInterface {}
export const Client: {new (options?: ClientOptions): Client; readonly prototype: Client} = Implementation;
