// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Session.Health;
import holdfast.v1.Session.HealthStatus;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.DoubleSupplier;

/**
 * Decides where an opened session goes next, and when; see "Choosing a daemon" in docs/internals/library-contract.md.
 *
 * <p>At most one stream is current, and carries the session or its resume. While it has a problem, probes ask the
 * candidates in turn, and the first good enough response makes its probe the current stream.
 *
 * <p>It does no I/O, and time (in nanoseconds) and randomness are passed in. Not thread-safe.
 *
 * @param <S> a stream on a connection of its own
 */
final class DaemonSelector<S> {
  enum Problem { NONE, SILENT, GOING_AWAY, IMPAIRED }

  /** The problem of the open stream, and the time until the session or its first hold expires. */
  record Situation(Problem problem, long timeLeft) {}

  /** None of these methods may call the selector. */
  interface Streams<S> {
    /** Starts a stream to the same candidate. */
    S redial(S previous);

    /** Starts a stream to the candidate after that of {@code previous}. */
    S dialNext(S previous);

    void drop(S stream);

    /** One candidate's share of the connect timeout. */
    long openTimeout();
  }

  private static final long NEVER = BootClock.FOREVER;
  private static final long SECOND = TimeUnit.SECONDS.toNanos(1);
  private static final long MIN_DIAL_TIMEOUT = SECOND / 10;
  private static final long FIRST_PAUSE = SECOND / 20;
  private static final long MAX_URGENT_PAUSE = SECOND / 2;
  private static final long MAX_PAUSE = 5 * SECOND;
  private static final long MAX_STORE_TIME = 5 * SECOND;
  private static final long PROGRESS_TIMEOUT = SECOND; // a daemon reports on a resume every 500 ms
  private static final int MAX_PROBES = 8;
  private static final int MAX_DOUBLINGS = 3;

  private final Streams<S> streams;
  private final DoubleSupplier random;
  private final long firstOpened;
  private final Backoff dialBackoff = new Backoff();
  private final Backoff probeBackoff = new Backoff();
  private final List<Attempt> probes = new ArrayList<>(); // oldest first
  private Attempt current; // null between streams
  private S cursor; // the next stream goes to the candidate after this one's
  private boolean redials; // or to the same
  private String ownDaemonId;
  private int replacedResumes; // since the last `opened`
  private boolean triedOldDaemon; // since the session's daemon was last healthy
  private long dialTimeout = SECOND; // as of the last tick
  private long nextDial;
  private Problem searchingFor = Problem.NONE;
  private long nextProbe;
  private long nextProbeIfRefused;

  /** Begins with the stream that opened the session. {@code random} returns numbers from 0 to 1. */
  DaemonSelector(Streams<S> streams, DoubleSupplier random, S first, String daemonId, long now) {
    this.streams = streams;
    this.random = random;
    firstOpened = now;
    current = new Attempt(first, now);
    onOpened(daemonId);
  }

  /** Returns null between streams. */
  S current() {
    return current == null ? null : current.stream;
  }

  void onOpened(String daemonId) {
    endSearch();
    current.opened = true;
    ownDaemonId = daemonId;
    cursor = current.stream;
    replacedResumes = 0;
  }

  /** The current stream's daemon has reported on the resume. */
  void onResumeProgress(Health health, long now) {
    current.responded = true;
    current.lastProgress = now;
    current.impaired = health.getStatus() == HealthStatus.HEALTH_STATUS_IMPAIRED;
  }

  /** The session's daemon has shown that it is not impaired. */
  void onHealthy() {
    triedOldDaemon = false;
  }

  /**
   * Drops all streams, because the current one has ended or must be left at once.
   *
   * @param worked whether it served long enough to reset the backoff
   * @param sameCandidate whether its candidate comes first
   */
  void onEnded(boolean worked, boolean sameCandidate, long now) {
    cursor = current.stream; // going on from the last probe could skip the same candidate in every round
    redials = sameCandidate;
    dropAll();
    if (worked) {
      dialBackoff.reset();
    }
    nextDial = worked ? now : now + dialBackoff.next(Math.min(dialTimeout, MAX_URGENT_PAUSE));
  }

  /** Returns whether to {@link #switchTo} the probe. */
  boolean onProbeResponse(S stream, Health health, Situation situation, long now) {
    Attempt probe = find(stream);
    if (!probe.responded) {
      probe.responded = true;
      probe.lastProgress = now;
    }
    boolean own = health.getDaemonId().equals(ownDaemonId); // it resumes the session without the store
    boolean pending = health.getStatus() == HealthStatus.HEALTH_STATUS_PENDING;
    boolean serving = health.getStatus() == HealthStatus.HEALTH_STATUS_SERVING;
    boolean ready = serving && !isTooSlow(probe, situation, now);
    Problem problem = problem(situation, now);
    if (problem == Problem.IMPAIRED && current.opened && ready && !own) {
      // If the store has just come back for all daemons, the current one is about to say so.
      probe.switchAt = now + Math.min(dialTimeout(situation), now - firstOpened);
      nextProbe = now;
      return false;
    }
    boolean replaces = switch (problem) {
      case NONE -> false;
      case SILENT -> pending || serving || own;
      case GOING_AWAY -> ready || own;
      case IMPAIRED -> ready && !current.opened;
    };
    if (!replaces && !pending) {
      refuse(probe);
    }
    return replaces;
  }

  /** Returns whether to {@link #switchTo} the probe. {@code tooOld}: its daemon does not know probes. */
  boolean onProbeEnded(S stream, boolean tooOld, Situation situation, long now) {
    Attempt probe = find(stream);
    probe.tooOld = tooOld;
    Problem problem = problem(situation, now);
    // An old daemon may have no store either. The session then comes back, and must not go there again and again.
    if (!tooOld || problem == Problem.NONE || (problem == Problem.IMPAIRED && triedOldDaemon)) {
      refuse(probe);
      return false;
    }
    triedOldDaemon |= problem == Problem.IMPAIRED;
    return true;
  }

  /** Drops all other streams. Returns whether this one can take the resume; otherwise a new one is being connected. */
  boolean switchTo(S stream, long now) {
    Attempt probe = find(stream);
    replacedResumes += current.opened ? 0 : 1;
    if (!probe.tooOld) {
      probes.remove(probe);
    }
    dropAll();
    current = new Attempt(probe.tooOld ? streams.redial(stream) : stream, now);
    current.tooOld = probe.tooOld;
    current.responded = probe.responded;
    cursor = current.stream;
    return !probe.tooOld;
  }

  /** Starts the stream or probe that is due, and drops needless probes. Returns one to {@link #switchTo}, or null. */
  S tick(Situation situation, long now) {
    dialTimeout = dialTimeout(situation);
    if (current == null) {
      current = now >= nextDial ? dial(now) : null;
      return null;
    }
    Problem problem = problem(situation, now);
    if (problem == Problem.NONE) {
      endSearch();
      return null;
    }
    if (problem != searchingFor) {
      searchingFor = problem;
      probeBackoff.reset();
      nextProbe = now;
      nextProbeIfRefused = now;
    }
    Attempt ready = probes.stream().min(Comparator.comparingLong(probe -> probe.switchAt)).orElse(null);
    if (ready != null && ready.switchAt != NEVER) {
      nextProbe = ready.switchAt;
      nextProbeIfRefused = ready.switchAt;
      return now >= ready.switchAt ? ready.stream : null;
    }
    if (now >= nextProbe) {
      startProbe(situation, now);
    }
    return null;
  }

  /** When {@link #tick} is due, if nothing happens before. */
  long nextTick() {
    if (current == null) {
      return nextDial;
    }
    long silentAt = current.opened || searchingFor == Problem.SILENT ? NEVER : resumeSilentAt();
    return Math.min(silentAt, searchingFor == Problem.NONE ? NEVER : nextProbe);
  }

  /** Drops the probes. */
  void endSearch() {
    probes.forEach(probe -> streams.drop(probe.stream));
    probes.clear();
    searchingFor = Problem.NONE;
  }

  void dropAll() {
    endSearch();
    if (current != null) {
      streams.drop(current.stream);
      current = null;
    }
  }

  /** How long a new connection may be silent before another is started beside it. */
  private static long dialTimeout(Situation situation) {
    return clamp(situation.timeLeft / 4, MIN_DIAL_TIMEOUT, SECOND);
  }

  private static long clamp(long value, long least, long most) {
    return Math.max(least, Math.min(value, most));
  }

  private Problem problem(Situation situation, long now) {
    if (current.opened) {
      return situation.problem;
    }
    if (now >= resumeSilentAt()) {
      return Problem.SILENT;
    }
    return current.impaired ? Problem.IMPAIRED : Problem.NONE;
  }

  /** Each resume that was replaced doubles the timeout of the next, so that a slow one can finish. */
  private long resumeSilentAt() {
    long timeout = current.responded ? PROGRESS_TIMEOUT : dialTimeout;
    if (current.tooOld) {
      timeout = Math.min(streams.openTimeout(), NEVER >> MAX_DOUBLINGS); // it sends nothing before `opened`
    }
    return current.lastProgress + (timeout << Math.min(replacedResumes, MAX_DOUBLINGS));
  }

  /** A resume takes two round trips to the store, so a slower daemon could not finish it. */
  private boolean isTooSlow(Attempt probe, Situation situation, long now) {
    long limit = Math.min(situation.timeLeft / 3, current.opened ? NEVER : (now - current.begun) / 3);
    return probe.responded && now - probe.lastProgress > Math.min(limit, MAX_STORE_TIME);
  }

  private void startProbe(Situation situation, long now) {
    probes.stream()
        .filter(probe -> isTooSlow(probe, situation, now))
        .findFirst()
        .or(() -> probes.stream().filter(probe -> probes.size() == MAX_PROBES).findFirst())
        .ifPresent(this::drop);
    probes.add(dial(now));
    // A stream that works is in no hurry, and all clients search at once when the store is down.
    long pause = probeBackoff.next(searchingFor == Problem.SILENT
        ? Math.min(dialTimeout, MAX_URGENT_PAUSE)
        : clamp(situation.timeLeft / 2, SECOND, MAX_PAUSE));
    nextProbeIfRefused = now + pause;
    nextProbe = now + Math.max(pause, dialTimeout);
  }

  private Attempt dial(long now) {
    cursor = redials ? streams.redial(cursor) : streams.dialNext(cursor);
    redials = false;
    return new Attempt(cursor, now);
  }

  private void refuse(Attempt probe) {
    drop(probe);
    nextProbe = nextProbeIfRefused;
  }

  private void drop(Attempt probe) {
    probes.remove(probe);
    streams.drop(probe.stream);
  }

  private Attempt find(S stream) {
    return probes.stream().filter(probe -> probe.stream == stream).findFirst().orElseThrow();
  }

  /** A probe, a resume or an open stream. */
  private final class Attempt {
    final S stream;
    final long begun;
    long lastProgress; // of a probe: its first response
    long switchAt = NEVER; // of a probe that waits to replace the current stream
    boolean responded;
    boolean impaired; // as a resume was last told
    boolean opened;
    boolean tooOld;

    Attempt(S stream, long now) {
      this.stream = stream;
      begun = now;
      lastProgress = now;
    }
  }

  /** Random pauses below a limit that doubles. */
  private final class Backoff {
    private long limit = FIRST_PAUSE;

    long next(long longest) {
      long span = Math.min(limit, longest);
      limit = 2 * span;
      return (long) (span * random.getAsDouble());
    }

    void reset() {
      limit = FIRST_PAUSE;
    }
  }
}
