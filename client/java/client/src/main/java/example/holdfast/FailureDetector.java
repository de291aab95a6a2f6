// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import example.holdfast.Candidates.Candidate;
import holdfast.v1.Lock.WhoAmIRequest;
import holdfast.v1.LockServiceGrpc;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/**
 * Probes a connection while calls wait on it, because to them a daemon that is frozen or has lost its store looks like
 * a busy key or a quiet election. Thread-safe.
 */
final class FailureDetector {
  private static final long PROBE_INTERVAL = TimeUnit.SECONDS.toNanos(2);

  final Dialer.Connection connection;
  private final Dialer dialer;
  // Guarded by this.
  private final Set<Responses<?>> waiting = new HashSet<>();
  private boolean probing; // a probe is scheduled or unanswered
  private boolean retired;

  FailureDetector(Dialer dialer, Dialer.Connection connection) {
    this.dialer = dialer;
    this.connection = connection;
  }

  /** Probes the connection until {@link #unwatch}. The responses fail if the daemon is silent or has a successor. */
  synchronized void watch(Responses<?> responses) {
    if (retired) {
      throw new UnavailableException("daemon " + connection.address + ": another call has failed");
    }
    waiting.add(responses);
    if (!probing) {
      scheduleProbe();
    }
  }

  synchronized void unwatch(Responses<?> responses) {
    waiting.remove(responses);
    if (retired) {
      retire();
    }
  }

  /** Closes the connection after its calls. That must wait for the watched ones, because it would refuse the probes. */
  synchronized void retire() {
    retired = true;
    if (waiting.isEmpty()) {
      connection.closeWhenIdle();
    }
  }

  private synchronized void scheduleProbe() {
    probing = !waiting.isEmpty();
    if (probing) {
      dialer.schedule(this::probe, PROBE_INTERVAL);
    }
  }

  private synchronized boolean isWatched() {
    return !waiting.isEmpty();
  }

  private void probe() {
    if (isWatched()) {
      checkDaemon().whenComplete((unused, failure) -> scheduleProbe());
    } else {
      scheduleProbe();
    }
  }

  private CompletableFuture<?> checkDaemon() {
    var whoAmI =
        new Probe<>(dialer, connection, LockServiceGrpc.getWhoAmIMethod(), WhoAmIRequest.getDefaultInstance());
    return whoAmI.result.thenCompose(unused -> {
      if (whoAmI.timedOut) { // an error is a response too, such as that of a daemon without this method
        failWaiting("no response");
      }
      int others = dialer.candidates.count() - 1;
      if (whoAmI.timedOut || others == 0) {
        return CompletableFuture.completedFuture(null);
      }
      return new Probe<>(dialer, connection, HealthCheck.METHOD, HealthCheck.REQUEST).result.thenCompose(health ->
          findSuccessor(connection.candidate, health == null || HealthCheck.isServing(health) ? 0 : others));
    });
  }

  /** If no daemon serves, as in a grace period, a waiter keeps its queue entry where it is. */
  private CompletableFuture<Void> findSuccessor(Candidate previous, int left) {
    if (left == 0 || !isWatched()) {
      return CompletableFuture.completedFuture(null);
    }
    Dialer.Connection other = dialer.connect(dialer.candidates.after(previous));
    return new Probe<>(dialer, other, HealthCheck.METHOD, HealthCheck.REQUEST).result.thenCompose(health -> {
      other.close();
      boolean serves = health != null && HealthCheck.isServing(health);
      if (serves) {
        dialer.candidates.prefer(other.candidate);
        failWaiting("it cannot grant locks now");
      }
      return findSuccessor(other.candidate, serves ? 0 : left - 1);
    });
  }

  private synchronized void failWaiting(String why) {
    for (Responses<?> responses : waiting) {
      responses.fail(() -> new UnavailableException("daemon " + connection.address + ": " + why));
    }
  }
}
