// SPDX-License-Identifier: Apache-2.0
export {Client, type Leadership, type Lock, type Semaphore} from './api';
export * from './errors';
export type {Leader} from './observer';
export type {ClientOptions, Keys, LockOptions, PermitOptions, TlsOptions} from './options';
