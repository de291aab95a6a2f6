// SPDX-License-Identifier: Apache-2.0
// The enclosing `withLock` and `lead` calls. Parallel children and callbacks of unrelated requests see them too, so they
// never let an acquire past a holder: they only name its owner, and explain a wait that does not end.
import {AsyncLocalStorage} from 'node:async_hooks';
import type {Lock} from './api';
import type {LockOptions} from './options';

/** The owner of a call chain, with the keys that it waits for or has not released. */
export interface Owner {
  readonly id: string;
  readonly keys: Set<string>;
}

export interface Scope {
  readonly client: object;
  readonly lock: Lock;
  readonly ownerId: string;
  readonly mode: LockOptions['mode'];
  /** Unset if the lock's owner must not be lent. */
  readonly owner?: Owner;
  /** A term of `lead`, which only explains a wait. */
  readonly isTerm?: boolean;
  lent?: boolean;
}

export interface Loan {
  readonly owner: Owner;
  readonly end: () => void;
}

const storage = new AsyncLocalStorage<Scope[]>();

/** The scopes whose locks are held, the innermost last. */
export function enclosing(): Scope[] {
  return storage.getStore()?.filter(({lock}) => lock.held) ?? [];
}

export function runIn<T>(scopes: Scope[], work: () => T): T {
  return storage.run(scopes, work);
}

/** Takes the scope's owner for `keys`, unless another child has it or it would re-enter one of them. */
export function borrow(scope: Scope | undefined, keys: readonly string[], uses: (owner: string, key: string) => boolean): Loan | undefined {
  const owner = scope?.owner;
  if (!owner || scope.lent || !scope.lock.held) return undefined;
  if (keys.some((key) => owner.keys.has(key) || uses(owner.id, key))) return undefined;
  scope.lent = true;
  for (const key of keys) owner.keys.add(key);
  const end = (): void => {
    scope.lent = false;
    for (const key of keys) owner.keys.delete(key);
  };
  return {owner, end};
}

/** The owner of a scope that reads all the keys, if the acquire only reads them too. */
export function enclosingReader(scopes: Scope[], keys: readonly string[], {mode, owner}: LockOptions): string | undefined {
  if (mode !== 'shared' || owner) return undefined;
  return scopes.find((scope) => scope.mode === mode && scope.lock.held && keys.every((key) => scope.lock.keys.includes(key)))?.ownerId;
}

/** A key for which the acquire has to wait until one of the scopes ends. */
export function blockedKey(scopes: Scope[], keys: readonly string[], {mode, limit, owner}: LockOptions): string | undefined {
  return keys.find((key) => scopes.some(({lock, ownerId, mode: outerMode}) => {
    const compatible = mode === outerMode && (mode === 'shared' || (mode === 'permit' && limit !== 1));
    return !compatible && owner !== ownerId && lock.held && lock.keys.includes(key);
  }));
}
