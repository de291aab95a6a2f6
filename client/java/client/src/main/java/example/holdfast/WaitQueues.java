// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * Limits how many of a session's acquires wait at the daemon, for each key and in total, and parks the others in order
 * of arrival. A key with only parked calls is probed with try-acquires, so busy keys never starve a free one. Guarded
 * by the session's monitor.
 */
final class WaitQueues {
  static final int MAX_ADMITTED = 1536;
  private static final int MAX_ADMITTED_PER_KEY = 128;
  private static final int MAX_PARKED_PER_KEY = 100_000;
  private static final int PROBES_PER_ROUND = 256;
  private static final long PROBE_INTERVAL = TimeUnit.MILLISECONDS.toNanos(200);

  private final Map<List<String>, Integer> admitted = new HashMap<>();
  private final Map<List<String>, Set<Call>> parked = new LinkedHashMap<>(); // least recently served first
  private final Consumer<Call> send;
  private int total;
  private long nextProbe;

  WaitQueues(Consumer<Call> send) {
    this.send = send;
  }

  void add(Call call) {
    List<String> keys = call.request.keys();
    int queueLength = parked.getOrDefault(keys, Set.of()).size();
    if (queueLength >= MAX_PARKED_PER_KEY) {
      throw new ResourceExhaustedException(queueLength + " acquires are already waiting for " + keys, null);
    }
    if (queueLength == 0 && hasRoom(keys)) {
      admit(call);
    } else if (!call.request.terms().getOwner().isEmpty() || (queueLength == 0 && !admitted.containsKey(keys))) {
      probe(call); // the key may be free, or held by this owner in another process
    } else {
      park(call);
    }
  }

  /** Parks the call, unless room has appeared while it was probing. */
  void park(Call call) {
    call.probing = false;
    call.parked = true;
    parked.computeIfAbsent(call.request.keys(), keys -> new LinkedHashSet<>()).add(call);
    if (hasRoom(call.request.keys())) {
      admit(next(call.request.keys()));
    }
  }

  /** Forgets a call that was answered or withdrawn, and gives its room to the next one. */
  void remove(Call call) {
    if (call.parked) {
      unpark(call);
    } else if (call.admitted) {
      call.admitted = false;
      total--;
      admitted.compute(call.request.keys(), (keys, count) -> count == 1 ? null : count - 1);
      for (Optional<List<String>> keys = nextWithRoom(); keys.isPresent(); keys = nextWithRoom()) {
        admit(next(keys.get()));
      }
    }
  }

  /** Sends a call whose wait is over for a last try, because only the daemon can tell a busy key from an outage. */
  void expire(Call call) {
    unpark(call);
    send.accept(call);
  }

  void probeIfDue(long now) {
    if (now >= nextProbe) {
      nextProbe = now + PROBE_INTERVAL;
      parked.keySet().stream().filter(keys -> !admitted.containsKey(keys)).limit(PROBES_PER_ROUND).toList()
          .forEach(keys -> probe(next(keys)));
    }
  }

  List<Call> parkedCalls() {
    List<Call> calls = new ArrayList<>();
    parked.values().forEach(calls::addAll);
    return calls;
  }

  boolean isEmpty() {
    return parked.isEmpty();
  }

  private boolean hasRoom(List<String> keys) {
    int count = admitted.getOrDefault(keys, 0);
    return count < MAX_ADMITTED_PER_KEY && total < (count == 0 ? MAX_ADMITTED : MAX_ADMITTED / 2);
  }

  private Optional<List<String>> nextWithRoom() {
    return total == MAX_ADMITTED ? Optional.empty() : parked.keySet().stream().filter(this::hasRoom).findFirst();
  }

  private void admit(Call call) {
    call.admitted = true;
    total++;
    admitted.merge(call.request.keys(), 1, Integer::sum);
    send.accept(call);
  }

  private void probe(Call call) {
    call.probing = true;
    send.accept(call);
  }

  /** Takes the first call for the keys, which then go behind all others. */
  private Call next(List<String> keys) {
    Set<Call> queue = parked.remove(keys);
    parked.put(keys, queue);
    Call call = queue.iterator().next();
    unpark(call);
    return call;
  }

  private void unpark(Call call) {
    call.parked = false;
    Set<Call> queue = parked.get(call.request.keys());
    queue.remove(call);
    if (queue.isEmpty()) {
      parked.remove(call.request.keys());
    }
  }
}
