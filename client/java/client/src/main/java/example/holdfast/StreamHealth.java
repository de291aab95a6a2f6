// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.NavigableMap;
import java.util.OptionalLong;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;

/** What a session knows of the condition of one open stream. Guarded by the session's monitor. */
final class StreamHealth {
  /** How long a daemon may take to confirm {@code close}. */
  static final long CLOSE_TIMEOUT = TimeUnit.SECONDS.toNanos(1);
  private static final long LEASE_WITHOUT_HOLDS = TimeUnit.SECONDS.toNanos(30);

  /** When a ping was sent, by {@link BootClock} and by {@link RunningClock}. */
  private record Ping(long sent, long running) {}

  boolean impaired; // as its daemon last said
  boolean goingAway; // its connection got a GOAWAY
  private final RunningClock clock;
  private final NavigableMap<Long, Ping> pings = new TreeMap<>(); // the unanswered ones, by request id
  private long pingTimeout = BootClock.FOREVER;
  private long closeDeadline = BootClock.FOREVER;

  StreamHealth(RunningClock clock) {
    this.clock = clock;
  }

  /** Takes a TTL of zero for none, and a lease of {@link BootClock#FOREVER} if there is no hold. */
  void setLimits(long ttl, long shortestLease) {
    long lease = shortestLease == BootClock.FOREVER ? LEASE_WITHOUT_HOLDS : shortestLease;
    pingTimeout = ttl == 0 ? lease / 6 : Math.min(lease / 6, ttl / 4);
  }

  void onPing(long requestId, long now) {
    pings.put(requestId, new Ping(now, clock.now()));
  }

  /** Returns when the ping was sent, unless a later one has been answered. */
  OptionalLong onPong(long requestId) {
    Ping ping = pings.get(requestId);
    if (ping == null) {
      return OptionalLong.empty();
    }
    pings.headMap(requestId, true).clear();
    return OptionalLong.of(ping.sent);
  }

  void onCloseSent() {
    closeDeadline = clock.now() + CLOSE_TIMEOUT;
  }

  boolean isCloseSent() {
    return closeDeadline != BootClock.FOREVER;
  }

  /** The time until a ping or {@code close} is overdue. */
  long untilSilent() {
    long pingDeadline = pings.isEmpty() ? BootClock.FOREVER : pings.firstEntry().getValue().running + pingTimeout;
    return Math.min(pingDeadline, closeDeadline) - clock.now();
  }

  boolean isSilent() {
    return untilSilent() <= 0;
  }
}
