// SPDX-License-Identifier: Apache-2.0
import type {Call} from './call';
import type {LockSession} from './claim';
import {now} from './clock';
import {type Busy, type Holder, type Terms, termsOf, toMs} from './wire';

/** A busy response lists no more. */
const MAX_LISTED_HOLDERS = 16;
/** The store rounds a hold's age, on a clock of its own. */
const CLOCK_SLACK_MS = 20;

/** The attempts of one acquire whose outcome is unknown. The store may have granted any of them. */
export class Attempts {
  #first?: {sent: number; commandId?: string};
  #repeatable?: {session: LockSession; owner?: string; commandId?: string};

  /** Records an attempt that failed. `answeredIn`: its session, if the daemon has finished with it. */
  add({command, sent}: Pick<Call, 'command' | 'sent'>, answeredIn?: LockSession): void {
    if (!sent) return;
    const {owner, commandId} = termsOf(command) ?? {};
    this.#first ??= {sent, commandId};
    this.#repeatable = answeredIn && {session: answeredIn, owner, commandId};
  }

  /** The last attempt's command id, if this one can repeat it. Any daemon then returns that attempt's grant. */
  takeCommandId(session: LockSession, owner?: string): string | undefined {
    const last = this.#repeatable;
    this.#repeatable = undefined;
    return last?.session === session && last.owner === owner ? last.commandId : undefined;
  }

  /** Whether the key may be busy only because of a grant that never reached the application. */
  mayExplain(session: LockSession, {commandId, minHold}: Terms, {holders, holdersHidden}: Busy): boolean {
    const known = holders.map(({holdId}) => session.holds.get(holdId));
    if (known.some((hold) => hold && !hold.claims.size && !hold.used)) return true;
    const first = this.#first;
    // The daemon derives the owner from the resume secret and the command id.
    if (!first || (first.commandId === commandId && session.opened?.resumeSecret.length)) return false;
    if (holdersHidden || holders.length >= MAX_LISTED_HOLDERS) return true;
    if (!holders.length) return toMs(minHold) > 0;
    const mayBeOwn = ({client, heldFor}: Holder): boolean =>
      (!client?.pid || client.pid === process.pid) && heldFor !== null && toMs(heldFor) <= now() - first.sent + CLOCK_SLACK_MS;
    return holders.some((holder, index) => !known[index] && mayBeOwn(holder));
  }
}
