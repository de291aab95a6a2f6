// SPDX-License-Identifier: Apache-2.0
export {Client, type Leadership, type Lock, type Semaphore, type SessionlessLock} from './api';
export * from './errors';
export type {Leader} from './observer';
export type {ClientOptions, Keys, LeadOptions, LockOptions, PermitOptions, RenewOptions, SessionlessOptions, TlsOptions} from './options';
export type {ClientInfo, Holder, KeyState, Waiter} from './state';
