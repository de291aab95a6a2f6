// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import example.holdfast.Candidates.Candidate;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/**
 * Retires a session once it is elsewhere and the local daemon serves. It runs on the I/O thread.
 *
 * @param current returns where the session is, or null while it has no open stream
 */
record LocalReturn(Dialer dialer, ClientSession session, Candidate local, Supplier<Endpoint> current) {
  private static final long INTERVAL = TimeUnit.SECONDS.toNanos(5);

  void schedule() {
    if (!session.isRetired()) {
      dialer.schedule(this::check, INTERVAL);
    }
  }

  private void check() {
    Endpoint endpoint = current.get();
    if (endpoint == null || endpoint == local.endpoint() || session.isRetired()) {
      schedule();
      return;
    }
    try {
      Dialer.Connection connection = dialer.connect(local);
      new Probe<>(dialer, connection, HealthCheck.METHOD, HealthCheck.REQUEST).result.thenAccept(health -> {
        connection.close();
        if (health != null && HealthCheck.isServing(health)) {
          dialer.candidates.prefer(local);
          session.retire();
        }
        schedule();
      });
    } catch (UnavailableException e) {
      schedule(); // a TLS file may be in the middle of a rotation
    }
  }
}
