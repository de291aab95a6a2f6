// SPDX-License-Identifier: Apache-2.0
export {Client, type Leadership} from './client';
export * from './errors';
export type {Lock} from './lock';
export type {Leader} from './observer';
export type {ClientOptions, Keys, LockOptions, PermitOptions, TlsOptions} from './options';
export type {Semaphore} from './semaphore';
