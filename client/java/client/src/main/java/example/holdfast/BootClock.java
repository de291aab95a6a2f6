// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.function.LongSupplier;

/**
 * A monotonic clock in nanoseconds that counts system suspend, which {@link System#nanoTime} does not.
 *
 * <p>A suspend moves the wall clock against nanoTime. On Linux, /proc/uptime then tells it from a change of the
 * date. Elsewhere every forward jump counts as a suspend, which can only end a lock early.
 */
final class BootClock {
  /** A span that outlasts any process and can still be added to a reading. */
  static final long FOREVER = Long.MAX_VALUE / 4;
  static final BootClock SYSTEM =
      new BootClock(System::nanoTime, () -> System.currentTimeMillis() * 1_000_000, BootClock::readUptime);
  private static final long TOLERANCE = 20_000_000; // above the resolution of wall clock and uptime

  private final LongSupplier monotonic;
  private final LongSupplier wall;
  private final LongSupplier uptime; // negative if unknown
  private final long origin;
  private final long uptimeAtOrigin;
  private long wallOffset;
  private long suspended;

  BootClock(LongSupplier monotonic, LongSupplier wall, LongSupplier uptime) {
    this.monotonic = monotonic;
    this.wall = wall;
    this.uptime = uptime;
    origin = monotonic.getAsLong();
    wallOffset = wall.getAsLong();
    uptimeAtOrigin = uptime.getAsLong();
  }

  synchronized long now() {
    long before = awake();
    long offset = wall.getAsLong() - before;
    // A pause of this thread between the two readings looks like a jump.
    if (Math.abs(offset - wallOffset) > TOLERANCE) {
      if (awake() - before > TOLERANCE / 4) {
        return now();
      }
      long up = uptimeAtOrigin < 0 ? -1 : uptime.getAsLong();
      suspended = Math.max(suspended, up < 0 ? suspended + offset - wallOffset : up - uptimeAtOrigin - awake());
      wallOffset = offset;
    }
    return before + suspended;
  }

  private long awake() {
    return monotonic.getAsLong() - origin;
  }

  private static long readUptime() {
    try {
      return (long) (Double.parseDouble(Files.readString(Path.of("/proc/uptime")).split(" ")[0]) * 1e9);
    } catch (IOException | NumberFormatException e) {
      return -1;
    }
  }
}
