// SPDX-License-Identifier: Apache-2.0
import {warn} from './arguments';
import type {Claim} from './claim';
import type {Release} from './operations';
import type {Session} from './session';

const MAX_UNANSWERED = 1024;

/** A client's background releases that have no response yet. */
export class BackgroundReleases {
  readonly #unanswered = new Map<Claim, Promise<void>>();

  constructor(private readonly enabled: boolean) {}

  get size(): number {
    return this.#unanswered.size;
  }

  /** Returns false if the caller has to wait for the releases itself. */
  adopt(claim: Claim, releases: Release[]): boolean {
    if (!this.enabled || !releases.length || this.size >= MAX_UNANSWERED) return false;
    this.#unanswered.set(claim, Promise.allSettled(releases).then((outcomes) => {
      this.#unanswered.delete(claim);
      for (const outcome of outcomes) {
        const problem = outcome.status === 'rejected' ? `failed: ${outcome.reason}` : outcome.value.delayedBy && `is delayed: ${outcome.value.delayedBy.message}`;
        if (problem) warn(`the background release of ${JSON.stringify(claim.holds[0].grant.key)} ${problem}`);
      }
    }));
    return true;
  }

  /** Settles after the releases of these keys, other than those on `except`. It is `undefined` if there are none. */
  of(keys: readonly string[], except?: Session): Promise<unknown> | undefined {
    const earlier = [...this.#unanswered]
      .filter(([{session, holds}]) => session !== except && holds.some(({grant}) => keys.includes(grant.key)));
    return earlier.length ? Promise.all(earlier.map(([, answered]) => answered)) : undefined;
  }
}
