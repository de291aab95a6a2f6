// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import static holdfast.v1.Session.HealthStatus.HEALTH_STATUS_IMPAIRED;
import static holdfast.v1.Session.HealthStatus.HEALTH_STATUS_PENDING;
import static holdfast.v1.Session.HealthStatus.HEALTH_STATUS_SERVING;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.DaemonSelector.Problem;
import example.holdfast.DaemonSelector.Situation;
import holdfast.v1.Session.Health;
import holdfast.v1.Session.HealthStatus;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Times are in milliseconds. There are three candidates, and each random pause is half of its limit. */
class DaemonSelectorTest implements DaemonSelector.Streams<DaemonSelectorTest.Stream> {
  private static final long MS = 1_000_000;

  static final class Stream {
    final int candidate;
    final long dialed;
    boolean dropped;

    Stream(int candidate, long dialed) {
      this.candidate = candidate;
      this.dialed = dialed;
    }
  }

  private final List<Stream> dialed = new ArrayList<>();
  private final Stream first = new Stream(0, 0);
  private final DaemonSelector<Stream> selector = new DaemonSelector<>(this, () -> 0.5, first, "own", -60_000 * MS);
  private long now;
  private long timeLeft = 9000;
  private Problem problem = Problem.NONE;

  @Override
  public Stream redial(Stream previous) {
    dialed.add(new Stream(previous.candidate, now));
    return last();
  }

  @Override
  public Stream dialNext(Stream previous) {
    dialed.add(new Stream((previous.candidate + 1) % 3, now));
    return last();
  }

  @Override
  public void drop(Stream stream) {
    stream.dropped = true;
  }

  @Override
  public long openTimeout() {
    return 2500 * MS;
  }

  private Stream last() {
    return dialed.get(dialed.size() - 1);
  }

  private Situation situation() {
    return new Situation(problem, timeLeft * MS);
  }

  private static Health health(HealthStatus status, String daemon) {
    return Health.newBuilder().setStatus(status).setDaemonId(daemon).build();
  }

  /** Ticks now, and then only when the selector asks for it. */
  private void pass(long span) {
    long end = now + span;
    while (true) {
      Stream successor = selector.tick(situation(), now * MS);
      if (successor != null) {
        selector.switchTo(successor, now * MS);
      }
      long next = Math.floorDiv(selector.nextTick() + MS - 1, MS);
      assertTrue(next > now, "the selector would spin");
      now = Math.min(next, end);
      if (next > end) {
        return;
      }
    }
  }

  private Stream probeFor(Problem cause) {
    problem = cause;
    pass(0);
    return last();
  }

  private boolean respond(Stream probe, HealthStatus status, String daemon) {
    return selector.onProbeResponse(probe, health(status, daemon), situation(), now * MS);
  }

  private boolean end(Stream probe, boolean tooOld) {
    return selector.onProbeEnded(probe, tooOld, situation(), now * MS);
  }

  private Stream resumeAfterBreak() {
    selector.onEnded(true, false, now * MS);
    pass(0);
    return last();
  }

  private long timeToNextDial() {
    long start = now;
    int count = dialed.size();
    for (pass(0); dialed.size() == count; pass(1)) {
      assertTrue(now - start < 60_000, "nothing was dialed");
    }
    return last().dialed - start;
  }

  @ParameterizedTest
  @CsvSource({
    "SILENT, PENDING, other, true", "SILENT, IMPAIRED, other, false", "SILENT, IMPAIRED, own, true",
    "GOING_AWAY, PENDING, other, false", "GOING_AWAY, SERVING, other, true", "GOING_AWAY, IMPAIRED, other, false",
    "GOING_AWAY, PENDING, own, true", "IMPAIRED, PENDING, other, false", "IMPAIRED, IMPAIRED, other, false",
    "IMPAIRED, SERVING, own, false"})
  void theProblemDecidesWhichResponseReplacesTheStream(Problem cause, String status, String daemon, boolean replaces) {
    Stream probe = probeFor(cause);
    assertEquals(replaces, respond(probe, HealthStatus.valueOf("HEALTH_STATUS_" + status), daemon));
    if (replaces) {
      assertTrue(selector.switchTo(probe, now * MS));
    } else {
      pass(5000);
    }
    assertSame(replaces ? probe : first, selector.current());
    assertEquals(replaces, first.dropped);
  }

  @Test
  void probesEndWithTheProblem() {
    Stream probe = probeFor(Problem.SILENT);
    problem = Problem.NONE;
    pass(60_000);
    assertEquals(List.of(probe), dialed);
    assertTrue(probe.dropped);
    assertFalse(first.dropped);
  }

  @ParameterizedTest
  @CsvSource({"200, 100", "2000, 500", "60000, 1000"})
  void unansweredProbesAreADialTimeoutApartAndEightStayOpen(long left, long dialTimeout) {
    timeLeft = left;
    probeFor(Problem.SILENT);
    pass(9 * dialTimeout);
    assertEquals(10, dialed.size());
    for (int i = 0; i < 10; i++) {
      assertEquals(i * dialTimeout, dialed.get(i).dialed);
      assertEquals((i + 1) % 3, dialed.get(i).candidate);
      assertEquals(i < 2, dialed.get(i).dropped);
    }
  }

  @ParameterizedTest
  @CsvSource({"SILENT, 9000, 250", "SILENT, 800, 100", "IMPAIRED, 800, 500", "IMPAIRED, 6000, 1500",
    "GOING_AWAY, 60000, 2500"})
  void thePauseAfterARefusalDoublesUpToALimit(Problem cause, long left, long longest) {
    timeLeft = left;
    probeFor(cause);
    for (int i = 0; i < 10; i++) {
      assertFalse(end(last(), false));
      assertEquals(Math.min(25 << i, longest), timeToNextDial());
    }
  }

  @ParameterizedTest
  @CsvSource({"9000, 3000, true", "9000, 3001, false", "60000, 5000, true", "60000, 5001, false"})
  void servingCountsOnlyInTime(long left, long storeTime, boolean replaces) {
    timeLeft = left;
    Stream probe = probeFor(Problem.GOING_AWAY);
    respond(probe, HEALTH_STATUS_PENDING, "other");
    now += storeTime;
    assertEquals(replaces, respond(probe, HEALTH_STATUS_SERVING, "other"));
  }

  @ParameterizedTest
  @CsvSource({"IMPAIRED, true", "NONE, false"})
  void anImpairedDaemonGetsADialTimeoutToRecover(Problem later, boolean moves) {
    Stream probe = probeFor(Problem.IMPAIRED);
    assertFalse(respond(probe, HEALTH_STATUS_SERVING, "other"));
    pass(999);
    assertFalse(first.dropped);
    problem = later;
    pass(1);
    assertSame(moves ? probe : first, selector.current());
    assertEquals(List.of(probe), dialed);
  }

  @Test
  void aYoungSessionWaitsOnlyItsAge() {
    now = -59_980;
    Stream probe = probeFor(Problem.IMPAIRED);
    respond(probe, HEALTH_STATUS_SERVING, "other");
    pass(20);
    assertSame(probe, selector.current());
  }

  @Test
  void anOldDaemonGetsANewStreamAndItsShareOfTheConnectTimeout() {
    Stream probe = probeFor(Problem.SILENT);
    assertTrue(end(probe, true));
    assertFalse(selector.switchTo(probe, now * MS));
    assertTrue(probe.dropped && first.dropped);
    assertSame(last(), selector.current());
    assertEquals(probe.candidate, last().candidate);
    assertEquals(2500, timeToNextDial());
  }

  @Test
  void anImpairedSessionTriesAnOldDaemonOnceUntilItIsHealthy() {
    assertTrue(end(probeFor(Problem.IMPAIRED), true));
    selector.switchTo(last(), now * MS);
    selector.onOpened("own");
    assertFalse(end(probeFor(Problem.IMPAIRED), true));
    selector.onHealthy();
    timeToNextDial();
    assertTrue(end(last(), true));
  }

  @ParameterizedTest
  @CsvSource({"true, 0", "false, 1"})
  void aBreakIsFollowedAtOnceByTheSameOrTheNextCandidate(boolean same, int candidate) {
    probeFor(Problem.SILENT);
    selector.onEnded(true, same, now * MS);
    assertEquals(0, timeToNextDial());
    assertEquals(candidate, selector.current().candidate);
    assertTrue(dialed.get(0).dropped);
  }

  @Test
  void failedResumesBackOffThroughAllCandidates() {
    for (int i = 0; i < 8; i++) {
      selector.onEnded(false, false, now * MS);
      assertEquals(Math.min(25 << i, 250), timeToNextDial());
      assertEquals((i + 1) % 3, last().candidate);
    }
  }

  @Test
  void aResumeHasNoDeadline() {
    Stream resume = resumeAfterBreak();
    assertEquals(1000, timeToNextDial());
    pass(60_000);
    assertFalse(resume.dropped);
  }

  @Test
  void aResumeThatMakesProgressIsLeftAlone() {
    timeLeft = 400;
    Stream resume = resumeAfterBreak();
    for (int i = 0; i < 20; i++) {
      selector.onResumeProgress(health(HEALTH_STATUS_PENDING, "other"), now * MS);
      pass(500);
    }
    assertEquals(List.of(resume), dialed);
    assertEquals(500, timeToNextDial());
  }

  @Test
  void eachReplacedResumeDoublesTheTimeoutUpToEightTimes() {
    resumeAfterBreak();
    for (long timeout : new long[] {1000, 2000, 4000, 8000, 8000}) {
      assertEquals(timeout, timeToNextDial());
      assertTrue(respond(last(), HEALTH_STATUS_PENDING, "other"));
      selector.switchTo(last(), now * MS);
    }
    selector.onOpened("other");
    resumeAfterBreak();
    assertEquals(1000, timeToNextDial());
  }

  @ParameterizedTest
  @CsvSource({"300, true", "301, false"})
  void anImpairedResumeGivesWayAtOnceToAMuchQuickerDaemon(long storeTime, boolean replaces) {
    resumeAfterBreak();
    pass(600);
    selector.onResumeProgress(health(HEALTH_STATUS_IMPAIRED, "other"), now * MS);
    assertEquals(0, timeToNextDial());
    assertFalse(respond(last(), HEALTH_STATUS_PENDING, "own"));
    now += storeTime;
    assertEquals(replaces, respond(last(), HEALTH_STATUS_SERVING, "own"));
  }
}
