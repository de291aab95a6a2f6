// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Admin.ForceReleaseRequest;
import holdfast.v1.AdminServiceGrpc;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** What holdfast-junit needs from this package. It is not part of the API, and can change in any release. */
public final class InternalTestAccess {
  private InternalTestAccess() {}

  /** A builder that reads no environment variable. */
  public static ClientBuilder builder() {
    return new ClientBuilder(Map.of());
  }

  /** Completes when each lock that the clients now have on the key is lost or released. Only wait for it. */
  public static CompletableFuture<Void> whenEnded(List<HoldfastClient> clients, String key) {
    return CompletableFuture.allOf(clients.stream()
        .flatMap(client -> client.sessions.locksOn(key).stream())
        .map(HeldLock::whenEnded)
        .toArray(CompletableFuture[]::new));
  }

  /** Frees the key at once, and returns whether it had a holder. */
  public static boolean forceRelease(HoldfastClient client, String key, Duration timeout) throws InterruptedException {
    ForceReleaseRequest request = ForceReleaseRequest.newBuilder()
        .setNamespace(client.dialer.settings.namespace())
        .setKey(Wire.checkText("key", key, LockRequest.MAX_KEY_BYTES))
        .setImmediate(true)
        .setNote("TestServer")
        .build();
    Dialer.Connection connection = client.dialer.connect();
    try {
      return new Responses<>(connection, AdminServiceGrpc.getForceReleaseMethod(), request)
          .take(timeout.toNanos())
          .getEnded() > 0;
    } finally {
      connection.close();
    }
  }
}
