// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Session.Cancel;
import holdfast.v1.Session.Detach;
import holdfast.v1.Session.Ping;
import holdfast.v1.Session.SessionCommand;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * A session's unanswered commands. Request ids are assigned on sending, because the daemon tolerates only so many
 * gaps between them. Guarded by the session's monitor.
 */
final class CallTable {
  /** How long a reply may take beyond an acquire's wait. */
  static final long RESPONSE_TIMEOUT = TimeUnit.SECONDS.toNanos(10);
  /** For an acquire to reach another daemon, if an outage shows only after its connect timeout. */
  private static final long FAILOVER_TIME = TimeUnit.SECONDS.toNanos(1);
  private static final int MAX_BATCH = 256;
  private static final int MAX_REISSUES = 4;
  // A resume repeats all calls in flight in one message of 4,096 commands.
  // What the waiters leave of this is for releases and try-acquires, which are answered at once.
  private static final int MAX_IN_FLIGHT = WaitQueues.MAX_ADMITTED + 512;
  private static final int MAX_REPEATED_ACQUIRE_BYTES = 2 << 20; // what holds and releases leave of a resume's 8 MiB
  private static final long MIN_EXPIRY_INTERVAL = TimeUnit.MILLISECONDS.toNanos(20);

  private final Set<Call> queued = new LinkedHashSet<>();
  private final Deque<SessionCommand> control = new ArrayDeque<>(); // commands without a call, which go first
  private final Map<Long, Call> inFlight = new LinkedHashMap<>();
  private final List<Call> retained = new ArrayList<>(); // releases that were answered, but missed the store
  private final WaitQueues waiters = new WaitQueues(this::enqueue);
  private final RunningClock clock;
  private final Runnable onReady;
  private final String idPrefix = UUID.randomUUID() + "-";
  private long lastCommand;
  private long lastRequest;
  private long lastServed; // on the running clock

  CallTable(RunningClock clock, Runnable onReady) {
    this.clock = clock;
    this.onReady = onReady;
  }

  Call add(Call call, long now) {
    call.begun = now;
    call.begunRunning = clock.now();
    if (call.wait > 0) {
      waiters.add(call);
    } else {
      enqueue(call);
    }
    return call;
  }

  /** Lets a call whose probe found the key busy go on waiting. */
  void park(Call call) {
    call.requestId = 0;
    call.repeated = false;
    waiters.park(call);
  }

  /**
   * Repeats a first attempt that was refused as forgotten under a new command id, and returns whether it did. A busy
   * daemon of 0.1.0 mistakes some new ids for old ones.
   */
  boolean reissue(long requestId) {
    Call call = inFlight.get(requestId);
    if (call == null || call.repeated || call.reissues == MAX_REISSUES || (call.isAcquire() && call.result.isDone())) {
      return false;
    }
    inFlight.remove(requestId);
    call.reissues++;
    call.requestId = 0;
    enqueue(call);
    return true;
  }

  long ping() {
    control.add(numbered(SessionCommand.newBuilder().setPing(Ping.getDefaultInstance())));
    onReady.run();
    return lastRequest;
  }

  void detach() {
    control.add(numbered(SessionCommand.newBuilder().setDetach(Detach.getDefaultInstance())));
    onReady.run();
  }

  /** Fails the call for its caller. An acquire is withdrawn; other commands still run. */
  void abandon(Call call, Throwable why) {
    if (!call.result.completeExceptionally(why) || !call.isAcquire()) {
      return;
    }
    if (call.requestId != 0) {
      control.add(cancelOf(call));
      onReady.run();
    } else if (!call.repeated) {
      queued.remove(call);
      waiters.remove(call);
    }
  }

  /** Keeps an answered release for the next resume. Its daemon goes on trying, but another may be quicker. */
  void retain(Call release) {
    retained.add(release);
  }

  /** Removes and returns the retained releases that need no repeat. */
  List<Call> dropRetained(Predicate<Call> needless) {
    List<Call> dropped = retained.stream().filter(needless).toList();
    retained.removeIf(needless);
    return dropped;
  }

  /**
   * Handles the calls that are overdue, and returns when the next wait in the client ends. A progress heartbeat that
   * began before {@code breakEnd} does not fail, because the resume delivers it.
   */
  long expire(long now, boolean offline, long breakEnd) {
    long next = BootClock.FOREVER;
    long running = clock.now();
    lastServed = offline ? lastServed : running;
    boolean hopeless = running - lastServed > FAILOVER_TIME;
    for (Call call : all()) {
      long deadline = call.begun + call.wait;
      long age = running - call.begunRunning;
      if (!call.result.isDone() && age > call.wait + RESPONSE_TIMEOUT) {
        onOverdue(call, breakEnd);
      } else if (!call.result.isDone() && hopeless && age > call.outageLimit) {
        abandon(call, new UnavailableException("the connection ended, and no daemon is available"));
      } else if (call.parked && now >= deadline) {
        waiters.expire(call);
      } else if (call.parked) {
        next = Math.min(next, deadline);
      }
    }
    waiters.probeIfDue(now);
    return Math.max(next, now + MIN_EXPIRY_INTERVAL);
  }

  List<Call> all() {
    List<Call> calls = waiters.parkedCalls();
    calls.addAll(queued);
    calls.addAll(inFlight.values());
    return calls;
  }

  List<Call> releases() {
    return Stream.concat(retained.stream(), all().stream()).filter(call -> call.kind == Call.Kind.RELEASE).toList();
  }

  /** Whether an acquire at the daemon, even an abandoned one, has the request's owner and one of its keys. */
  boolean ownerAwaits(String owner, String key) {
    return inFlight.values().stream().anyMatch(call -> call.isAcquire()
        && call.request.terms().getOwner().equals(owner)
        && call.request.keys().contains(key));
  }

  boolean isEmpty() {
    return queued.isEmpty() && inFlight.isEmpty() && waiters.isEmpty();
  }

  /** The commands of the next message. With {@code holdBack}, calls stay queued. */
  List<SessionCommand> batch(long now, boolean holdBack) {
    List<SessionCommand> commands = new ArrayList<>();
    while (commands.size() < MAX_BATCH && !control.isEmpty()) {
      commands.add(control.remove());
    }
    Iterator<Call> next = queued.iterator();
    while (!holdBack && commands.size() < MAX_BATCH && next.hasNext() && inFlight.size() < MAX_IN_FLIGHT) {
      commands.add(send(next.next(), now));
      next.remove();
    }
    return commands;
  }

  /** The commands that accompany a resume, in their original order. */
  List<SessionCommand> repeat(long now) {
    List<Call> unanswered = new ArrayList<>(retained);
    unanswered.addAll(inFlight.values());
    retained.clear();
    inFlight.clear();
    control.clear();
    List<SessionCommand> commands = new ArrayList<>();
    int bytes = 0;
    for (Call call : unanswered) {
      call.repeated = true;
      if (call.isAcquire() && bytes > MAX_REPEATED_ACQUIRE_BYTES) {
        call.requestId = 0;
        queued.add(call);
        continue;
      }
      SessionCommand command = send(call, now);
      commands.add(command);
      bytes += call.isAcquire() ? command.getSerializedSize() : 0;
    }
    return commands;
  }

  /** Removes the call that a reply is for, or returns null. */
  Call take(long requestId) {
    if (inFlight.size() == MAX_IN_FLIGHT) {
      onReady.run();
    }
    Call call = inFlight.remove(requestId);
    if (call != null) {
      waiters.remove(call);
    }
    return call;
  }

  /** A release never fails for its delay: the caller would take its finished work for work that never began. */
  private void onOverdue(Call call, long breakEnd) {
    if (call.isAcquire() || (call.kind == Call.Kind.FEED && call.begun > breakEnd)) {
      abandon(call, new UnavailableException("the daemon did not respond"));
    } else if (call.result.complete(null) && call.kind == Call.Kind.RELEASE) {
      Log.warn("The release of '" + call.hold.grant.getKey() + "' has had no response. "
          + "The key stays locked until a daemon gets the release or the lease ends.");
    }
  }

  private void enqueue(Call call) {
    call.commandId = idPrefix + ++lastCommand;
    queued.add(call);
    onReady.run();
  }

  private SessionCommand send(Call call, long now) {
    SessionCommand command = numbered(call.command(now));
    call.requestId = command.getRequestId();
    call.sent = now;
    inFlight.put(call.requestId, call);
    return command;
  }

  private SessionCommand cancelOf(Call call) {
    return numbered(SessionCommand.newBuilder().setCancel(Cancel.newBuilder().setCancelledRequestId(call.requestId)));
  }

  private SessionCommand numbered(SessionCommand.Builder command) {
    return command.setRequestId(++lastRequest).build();
  }
}
