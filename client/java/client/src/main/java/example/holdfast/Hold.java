// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.AcquireRequest;
import holdfast.v1.Session.KnownHold;
import holdfast.v1.Session.ValidGrant;
import holdfast.v1.Types.Grant;
import holdfast.v1.Types.Mode;
import java.util.ArrayList;
import java.util.List;

/** One owner's share of one key in a session. Guarded by the session's monitor. */
final class Hold {
  final Grant grant;
  final HoldValidity validity;
  final List<HeldLock> locks = new ArrayList<>(1);
  long longestLease;
  long feed; // the interval of the progress heartbeat, or zero
  boolean used; // the application has had a lock on it, so its minimum hold applies
  int grants; // the daemon's count, which local reentries do not raise
  int returning; // unanswered releases and acknowledgements
  long minHoldEnd;
  long warnAt = BootClock.FOREVER; // of the default max hold
  boolean lostAtDaemon; // otherwise the daemon may still renew a hold that has expired on this clock
  boolean overdue; // it was dropped from the table, and one of its locks is still unreleased
  private final AcquireRequest terms;
  private final long grantedAt;
  private LossReason lossReason;
  private String lossDetail;

  Hold(Grant grant, AcquireRequest terms, long sent, long now) {
    this.grant = grant;
    this.terms = terms;
    grantedAt = now;
    validity = new HoldValidity(sent, now, grant);
  }

  boolean isLost() {
    return lossReason != null;
  }

  /** A new exception each time, because try-with-resources cannot suppress one in itself. */
  LockLostException loss() {
    return new LockLostException(grant.getKey(), lossReason, lossDetail);
  }

  void lose(LossReason reason, String detail) {
    if (!isLost()) {
      lossReason = reason;
      lossDetail = switch (reason) {
        case MAX_HOLD -> "it reached its max hold, 3 minutes by default; see LockOptions.withMaxHold";
        case OTHER_STORE -> "the session resumed at a daemon on another store; all addresses must share one store";
        default -> detail;
      };
      locks.forEach(lock -> lock.notifyLoss(loss()));
    }
  }

  boolean hasExpired(long now) {
    return isLost() && now >= validity.until();
  }

  /** Whether the hold already gives all that a reentry asks for. Otherwise the daemon must decide. */
  boolean covers(AcquireRequest asked) {
    boolean sameMode = switch (asked.getMode()) {
      case MODE_PERMIT -> grant.getMode() == Mode.MODE_PERMIT && asked.getLimit() == terms.getLimit();
      case MODE_SHARED -> grant.getMode() != Mode.MODE_PERMIT;
      default -> grant.getMode() == Mode.MODE_EXCLUSIVE;
    };
    return sameMode
        && Wire.nanos(asked.getLease()) <= longestLease
        && (Wire.nanos(asked.getFeed()) == 0 || feed > 0);
  }

  void check(long now) {
    if (now >= validity.until() && !locks.isEmpty()) {
      lose(validity.atMaxHold() ? LossReason.MAX_HOLD : LossReason.LEASE_EXPIRED, "no renewal was confirmed in time");
    }
  }

  KnownHold known(int unansweredReleases, long now) {
    KnownHold.Builder known = KnownHold.newBuilder()
        .setNamespace(grant.getNamespace())
        .setKey(grant.getKey())
        .setOwner(grant.getOwner())
        .setHoldId(grant.getHoldId())
        .setMode(grant.getMode())
        .setLimit(terms.getLimit())
        .setFeed(Wire.duration(feed))
        .setLease(Wire.duration(longestLease))
        .setCount(grants + unansweredReleases);
    if (grants > 0 && !isLost() && now < validity.until()) {
      ValidGrant.Builder valid = known.getValidBuilder()
          .setFencingToken(grant.getFencingToken())
          .setMinHoldRemaining(Wire.duration(Math.max(minHoldEnd - now, 0)))
          .setHeldFor(Wire.duration(now - grantedAt))
          .setNote(terms.getNote());
      if (validity.maxHoldEnd() < BootClock.FOREVER) {
        valid.setMaxHoldRemaining(Wire.duration(validity.maxHoldEnd() - now));
      }
    }
    return known.build();
  }
}
