// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * A client's releases that their callers did not wait for, until each is answered or given up. Thread-safe. Its monitor
 * is taken last.
 */
final class BackgroundReleases {
  private static final int MAX_PENDING = 1024;

  private record Pending(ClientSession session, CompletableFuture<Void> done) {}

  private final Map<String, List<Pending>> byKey = new HashMap<>();
  private int count;
  private Thread exitHook; // null while releases are awaited

  /** Lets releases run in the background, until {@link #close} or the JVM's exit. */
  synchronized void enable() {
    Thread hook = new Thread(this::close, "holdfast-flush");
    try {
      Runtime.getRuntime().addShutdownHook(hook);
      exitHook = hook;
    } catch (IllegalStateException e) {
      // The JVM is exiting, and nothing would flush them.
    }
  }

  /** Returns false if the caller must wait for the release. It requires the session's monitor. */
  synchronized boolean adopt(ClientSession session, Call release) {
    if (exitHook == null || count == MAX_PENDING) {
      return false;
    }
    String key = release.hold.grant.getKey();
    Pending pending = new Pending(session, new CompletableFuture<>());
    byKey.computeIfAbsent(key, unused -> new ArrayList<>(1)).add(pending);
    count++;
    release.result.whenComplete((unused, failure) -> {
      remove(key, pending);
      if (failure != null) {
        Log.warn("The background release of '" + key + "' failed: " + failure.getMessage());
      }
      pending.done.complete(null);
    });
    return true;
  }

  /** Whether a session other than this one, which may be null, is releasing any of the keys. */
  synchronized boolean hasAny(List<String> keys, ClientSession except) {
    for (String key : keys) {
      for (Pending pending : byKey.getOrDefault(key, List.of())) {
        if (pending.session != except) {
          return true;
        }
      }
    }
    return false;
  }

  /** Completes, possibly under a session's monitor, when the releases of the keys so far have ended in any way. */
  synchronized CompletableFuture<Void> whenDone(Collection<String> keys) {
    return CompletableFuture.allOf(keys.stream()
        .flatMap(key -> byKey.getOrDefault(key, List.of()).stream())
        .map(Pending::done)
        .toArray(CompletableFuture[]::new));
  }

  /** Waits for all releases. Later ones wait for their responses themselves. */
  void close() {
    Thread hook;
    CompletableFuture<Void> flushed;
    synchronized (this) {
      hook = exitHook;
      exitHook = null;
      flushed = whenDone(byKey.keySet());
    }
    Futures.join(flushed);
    try {
      if (hook != null) {
        Runtime.getRuntime().removeShutdownHook(hook);
      }
    } catch (IllegalStateException e) {
      // The hooks are running.
    }
  }

  private synchronized void remove(String key, Pending pending) {
    count--;
    byKey.get(key).remove(pending);
    byKey.remove(key, List.of());
  }
}
