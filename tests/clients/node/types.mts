// SPDX-License-Identifier: Apache-2.0
// Must compile against the installed package.
import {Client, type Keys, type Leadership, type Lock, type LockOptions, type Semaphore} from 'holdfast-client';
import {startServer} from 'holdfast-client/testing';

/** What an object literal can have. A type with private members cannot be assigned from it. */
type Fake<T> = {[Name in keyof T]: T[Name]};

export function mock(fakes: [Fake<Client>, Fake<Lock>, Fake<Leadership>, Fake<Semaphore>]): [Client, Lock, Leadership, Semaphore] {
  return fakes;
}

export class Subclass extends Client {
  override acquire(keys: Keys, options?: LockOptions): Promise<Lock> {
    return super.acquire(keys, options);
  }
}

export async function narrow(value: unknown): Promise<Client> {
  await using server = await startServer();
  return value instanceof Client ? value : server.client();
}
