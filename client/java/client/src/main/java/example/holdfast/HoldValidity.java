// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Requests.RenewResponse;
import holdfast.v1.Session.LeaseClassValidity;
import holdfast.v1.Session.Pong;
import holdfast.v1.Types.Grant;

/** Until when a hold may be relied on, in readings of {@link BootClock}. An expired hold is never extended. */
final class HoldValidity {
  private final long received;
  private final long firstLease;
  private long margin;
  private long leaseEnd;
  private long maxHoldEnd;
  private int leaseClass;

  HoldValidity(long sent, long now, Grant grant) {
    received = now;
    firstLease = Wire.nanos(grant.getLease());
    margin = Wire.nanos(grant.getSafetyMargin());
    leaseClass = grant.getLeaseClass();
    long start = sent + Wire.nanos(grant.getWaited()) - margin;
    leaseEnd = start + firstLease;
    maxHoldEnd = grant.hasMaxHoldRemaining() ? start + Wire.nanos(grant.getMaxHoldRemaining()) : BootClock.FOREVER;
  }

  /** Applies the grant of a reentry or a resume. */
  void regrant(long sent, long now, Grant grant) {
    if (now < until()) {
      HoldValidity next = new HoldValidity(sent, now, grant);
      margin = Math.max(margin, next.margin);
      leaseEnd = Math.max(leaseEnd, next.leaseEnd);
      maxHoldEnd = Math.min(maxHoldEnd, next.maxHoldEnd);
      leaseClass = next.leaseClass;
    }
  }

  void pong(long sent, long now, Pong pong) {
    if (now >= until() || sent <= received) {
      return;
    }
    if (leaseClass == 0 && pong.hasValidFor()) {
      leaseEnd = Math.max(leaseEnd, sent + Wire.nanos(pong.getValidFor()) - margin);
    }
    for (LeaseClassValidity entry : pong.getClassesList()) {
      if (entry.getLeaseClass() == leaseClass) {
        leaseEnd = Math.max(leaseEnd, sent + Wire.nanos(entry.getValidFor()) - Wire.nanos(entry.getSafetyMargin()));
      }
    }
  }

  /** Until when a renewal that was requested at {@code sent} makes a sessionless lock valid. */
  static long until(long sent, RenewResponse renewal) {
    long maxHold = renewal.hasMaxHoldRemaining() ? Wire.nanos(renewal.getMaxHoldRemaining()) : BootClock.FOREVER;
    long span = Math.min(Wire.nanos(renewal.getLease()), maxHold);
    return sent + Wire.nanos(renewal.getWaited()) + span - Wire.nanos(renewal.getSafetyMargin());
  }

  long until() {
    return Math.min(leaseEnd, maxHoldEnd);
  }

  long leaseEnd() {
    return leaseEnd;
  }

  long maxHoldEnd() {
    return maxHoldEnd;
  }

  long firstLease() {
    return firstLease;
  }

  /** The last lease is cut to the max hold but counted from another request, so the two can differ slightly. */
  boolean atMaxHold() {
    return maxHoldEnd <= leaseEnd + margin;
  }
}
