// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import example.holdfast.Candidates.Candidate;
import example.holdfast.DaemonSelector.Problem;
import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Session.ClientProcess;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionEvent;
import holdfast.v1.Session.SessionRequest;
import holdfast.v1.Session.SessionResponse;
import holdfast.v1.Types;
import holdfast.v1.Types.ErrorReason;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/**
 * Carries one session over successive gRPC streams. It tries each candidate once to open the session, and from then on
 * follows a {@link DaemonSelector}. Its private methods run on the I/O thread.
 */
final class Transport implements ClientSession.Listener {
  // A stream that reaches neither of these counts as a failed attempt.
  private static final long STABLE_AGE = TimeUnit.SECONDS.toNanos(1);
  private static final int STABLE_MESSAGES = 100;

  final ClientSession session;
  /** Completes when the session has ended and its connection is closed. */
  final CompletableFuture<Void> closed = new CompletableFuture<>();
  private final Dialer dialer;
  private final ExitHook exitHook;
  private final Outage outage; // of the first open
  private volatile boolean flushScheduled;
  private Stream first; // tries to open the session
  private DaemonSelector<Stream> selector; // null until then
  private Future<?> timer;

  Transport(Dialer dialer, Settings settings) {
    this.dialer = dialer;
    session = new ClientSession(settings, BootClock.SYSTEM::now, dialer.clock, this);
    exitHook = new ExitHook(session, closed);
    outage = new Outage(dialer);
  }

  void start() {
    dialer.execute(this::dialFirst);
    dialer.candidates.local().ifPresent(local -> new LocalReturn(dialer, session, local, this::openAt).schedule());
  }

  @Override
  public void onCommandsReady() {
    if (!flushScheduled) {
      flushScheduled = true;
      dialer.execute(this::flush);
    }
  }

  @Override
  public void onTickDue() {
    dialer.execute(this::tick);
  }

  @Override
  public void onHealthy() {
    selector.onHealthy();
  }

  private Stream current() {
    return selector == null ? first : selector.current();
  }

  private Endpoint openAt() {
    Stream stream = current();
    return stream != null && stream.opened ? stream.candidate.endpoint() : null;
  }

  private void dialFirst() {
    if (!closed.isDone()) {
      first = new Stream(dialer.candidates.preferred());
      onTickDue();
    }
  }

  private void flush() {
    flushScheduled = false;
    for (List<SessionCommand> batch = session.nextBatch(); !batch.isEmpty(); batch = session.nextBatch()) {
      current().call.sendMessage(SessionRequest.newBuilder().addAllCommands(batch).build());
    }
  }

  private void tick() {
    if (timer != null) {
      timer.cancel(false);
    }
    if (closed.isDone()) {
      return;
    }
    long delay = session.tick();
    SessionRequest close = session.closeRequest();
    if (close != null) {
      current().call.sendMessage(close);
      current().call.halfClose();
    }
    if (session.isOver()) {
      finish();
      return;
    }
    long now = dialer.clock.now();
    if (selector != null) {
      Stream successor = selector.tick(session.situation(), now);
      if (successor != null) {
        switchTo(successor);
      }
      delay = Math.min(delay, selector.nextTick() - now);
    } else if (first != null && now - first.begun >= dialer.attemptTimeout()) {
      first.fail("no response");
    }
    timer = dialer.schedule(this::tick, delay);
  }

  private void switchTo(Stream successor) {
    Stream left = current();
    Problem problem = session.situation().problem();
    dialer.candidates.prefer(successor.candidate); // also for the session that replaces one that cannot move
    if (!session.leave()) {
      selector.endSearch();
      return;
    }
    if (left.opened && !session.isOver()) {
      Log.warn("Resuming the session: daemon " + left.address() + switch (problem) {
        case GOING_AWAY -> " is closing the connection";
        case IMPAIRED -> " cannot use its store";
        default -> " does not respond";
      });
    }
    if (selector.switchTo(successor, dialer.clock.now()) && !session.isOver()) {
      successor.call.sendMessage(session.openRequest(successor.process));
    }
  }

  private void finish() {
    Stream last = current();
    if (last != null && last.opened) {
      dialer.candidates.avoid(last.candidate); // its daemon may be draining or silent
    }
    if (selector != null) {
      selector.dropAll();
    } else if (last != null) {
      last.drop();
    }
    exitHook.setEnabled(false);
    closed.complete(null);
  }

  private void onOpenFailed(HoldfastException cause) {
    first.drop();
    dialer.candidates.avoid(first.candidate);
    first = null;
    if (!(cause instanceof UnavailableException failure)) {
      session.end(LossReason.SESSION_CLOSED, cause);
    } else if (outage.add(failure) == 0) {
      dialFirst();
    } else {
      // The pause limits the dial rate, however many callers retry.
      dialer.schedule(() -> session.end(LossReason.SESSION_CLOSED, outage.cause()), Dialer.backoff(0));
    }
  }

  /** With {@code cut}, the transport failed. */
  private void onBreak(Stream stream, Types.Error error, boolean cut) {
    // A direct daemon comes first: only it watches this process, and has kept its holds through a stall.
    // So does one that accepted a resume late, because it has the holds already.
    boolean returns = stream.opened && ((cut && session.terms().direct()) || session.isResuming());
    if (!returns) {
      dialer.candidates.avoid(stream.candidate);
    }
    long now = dialer.clock.now();
    boolean worked = stream.opened && (now - stream.openedAt >= STABLE_AGE || stream.messages >= STABLE_MESSAGES);
    selector.onEnded(worked, returns, now);
    session.disconnected(cut);
    if (!session.canResume() || !Wire.isBreak(error, stream.opened)) {
      boolean takenOver = error.getReason() == ErrorReason.ERROR_REASON_TAKEN_OVER;
      session.end(takenOver ? LossReason.TAKEN_OVER : LossReason.SESSION_CLOSED,
          Wire.exception(error, stream.cause));
      finish();
    } else if (stream.opened && !session.isOver()) {
      Log.warn("Resuming the session: " + error.getMessage());
    }
  }

  private final class Streams implements DaemonSelector.Streams<Stream> {
    @Override
    public Stream redial(Stream previous) {
      return new Stream(previous.candidate);
    }

    @Override
    public Stream dialNext(Stream previous) {
      return new Stream(dialer.candidates.after(previous.candidate));
    }

    @Override
    public void drop(Stream stream) {
      stream.drop();
    }

    @Override
    public long openTimeout() {
      return dialer.attemptTimeout();
    }
  }

  /** One connection and its stream, which is a probe unless it is current. Once dropped, it ignores its events. */
  private final class Stream extends ClientCall.Listener<SessionResponse> {
    private final Candidate candidate;
    private final long begun = dialer.clock.now();
    private Dialer.Connection connection;
    private Optional<ClientProcess> process; // as of the connect
    private ClientCall<SessionRequest, SessionResponse> call;
    private boolean opened;
    private long openedAt;
    private long messages;
    private boolean dropped;
    private Throwable cause; // of its end, if that came from this process

    Stream(Candidate candidate) {
      this.candidate = candidate;
      dialer.execute(this::connect);
    }

    @Override
    public void onMessage(SessionResponse response) {
      if (dropped) {
        return;
      }
      call.request(1);
      messages++;
      if (this != current()) {
        onProbeResponse(response);
        return;
      }
      boolean opening = !opened;
      if (opening) {
        response.getEventsList().forEach(this::onOpeningEvent);
      }
      boolean stays = session.receive(response);
      if (opening) {
        exitHook.setEnabled(true);
        onTickDue();
      }
      if (!stays) {
        fail(session.isResuming() ? "the response to a resume came too late" : "shutting down");
      }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      if (dropped) {
        return;
      }
      if (this == current() && status.isOk() && session.isCloseSent()) {
        finish();
      } else {
        // A status from the daemon has trailers, and gRPC reports its own failures with other codes.
        boolean cut = status.getCode() == Status.Code.UNAVAILABLE && trailers.keys().isEmpty();
        cause = status.getCause();
        onEnd(Wire.error(address(), status, trailers), cut);
      }
    }

    String address() {
      return candidate.endpoint().address;
    }

    void fail(String why) {
      String message = "daemon " + address() + ": " + why;
      onEnd(Types.Error.newBuilder().setCode(Status.Code.UNAVAILABLE.value()).setMessage(message).build(), false);
    }

    /** It never half-closes the stream, which would release the locks of some sessions. */
    void drop() {
      dropped = true;
      if (connection != null) {
        connection.close();
      }
    }

    private void connect() {
      if (dropped) {
        return;
      }
      try {
        connection = connection == null ? dialer.connect(candidate) : connection;
        ConnectivityState state = connection.state();
        if (state == ConnectivityState.IDLE || state == ConnectivityState.CONNECTING) {
          connection.whenStateChanges(state, () -> dialer.execute(this::connect));
          return;
        }
        // Without a connection, the call fails at once with the cause.
        process = ProcessMetadata.connectedTo(candidate.endpoint());
        SessionRequest request = this == current() ? session.openRequest(process) : session.probeRequest();
        call = connection.start(LockServiceGrpc.getSessionMethod(), request, this);
      } catch (UnavailableException e) {
        cause = e.getCause();
        fail(e.getMessage());
      }
    }

    private void onProbeResponse(SessionResponse response) {
      DaemonSelector.Situation situation = session.situation();
      if (situation.problem() == Problem.GOING_AWAY && !connection.isReady()) {
        fail("the connection is being closed"); // so it is no better than the current one
        return;
      }
      for (SessionEvent event : response.getEventsList()) {
        if (event.hasHealth() && !dropped && this != current()
            && selector.onProbeResponse(this, event.getHealth(), situation, dialer.clock.now())) {
          switchTo(this);
        }
      }
      onTickDue();
    }

    private void onOpeningEvent(SessionEvent event) {
      long now = dialer.clock.now();
      if (event.hasHealth() && !opened && selector != null) {
        selector.onResumeProgress(event.getHealth(), now);
      } else if (event.hasOpened()) {
        opened = true;
        openedAt = now;
        String daemonId = event.getOpened().getDaemonId();
        if (selector == null) {
          selector =
              new DaemonSelector<>(new Streams(), () -> ThreadLocalRandom.current().nextDouble(), this, daemonId, now);
        } else {
          selector.onOpened(daemonId);
          dialer.candidates.prefer(candidate);
        }
        connection.responded();
        // gRPC shows a GOAWAY only as a channel that is no longer ready while its stream goes on.
        connection.whenStateChanges(ConnectivityState.READY, () -> dialer.execute(this::onGoAway));
      }
    }

    private void onGoAway() {
      if (!dropped) {
        session.onGoAway();
        onTickDue();
      }
    }

    private void onEnd(Types.Error error, boolean cut) {
      if (selector == null) {
        onOpenFailed(Wire.exception(error, cause));
      } else if (this == current()) {
        onBreak(this, error, cut);
      } else {
        boolean tooOld = error.getReason() == ErrorReason.ERROR_REASON_INVALID_FIELD;
        if (selector.onProbeEnded(this, tooOld, session.situation(), dialer.clock.now())) {
          switchTo(this);
        }
      }
      onTickDue();
    }
  }
}
