// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import example.holdfast.Candidates.Candidate;
import holdfast.v1.Lock.WhoAmIRequest;
import holdfast.v1.LockServiceGrpc;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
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
  private static final long PROBE_TIMEOUT = TimeUnit.SECONDS.toNanos(3);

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
    var whoAmI = new Probe<>(connection, LockServiceGrpc.getWhoAmIMethod(), WhoAmIRequest.getDefaultInstance());
    return whoAmI.result.thenCompose(unused -> {
      if (whoAmI.timedOut) { // an error is a response too, such as that of a daemon without this method
        failWaiting("no response");
      }
      int others = dialer.candidates.count() - 1;
      if (whoAmI.timedOut || others == 0) {
        return CompletableFuture.completedFuture(null);
      }
      return new Probe<>(connection, HealthCheck.METHOD, HealthCheck.REQUEST).result.thenCompose(health ->
          findSuccessor(connection.candidate, health == null || HealthCheck.isServing(health) ? 0 : others));
    });
  }

  /** If no daemon serves, as in a grace period, a waiter keeps its queue entry where it is. */
  private CompletableFuture<Void> findSuccessor(Candidate previous, int left) {
    if (left == 0 || !isWatched()) {
      return CompletableFuture.completedFuture(null);
    }
    Dialer.Connection other = dialer.connect(dialer.candidates.after(previous));
    return new Probe<>(other, HealthCheck.METHOD, HealthCheck.REQUEST).result.thenCompose(health -> {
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

  /** One call, used by the I/O thread. Its result is null after an error or the timeout. */
  private final class Probe<Q, R> extends ClientCall.Listener<R> {
    final CompletableFuture<R> result = new CompletableFuture<>();
    boolean timedOut;
    private final long deadline = dialer.clock.now() + PROBE_TIMEOUT;
    private ClientCall<Q, R> call;

    Probe(Dialer.Connection target, MethodDescriptor<Q, R> method, Q request) {
      try {
        call = target.start(method, request, this);
        call.halfClose();
        checkDeadline();
      } catch (UnavailableException e) {
        result.complete(null); // the token file may be in the middle of a rotation
      }
    }

    @Override
    public void onMessage(R response) {
      result.complete(response);
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      result.complete(null);
    }

    private void checkDeadline() {
      if (result.isDone()) {
        return;
      }
      long left = deadline - dialer.clock.now();
      if (left > 0) {
        dialer.schedule(this::checkDeadline, left);
      } else {
        timedOut = true;
        call.cancel("no response", null);
        result.complete(null);
      }
    }
  }
}
