// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Types;
import java.util.Arrays;

/** Why a lock was lost. */
public enum LossReason {
  /** No renewal was confirmed in time. */
  LEASE_EXPIRED,
  /** The lock reached its max hold. */
  MAX_HOLD,
  /** An operator released it. */
  FORCED,
  /** Its record was deleted, evicted or expired early. */
  STORE_LOST_IT,
  /** Another stream resumed the session. */
  TAKEN_OVER,
  /** The holder missed its progress heartbeat. */
  FEED_MISSED,
  /** The session ended. */
  SESSION_CLOSED,
  /** The daemon shut down. */
  DRAINED,
  /** A reason that is newer than this library. */
  UNSPECIFIED,
  /** The session was resumed at a daemon that uses another store. */
  OTHER_STORE;

  static LossReason of(Types.LossReason wire) {
    return Arrays.stream(values())
        .filter(reason -> wire.name().equals("LOSS_REASON_" + reason))
        .findAny()
        .orElse(UNSPECIFIED);
  }
}
