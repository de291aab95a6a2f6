// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;

/** A client's resolved configuration. Durations are in nanoseconds. */
record Settings(
    List<String> addresses,
    String namespace,
    String name,
    long ttl,
    long reconnectGrace,
    boolean releaseOnDisconnect,
    long connectTimeout,
    LockOptions lockDefaults,
    Credentials credentials,
    Executor executor,
    BackgroundReleases releases,
    Warnings warnings) {
  static final long DEFAULT_TTL = TimeUnit.SECONDS.toNanos(10);

  Settings withReconnectGrace(long grace) {
    return new Settings(addresses, namespace, name, ttl, grace, releaseOnDisconnect, connectTimeout, lockDefaults,
        credentials, executor, releases, warnings);
  }

  /** Validates a request of this client. */
  LockRequest request(List<String> keys, LockOptions options, boolean scoped) {
    return LockRequest.of(namespace, keys, options.orElse(lockDefaults), scoped);
  }

  /** For the intervals that follow from the TTL, which a client with TTL 0 needs too. */
  long ttlOrDefault() {
    return ttl == 0 ? DEFAULT_TTL : ttl;
  }
}
