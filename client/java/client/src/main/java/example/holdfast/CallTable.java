// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.Session.Cancel;
import holdfast.v1.Session.Ping;
import holdfast.v1.Session.SessionCommand;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;

/**
 * A session's unanswered commands. Request ids are assigned on sending, because the daemon tolerates only so many
 * gaps between them. Guarded by the session's monitor.
 */
final class CallTable {
  /** How long a reply may take beyond an acquire's wait. */
  static final long RESPONSE_TIMEOUT = TimeUnit.SECONDS.toNanos(10);
  private static final int MAX_BATCH = 256;
  private static final int MAX_IN_FLIGHT = 65_536;
  // A resume repeats all calls in flight, each perhaps with a cancel, in one message of 4,096 commands.
  private static final int MAX_IN_FLIGHT_RESUMABLE = 2048;

  private final Deque<Call> queued = new ArrayDeque<>();
  private final Deque<SessionCommand> control = new ArrayDeque<>(); // pings and cancels, which go first
  private final Map<Long, Call> inFlight = new LinkedHashMap<>();
  private final Runnable onReady;
  private final String idPrefix;
  private final int limit;
  private long lastCommand;
  private long lastRequest;
  private int acquires;

  CallTable(boolean resumable, Runnable onReady) {
    this.onReady = onReady;
    idPrefix = resumable ? UUID.randomUUID() + "-" : null;
    limit = resumable ? MAX_IN_FLIGHT_RESUMABLE : MAX_IN_FLIGHT;
  }

  Call add(Call call, long now) {
    if (call.isAcquire()) {
      // Reserves room for releases, without which the waiting acquires could not finish.
      if (acquires >= limit - MAX_BATCH) {
        throw new ResourceExhaustedException(acquires + " acquires are already waiting", null);
      }
      acquires++;
    }
    if (idPrefix != null) {
      call.commandId = idPrefix + ++lastCommand;
    }
    call.begun = now;
    queued.add(call);
    onReady.run();
    return call;
  }

  long ping() {
    control.add(numbered(SessionCommand.newBuilder().setPing(Ping.getDefaultInstance())));
    onReady.run();
    return lastRequest;
  }

  /** Fails the call for its caller. An acquire is withdrawn; other commands still run. */
  void abandon(Call call, Throwable why) {
    if (!call.result.completeExceptionally(why) || !call.isAcquire()) {
      return;
    }
    if (call.requestId != 0) {
      control.add(cancelOf(call));
      onReady.run();
    } else if (queued.remove(call)) {
      acquires--;
    }
  }

  void expire(long now) {
    for (Call call : all()) {
      if (!call.result.isDone() && now > call.begun + call.wait + RESPONSE_TIMEOUT) {
        abandon(call, new UnavailableException("the daemon did not respond"));
      }
    }
  }

  List<Call> all() {
    return Stream.concat(queued.stream(), inFlight.values().stream()).toList();
  }

  boolean isEmpty() {
    return queued.isEmpty() && inFlight.isEmpty();
  }

  /** The commands of the next message. */
  List<SessionCommand> batch(long now) {
    List<SessionCommand> commands = new ArrayList<>();
    while (commands.size() < MAX_BATCH && !control.isEmpty()) {
      commands.add(control.remove());
    }
    while (commands.size() < MAX_BATCH && !queued.isEmpty() && inFlight.size() < limit) {
      commands.add(send(queued.remove(), now));
    }
    return commands;
  }

  /** The commands that accompany a resume, in their original order. */
  List<SessionCommand> repeat(long now) {
    List<Call> unanswered = List.copyOf(inFlight.values());
    inFlight.clear();
    control.clear();
    List<SessionCommand> commands = new ArrayList<>();
    for (Call call : unanswered) {
      call.repeated = true;
      commands.add(send(call, now));
      if (call.isAcquire() && call.result.isDone()) {
        commands.add(cancelOf(call));
      }
    }
    return commands;
  }

  /** Removes the call that a reply is for, or returns null. */
  Call take(long requestId) {
    if (inFlight.size() == limit) {
      onReady.run();
    }
    Call call = inFlight.remove(requestId);
    if (call != null && call.isAcquire()) {
      acquires--;
    }
    return call;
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
