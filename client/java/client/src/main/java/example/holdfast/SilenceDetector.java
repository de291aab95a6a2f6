// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Lock.WhoAmIRequest;
import holdfast.v1.Lock.WhoAmIResponse;
import holdfast.v1.LockServiceGrpc;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** Probes a connection for calls to which a frozen daemon looks like a busy key or a slow store. Thread-safe. */
final class SilenceDetector {
  private static final long PROBE_INTERVAL = TimeUnit.SECONDS.toNanos(2);
  private static final long PROBE_TIMEOUT = TimeUnit.SECONDS.toNanos(3);

  final Dialer.Connection connection;
  private final Dialer dialer;
  // Guarded by this.
  private final Set<Responses<?>> waiting = new HashSet<>();
  private boolean probing; // a probe is scheduled or unanswered
  private boolean retired;

  SilenceDetector(Dialer dialer, Dialer.Connection connection) {
    this.dialer = dialer;
    this.connection = connection;
  }

  /** As {@link Responses#take}, but it also fails if a probe goes unanswered. */
  <R> R take(Responses<R> responses, long timeout) throws InterruptedException {
    watch(responses);
    try {
      return responses.take(timeout);
    } finally {
      unwatch(responses);
    }
  }

  /** Closes the connection after its calls. That must wait for the watched ones, because it would refuse the probes. */
  synchronized void retire() {
    retired = true;
    if (waiting.isEmpty()) {
      connection.closeWhenIdle();
    }
  }

  private synchronized void watch(Responses<?> responses) {
    if (retired) {
      throw new UnavailableException("daemon " + connection.address + ": another call has failed");
    }
    waiting.add(responses);
    if (!probing) {
      scheduleProbe();
    }
  }

  private synchronized void unwatch(Responses<?> responses) {
    waiting.remove(responses);
    if (retired) {
      retire();
    }
  }

  private synchronized void scheduleProbe() {
    probing = !waiting.isEmpty();
    if (probing) {
      dialer.schedule(this::probe, PROBE_INTERVAL);
    }
  }

  private synchronized void probe() {
    probing = !waiting.isEmpty();
    try {
      if (probing) {
        new Probe().start();
      }
    } catch (UnavailableException e) {
      scheduleProbe(); // the token file may be in the middle of a rotation
    }
  }

  private synchronized void failWaiting() {
    for (Responses<?> responses : waiting) {
      responses.fail(() -> new UnavailableException("daemon " + connection.address + ": no response"));
    }
  }

  /** Used by the I/O thread. An error is a response too, such as that of a daemon without this method. */
  private final class Probe extends ClientCall.Listener<WhoAmIResponse> {
    private Future<?> timeout;

    void start() {
      var call = connection.start(LockServiceGrpc.getWhoAmIMethod(), WhoAmIRequest.getDefaultInstance(), this);
      call.halfClose();
      timeout = dialer.schedule(() -> {
        failWaiting();
        call.cancel("no response", null);
      }, PROBE_TIMEOUT);
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      timeout.cancel(false);
      scheduleProbe();
    }
  }
}
