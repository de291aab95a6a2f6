// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Session.ClientProcess;
import holdfast.v1.Session.SessionOpen;
import holdfast.v1.Session.SessionOpened;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/** How a session behaves from one {@code opened} to the next. Durations are in nanoseconds. */
record SessionTerms(boolean survivesBreak, boolean canDetach, boolean direct, long ttl, long grace) {
  static final SessionTerms UNOPENED = new SessionTerms(false, false, false, 0, 0);
  private static final String RESUME = "resume";
  private static final String DETACH = "detach";
  private static final String HEALTH = "health";
  // A daemon that knows neither feature resumes only sessions with a grace.
  private static final long FALLBACK_GRACE = TimeUnit.SECONDS.toNanos(2);

  static SessionOpen.Builder request(Settings settings, Optional<ClientProcess> process, boolean resumed) {
    boolean hasGrace = settings.reconnectGrace() > 0;
    SessionOpen.Builder open = SessionOpen.newBuilder()
        .setProtocol(1)
        .addFeatures(HEALTH)
        .setClientName(settings.name())
        .setTtl(Wire.duration(hasGrace ? settings.ttlOrDefault() : settings.ttl()))
        .setReconnectGrace(Wire.duration(requestedGrace(settings, resumed)));
    if (hasGrace) {
      return open;
    }
    if (!settings.releaseOnDisconnect()) {
      open.addFeatures(RESUME);
      process.ifPresent(open::setProcess);
    }
    return open.addFeatures(DETACH);
  }

  static SessionTerms granted(Settings settings, SessionOpened opened, boolean resumed) {
    boolean resume = opened.getFeaturesList().contains(RESUME);
    boolean detach = resume || opened.getFeaturesList().contains(DETACH);
    long ttl = Wire.nanos(opened.getTtl());
    long grace = detach ? 0 : requestedGrace(settings, resumed);
    // Without a TTL, the client cannot tell when an older daemon began to count the grace.
    return new SessionTerms(resume || (grace > 0 && ttl > 0), detach, resume && opened.getDirect(), ttl, grace);
  }

  /** Whether the daemon renews the holds for as long as this process lives. */
  boolean outlastsStalls() {
    return direct && ttl == 0;
  }

  /** Whether the keys would stay locked after this process, although the application asked for no grace. */
  boolean lingersAfterExit() {
    return survivesBreak && !direct && grace == 0;
  }

  private static long requestedGrace(Settings settings, boolean resumed) {
    return Math.max(settings.reconnectGrace(), resumed ? FALLBACK_GRACE : 0);
  }
}
