// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.AcquireRequest;
import holdfast.v1.Session.KnownHold;
import holdfast.v1.Session.Lost;
import holdfast.v1.Session.SessionOpened;
import holdfast.v1.Types.Grant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** A session's holds, and the locks that share them. Guarded by the session's monitor. */
final class HoldTable {
  private record Name(String owner, String key) {
    Name(Grant grant) {
      this(grant.getOwner(), grant.getKey());
    }
  }

  private final Map<String, Hold> byId = new HashMap<>();
  private final Map<Name, Hold> byName = new HashMap<>();
  private final CallTable calls;
  private final Warnings warnings;
  private long defaultLease;
  private long defaultMaxHold;
  private boolean outlastsStalls;
  private long overdue;

  HoldTable(CallTable calls, Warnings warnings) {
    this.calls = calls;
    this.warnings = warnings;
  }

  /** The holds as a resume lists them. */
  List<KnownHold> known(long now) {
    Map<Hold, Integer> releases = new HashMap<>();
    calls.releases().forEach(call -> releases.merge(call.hold, 1, Integer::sum));
    return all().stream().map(hold -> hold.known(releases.getOrDefault(hold, 0), now)).toList();
  }

  void onOpened(SessionOpened opened, SessionTerms terms, long sent, long now) {
    defaultLease = Wire.nanos(opened.getLease());
    defaultMaxHold = Wire.nanos(opened.getDefaultMaxHold());
    outlastsStalls = terms.outlastsStalls();
    for (Grant kept : opened.getKeptList()) {
      Hold hold = get(kept.getHoldId());
      if (hold != null && !hold.isLost()) {
        hold.validity.regrant(sent, now, kept);
      }
    }
    opened.getLostList().forEach(this::onLost);
  }

  void onLost(Lost lost) {
    Hold hold = get(lost.getHoldId());
    if (hold != null) {
      hold.lostAtDaemon = true;
      hold.lose(LossReason.of(lost.getReason()), "");
    }
  }

  Collection<Hold> all() {
    return byId.values();
  }

  /** Returns null for an unknown id. */
  Hold get(String holdId) {
    return byId.get(holdId);
  }

  /** Counts a grant, which either begins a hold or reenters one. */
  Hold add(Grant grant, AcquireRequest terms, long sent, long now) {
    Hold hold = byId.computeIfAbsent(grant.getHoldId(), id -> new Hold(grant, terms, sent, now));
    hold.validity.regrant(sent, now, grant);
    hold.grants++;
    hold.feed = hold.feed > 0 ? hold.feed : Wire.nanos(terms.getFeed());
    hold.longestLease = Math.max(hold.longestLease, terms.hasLease() ? Wire.nanos(terms.getLease()) : defaultLease);
    hold.minHoldEnd = Math.max(hold.minHoldEnd, now + Wire.nanos(terms.getMinHold()));
    if (defaultMaxHold > 0 && grant.getHoldCount() == 1 && !terms.hasMaxHold()) {
      hold.warnAt = hold.validity.maxHoldEnd() - defaultMaxHold / 5;
      if (Wire.nanos(terms.getLease()) > defaultMaxHold) {
        warnings.longLease(grant.getKey());
      }
    }
    byName.put(new Name(grant), hold);
    return hold;
  }

  /** Adds the lock to its owner's holds if they cover its request, and throws if one of them is lost. */
  boolean reenter(HeldLock lock, long now) {
    AcquireRequest terms = lock.request.terms();
    for (String key : lock.keys()) {
      Hold hold = byName.get(new Name(terms.getOwner(), key));
      if (hold == null || hold.locks.isEmpty() || !hold.covers(terms)) {
        return false;
      }
      lock.holds.add(hold);
    }
    LockLostException loss = lossOf(lock, now);
    if (loss != null) {
      throw loss;
    }
    lock.holds.forEach(hold -> hold.locks.add(lock));
    return true;
  }

  boolean ownerHas(String owner, String key) {
    return byName.containsKey(new Name(owner, key));
  }

  /** Returns null if the lock is valid. For scoped work, a real loss takes precedence over a closed client. */
  LockLostException lossOf(HeldLock lock, long now) {
    if (lock.revoked && !lock.request.scoped()) {
      return revocation(lock);
    }
    for (Hold hold : lock.holds) {
      check(hold, now);
      if (hold.isLost()) {
        return hold.loss();
      }
    }
    return lock.revoked ? revocation(lock) : null;
  }

  /** Releases the grants that no other lock needs. Returns the calls that are worth waiting for. */
  List<Call> release(HeldLock lock, boolean unused, long now) {
    List<Call> releases = new ArrayList<>(1);
    for (Hold hold : lock.holds) {
      if (!hold.locks.remove(lock)) {
        continue;
      }
      hold.used |= !unused;
      if (hold.overdue && hold.locks.isEmpty()) {
        hold.overdue = false;
        overdue--;
      }
      if (hold.isLost() && hold.used) {
        acknowledge(hold, now); // not awaited: the lock may be lost because the daemon is unreachable
        continue;
      }
      for (; hold.grants > hold.locks.size(); hold.grants--) {
        Call call = giveUp(Call.Kind.RELEASE, hold, now);
        call.undo = !hold.used && hold.locks.isEmpty();
        releases.add(call);
      }
    }
    return releases;
  }

  /** Lets the daemon free a lost hold, once its last lock has been released. */
  void acknowledge(Hold lost, long now) {
    if (!lost.locks.isEmpty()) {
      return;
    }
    Hold current = get(lost.grant.getHoldId());
    if (current == null || current == lost) {
      giveUp(Call.Kind.LOST_ACK, lost, now);
    } else {
      // It expired on this clock alone, and its owner has reentered it since. An acknowledgement would end that lock.
      current.grants += lost.grants;
    }
  }

  /** Drops a hold after the reply to its last release. */
  void answered(Call call) {
    boolean returned = call.kind == Call.Kind.RELEASE || call.kind == Call.Kind.LOST_ACK;
    if (returned && --call.hold.returning == 0 && call.hold.locks.isEmpty()) {
      forget(call.hold);
    }
  }

  /** Signals every lock that the client is closed, and releases those that are not scoped. */
  void revokeAll(long now) {
    for (HeldLock lock : locks()) {
      if (lossOf(lock, now) == null) {
        lock.revoked = true;
        lock.notifyLoss(revocation(lock));
      }
      if (!lock.request.scoped()) {
        release(lock, false, now);
      }
    }
  }

  List<HeldLock> locks() {
    return all().stream().flatMap(hold -> hold.locks.stream()).distinct().toList();
  }

  /** Whether work may still run under a hold that has expired. */
  boolean hasOverdue() {
    return overdue > 0;
  }

  /** The holds that are valid, including those that are being released. */
  List<Hold> valid(long now) {
    return all().stream().filter(hold -> !hold.isLost() && now < hold.validity.until()).toList();
  }

  boolean hasScopedLock() {
    return locks().stream().anyMatch(lock -> lock.request.scoped());
  }

  /** Notices a loss by the clock. An expired hold is dropped, so that it takes no memory and no place in a resume. */
  private void check(Hold hold, long now) {
    hold.check(now);
    // A resume that left out such a hold would free a key whose work may still run.
    boolean stillRenewed = outlastsStalls && !hold.lostAtDaemon && now < hold.validity.maxHoldEnd();
    if (hold.hasExpired(now) && !stillRenewed) {
      forget(hold);
    } else if (now >= hold.warnAt && !hold.isLost() && !hold.locks.isEmpty()) {
      warnings.nearMaxHold(hold.grant.getKey());
    }
  }

  void checkAll(long now) {
    List.copyOf(all()).forEach(hold -> check(hold, now));
  }

  /** When the last lease of a hold that is not lost ends, or zero. */
  long lastLeaseEnd() {
    return all().stream().filter(hold -> !hold.isLost()).mapToLong(hold -> hold.validity.leaseEnd()).max().orElse(0);
  }

  void forgetAll() {
    List.copyOf(all()).forEach(this::forget);
  }

  private void forget(Hold hold) {
    if (byId.remove(hold.grant.getHoldId(), hold) && !hold.locks.isEmpty()) {
      hold.overdue = true;
      overdue++;
    }
    byName.remove(new Name(hold.grant), hold);
    hold.locks.forEach(lock -> lock.expired.complete(null));
  }

  private Call giveUp(Call.Kind kind, Hold hold, long now) {
    hold.returning++;
    return calls.add(new Call(kind, hold), now);
  }

  private static LockLostException revocation(HeldLock lock) {
    boolean kept = lock.request.scoped();
    String detail = "the client is closed" + (kept ? "; it keeps the key until the work returns" : "");
    return new LockLostException(lock.keys().get(0), LossReason.SESSION_CLOSED, detail, kept);
  }
}
