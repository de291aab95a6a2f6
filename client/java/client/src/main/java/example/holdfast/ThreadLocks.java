// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * The locks that one thread acquired with blocking calls. They share an owner, which makes them reentrant and lets the
 * daemon detect deadlocks. Synchronized because any thread may release a lock.
 */
final class ThreadLocks {
  private final Map<String, Deque<HeldLock>> byKey = new HashMap<>(); // innermost first
  private String owner = ""; // forgotten with the last lock, so that a pooled thread starts afresh

  /** Returns the options with the owner that the thread must use for these keys. */
  LockOptions nest(List<String> keys, LockOptions options) {
    if (!options.template.getOwner().isEmpty()) {
      return options;
    }
    String chosen = null;
    for (String key : keys) {
      for (HeldLock outer : holding(key)) {
        LockLostException loss = outer.loss();
        if (loss != null) {
          throw loss;
        }
        if (chosen != null && !chosen.equals(outer.owner())) {
          throw new SelfWaitException("this thread holds some of " + keys + " as different owners");
        }
        chosen = outer.owner();
      }
    }
    synchronized (this) {
      chosen = chosen == null ? owner : chosen;
    }
    return chosen.isEmpty() ? options : options.withOwner(chosen);
  }

  synchronized List<HeldLock> holding(String key) {
    return byKey.containsKey(key) ? List.copyOf(byKey.get(key)) : List.of();
  }

  synchronized HeldLock add(HeldLock lock) {
    if (lock.request.terms().getOwner().isEmpty()) {
      owner = lock.owner();
    }
    lock.keys().forEach(key -> byKey.computeIfAbsent(key, unused -> new ArrayDeque<>(1)).push(lock));
    lock.released.thenRun(() -> remove(lock));
    return lock;
  }

  private synchronized void remove(HeldLock lock) {
    for (String key : lock.keys()) {
      Deque<HeldLock> locks = byKey.get(key);
      locks.remove(lock);
      if (locks.isEmpty()) {
        byKey.remove(key);
      }
    }
    if (byKey.isEmpty()) {
      owner = "";
    }
  }
}
