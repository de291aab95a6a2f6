// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.concurrent.TimeUnit;

/** Until when a session may be relied on, in readings of {@link BootClock}. */
final class SessionValidity {
  private static final long MIN_PING_INTERVAL = TimeUnit.MILLISECONDS.toNanos(20);

  private final long span;
  private long until;

  SessionValidity(long sent, long ttl, long grace, long margin) {
    span = ttl == 0 ? BootClock.FOREVER : Math.max(ttl, grace) - margin;
    until = sent + span;
  }

  void pong(long sent, long now) {
    if (now < until) {
      until = Math.max(until, sent + span);
    }
  }

  /** Lets the session last as long as its holds, once no daemon counts its TTL. */
  void extend(long lastLeaseEnd) {
    until = Math.max(until, lastLeaseEnd);
  }

  /** Whether accepting a resume would end the session earlier, and leave too little time for a pong. */
  boolean isResumeLate(long sent, long now) {
    return until - sent > span && now - sent >= span - span / 10;
  }

  long until() {
    return until;
  }

  /** Lets two pings fail, and shrinks while the last pong shows a late renewal. */
  static long pingInterval(long ttl, long shortestLease, long validFor) {
    long forLease = shortestLease / (validFor < shortestLease / 2 ? 10 : 3);
    return Math.max(Math.min(ttl / 3, forLease), MIN_PING_INTERVAL);
  }
}
