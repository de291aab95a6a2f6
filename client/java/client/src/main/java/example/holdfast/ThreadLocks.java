// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Types.Mode;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.ForkJoinWorkerThread;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * The locks that one thread acquired with blocking calls. They share an owner, which makes them reentrant and lets the
 * daemon detect deadlocks. Synchronized because any thread may release a lock. It never calls a session under its own
 * monitor.
 */
final class ThreadLocks {
  private static final int MAX_EXPIRED = 256;

  private record Entry(HeldLock lock, boolean reentrant) {}

  private final Map<String, Deque<Entry>> byKey = new HashMap<>(); // innermost first
  private final Deque<HeldLock> expired = new ArrayDeque<>(1); // the latest, so that a late unlock reports the loss
  private String owner = ""; // forgotten with the last lock, so that a pooled thread starts afresh
  private int reentrantLocks;
  private List<HeldLock> terms = List.of(); // that last until this thread ends; only it uses them
  private ThreadLocks suspended; // of the task beneath this one on the stack, or null
  private ThreadLocks helped; // of the tasks above it, or null; only the thread itself uses these two

  /**
   * A {@code ForkJoinPool} worker that waits for a {@code CompletableFuture}, as in {@code HttpClient.send}, runs
   * unrelated tasks meanwhile. Each such level counts as another thread. Only the stack shows the level.
   */
  ThreadLocks ofRunningTask() {
    if (!(Thread.currentThread() instanceof ForkJoinWorkerThread)) {
      return this;
    }
    long level = StackWalker.getInstance().walk(frames -> frames
        .filter(frame -> frame.getClassName().equals(ForkJoinPool.class.getName()))
        .filter(frame -> frame.getMethodName().equals("helpAsyncBlocker"))
        .count());
    ThreadLocks locks = this;
    for (; level > 0; level--) {
      if (locks.helped == null) {
        locks.helped = new ThreadLocks();
        locks.helped.suspended = locks;
      }
      locks = locks.helped;
    }
    return locks;
  }

  /** Fails if an acquire would wait without limit for a task that cannot go on until the caller has returned. */
  void checkNotSuspended(List<String> keys, LockOptions options) {
    if (options.waitNanos < BootClock.FOREVER) {
      return;
    }
    for (ThreadLocks other = suspended; other != null; other = other.suspended) {
      for (HeldLock lock : other.releasedOnlyHere(keys)) {
        Mode held = lock.request.terms().getMode();
        boolean shares = held == options.template.getMode() && (held == Mode.MODE_SHARED || held == Mode.MODE_PERMIT);
        if (!shares && lock.isHeld() && !lock.owner().equals(options.template.getOwner())) {
          throw new SelfWaitException("this ForkJoinPool worker runs the caller while another of its tasks holds "
              + lock.keys() + " and waits for a future; use another executor, or withLockAsync");
        }
      }
    }
  }

  /** Wraps the work of a leader loop that this thread runs, so that the work's thread knows the terms around it. */
  <T, E extends Exception> LockedWork<T, E> asTermWork(ThreadLocal<ThreadLocks> threads, LockedWork<T, E> work) {
    List<HeldLock> outer = terms;
    return term -> {
      threads.get().terms = Stream.concat(outer.stream(), Stream.of(term)).toList();
      return work.run(term);
    };
  }

  /** Fails if a blocking acquire would wait for a term whose work waits for this thread. */
  void checkNotLeading(List<String> keys, LockOptions options) {
    for (HeldLock term : terms) {
      String election = term.keys().get(0);
      if (options.waitNanos > 0 && keys.contains(election) && !term.owner().equals(options.template.getOwner())) {
        throw new SelfWaitException("the work of lead would wait for its own election '" + election
            + "'; use another key, or reenter it with withOwner(term.owner())");
      }
    }
  }

  /**
   * Returns the options with the owner that the thread must use for these keys. A lost lock fails the call until it
   * has expired, or for as long as scoped work runs under it. After that it may be left over from an earlier task.
   * The lock of a view fails at most one call; see {@link #lossReported}.
   */
  LockOptions nest(List<String> keys, LockOptions options) {
    if (!options.reentrant || !options.template.getOwner().isEmpty()) {
      return options;
    }
    String chosen = null;
    List<String> borrowed = new ArrayList<>(keys);
    for (HeldLock outer : reenterable(keys)) {
      LockLostException loss = outer.loss();
      if (outer.expired.isDone() && !outer.request.scoped()) {
        continue;
      }
      if (loss != null) {
        outer.keys().forEach(this::lossReported);
        throw loss;
      }
      if (chosen != null && !chosen.equals(outer.owner())) {
        throw new SelfWaitException(
            "this thread holds some of " + keys + " as different owners; release them, or acquire them one by one");
      }
      chosen = outer.owner();
      borrowed.removeAll(outer.keys());
    }
    if (chosen != null) {
      return options.withThreadOwner(chosen, borrowed);
    }
    synchronized (this) {
      return owner.isEmpty() ? options : options.withThreadOwner(owner, borrowed);
    }
  }

  /**
   * Sets aside the lost locks that views took on the key. A thread that knows of a loss may never unlock, as with
   * {@code if (isHeldByCurrentThread()) unlock()}, and that must bar neither its later tasks nor other owners.
   */
  void lossReported(String key) {
    for (Entry entry : entries(key)) {
      if (entry.lock.viewed && entry.lock.loss() != null) {
        expire(entry, false);
        entry.lock.releaseWhenExpired();
      }
    }
  }

  synchronized List<HeldLock> reenterable(List<String> keys) {
    List<HeldLock> locks = new ArrayList<>();
    for (String key : keys) {
      if (byKey.containsKey(key)) {
        byKey.get(key).stream().filter(Entry::reentrant).forEach(entry -> locks.add(entry.lock));
      }
    }
    return locks;
  }

  /** Leaves out plain locks without reentry, which may have been handed to another thread. */
  private List<HeldLock> releasedOnlyHere(List<String> keys) {
    return keys.stream().flatMap(key -> entries(key).stream())
        .filter(entry -> entry.reentrant || entry.lock.request.scoped())
        .map(Entry::lock)
        .toList();
  }

  /** The locks on the key that have neither been released nor expired. */
  List<HeldLock> all(String key) {
    return entries(key).stream().map(Entry::lock).toList();
  }

  /** The innermost matching lock on the key that has not been released. */
  synchronized Optional<HeldLock> find(String key, Predicate<HeldLock> matches) {
    return byKey.getOrDefault(key, new ArrayDeque<>(0)).stream().map(Entry::lock).filter(matches).findFirst()
        .or(() -> expired.stream().filter(lock -> lock.keys().contains(key)).filter(matches).findFirst());
  }

  synchronized HeldLock add(HeldLock lock, boolean reentrant) {
    Entry entry = new Entry(lock, reentrant);
    lock.acquirer = Thread.currentThread();
    if (reentrant) {
      reentrantLocks++;
      owner = owner.isEmpty() && lock.request.terms().getOwner().isEmpty() ? lock.owner() : owner;
    }
    lock.keys().forEach(key -> byKey.computeIfAbsent(key, unused -> new ArrayDeque<>(1)).push(entry));
    lock.released.thenRun(() -> remove(entry));
    lock.expired.thenRun(() -> expire(entry, lock.request.scoped()));
    return lock;
  }

  private synchronized List<Entry> entries(String key) {
    return byKey.containsKey(key) ? List.copyOf(byKey.get(key)) : List.of();
  }

  private synchronized void expire(Entry entry, boolean working) {
    if (owner.equals(entry.lock.owner())) {
      owner = ""; // the daemon may still have the hold, and would take this owner's next call for a reentry
    }
    if (!entry.lock.released.isDone() && !working) {
      remove(entry);
      expired.push(entry.lock);
      if (expired.size() > MAX_EXPIRED) {
        expired.removeLast();
      }
    }
  }

  private synchronized void remove(Entry entry) {
    boolean present = false;
    for (String key : entry.lock.keys()) {
      Deque<Entry> entries = byKey.get(key);
      present = entries != null && entries.remove(entry);
      if (present && entries.isEmpty()) {
        byKey.remove(key);
      }
    }
    if (!present) {
      expired.remove(entry.lock);
    } else if (entry.reentrant && --reentrantLocks == 0) {
      owner = "";
    }
  }
}
