// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.concurrent.TimeUnit;
import java.util.function.LongSupplier;

/**
 * The clock of timeouts, in nanoseconds. It stands still while the I/O thread cannot read responses, as when the JVM is
 * paused or that thread loads classes, so a daemon is not blamed for such time. Never use it for validity. Thread-safe.
 */
final class RunningClock {
  static final long BEAT_INTERVAL = TimeUnit.MILLISECONDS.toNanos(100);
  private static final long MAX_STEP = BEAT_INTERVAL + TimeUnit.MILLISECONDS.toNanos(25);

  private final LongSupplier monotonic;
  private long lastBeat;
  private long atLastBeat;
  private long maxStep = MAX_STEP;

  RunningClock(LongSupplier monotonic) {
    this.monotonic = monotonic;
    lastBeat = monotonic.getAsLong();
  }

  synchronized long now() {
    return at(monotonic.getAsLong());
  }

  /** The I/O thread calls this at every {@link #BEAT_INTERVAL}. */
  synchronized void beat() {
    long time = monotonic.getAsLong();
    atLastBeat = at(time);
    lastBeat = time;
  }

  /** Lets the clock run on without beats, so that the remaining waits end. */
  synchronized void detach() {
    beat();
    maxStep = Long.MAX_VALUE;
  }

  private long at(long time) {
    return atLastBeat + Math.min(time - lastBeat, maxStep);
  }
}
