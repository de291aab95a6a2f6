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
    long connectTimeout,
    Credentials credentials,
    Executor executor,
    BackgroundReleases releases) {

  Settings withReconnectGrace(long grace) {
    return new Settings(addresses, namespace, name, ttl, grace, connectTimeout, credentials, executor, releases);
  }

  boolean resumable() {
    return reconnectGrace > 0;
  }

  /** Leaves time for the other addresses if one is silent. */
  long attemptTimeout() {
    return Math.max(connectTimeout / addresses.size(), Math.min(connectTimeout, TimeUnit.SECONDS.toNanos(1)));
  }
}
