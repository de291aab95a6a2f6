// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

class BootClockTest {
  private static final long HOUR = TimeUnit.HOURS.toNanos(1);
  private long wall;
  private long uptime;

  @Test
  void countsSuspendButNotDateChanges() {
    BootClock clock = new BootClock(() -> 7, () -> wall, () -> uptime);
    wall += HOUR;
    assertEquals(0, clock.now());
    wall += HOUR;
    uptime += HOUR;
    assertEquals(HOUR, clock.now());
  }

  @Test
  void withoutUptimeCountsOnlyForwardJumps() {
    BootClock clock = new BootClock(() -> 7, () -> wall, () -> -1);
    wall -= HOUR;
    assertEquals(0, clock.now());
    wall += HOUR;
    assertEquals(HOUR, clock.now());
  }
}
