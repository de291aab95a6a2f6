// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionRequest;
import holdfast.v1.Session.SessionResponse;
import holdfast.v1.Types;
import holdfast.v1.Types.ErrorReason;
import io.grpc.ClientCall;
import io.grpc.ConnectivityState;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** Carries one session over successive gRPC streams. Its private methods run on the I/O thread. */
final class Transport implements ClientSession.Listener {
  // A stream that ends sooner counts as a failed attempt.
  private static final long STABLE = TimeUnit.SECONDS.toNanos(1);
  private static final long MIN_ATTEMPT = TimeUnit.SECONDS.toNanos(1);
  private static final int MAX_BACKOFF_STEP = 3; // 200 to 400 ms

  final ClientSession session;
  /** Completes when the session has ended and its connection is closed. */
  final CompletableFuture<Void> closed = new CompletableFuture<>();
  private final Dialer dialer;
  private final ExitHook exitHook;
  private volatile boolean flushScheduled;
  private Attempt stream; // null between streams
  private Attempt dialing; // after a GOAWAY the old stream serves meanwhile, because there may be no replacement yet
  private Future<?> nextDial = CompletableFuture.completedFuture(null);
  private Future<?> timer;
  private boolean established;
  private int failures;

  Transport(Dialer dialer, Settings settings) {
    this.dialer = dialer;
    session = new ClientSession(settings, this);
    exitHook = new ExitHook(session, closed);
  }

  void start() {
    dialer.execute(() -> dial(dialer::connect));
    onTickDue();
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
  public void onEnded() {
    onTickDue();
  }

  private void dial(Supplier<Dialer.Connection> connect) {
    try {
      if (!closed.isDone()) {
        dialing = new Attempt(connect.get());
        dialing.awaitConnection();
      }
    } catch (UnavailableException e) {
      onFailure(unavailable(e.getMessage()), false, dialer::connect);
    }
  }

  private void redial(Supplier<Dialer.Connection> connect) {
    stopDialing();
    long pause = failures == 0 ? 0 : Dialer.backoff(Math.min(failures - 1, MAX_BACKOFF_STEP));
    failures++;
    nextDial = dialer.schedule(() -> dial(connect), pause);
  }

  private void stopDialing() {
    nextDial.cancel(false);
    if (dialing != null) {
      dialing.drop(false);
    }
  }

  private void flush() {
    flushScheduled = false;
    for (List<SessionCommand> batch = session.nextBatch(); !batch.isEmpty(); batch = session.nextBatch()) {
      stream.call.sendMessage(SessionRequest.newBuilder().addAllCommands(batch).build());
    }
  }

  private void tick() {
    if (timer != null) {
      timer.cancel(false);
    }
    if (closed.isDone()) {
      return;
    }
    timer = dialer.schedule(this::tick, session.tick());
    if (dialing != null && dialing.isOverdue()) {
      dialing.abandon("no response");
    }
    if (stream != null && (stream.isOverdue() || session.isSilent())) {
      stream.abandon("no response");
    }
    if (session.hasEnded() && stream != null && stream.opened) {
      stream.sendClose();
    } else if (session.hasEnded() && session.timeLeft() <= 0) {
      finish();
    }
  }

  private void finish() {
    stopDialing();
    if (stream != null) {
      stream.connection.skip(); // its daemon may be draining or silent
      stream.drop(false);
    }
    exitHook.setEnabled(false);
    closed.complete(null);
  }

  private void onFailure(Types.Error error, boolean wasOpen, Supplier<Dialer.Connection> next) {
    HoldfastException cause = Wire.exception(error);
    boolean retryable = established
        ? stream != null || (session.canResume() && Wire.isBreak(error, wasOpen))
        : cause instanceof UnavailableException;
    if (!retryable || session.timeLeft() <= 0) {
      boolean takenOver = error.getReason() == ErrorReason.ERROR_REASON_TAKEN_OVER;
      session.end(takenOver ? LossReason.TAKEN_OVER : LossReason.SESSION_CLOSED, cause);
      finish();
    } else if (established) {
      if (wasOpen) {
        Log.warn("Resuming the session: " + error.getMessage());
      }
      redial(next);
    } else if (++failures < dialer.addressCount()) {
      dial(next);
    } else {
      // The pause limits the dial rate, however many callers retry.
      dialer.schedule(() -> session.end(LossReason.SESSION_CLOSED, cause), Dialer.backoff(0));
    }
  }

  private static Types.Error unavailable(String message) {
    return Types.Error.newBuilder().setCode(Status.Code.UNAVAILABLE.value()).setMessage(message).build();
  }

  /** One connection and its stream. Once it has been dropped, its events are ignored. */
  private final class Attempt extends ClientCall.Listener<SessionResponse> {
    private final Dialer.Connection connection;
    private final long begun = System.nanoTime();
    private final long limit = Math.max(session.timeLeft() / 2, MIN_ATTEMPT); // leaves time for another attempt
    private ClientCall<SessionRequest, SessionResponse> call;
    private boolean opened;
    private boolean closing;

    Attempt(Dialer.Connection connection) {
      this.connection = connection;
    }

    @Override
    public void onMessage(SessionResponse response) {
      if (stream != this) {
        return;
      }
      boolean stays = session.receive(response);
      if (!opened) {
        opened = true;
        established = true;
        connection.responded();
        exitHook.setEnabled(session.terms().lingersAfterExit());
        connection.whenStateChanges(ConnectivityState.READY, () -> dialer.execute(this::onGoAway));
        dialer.schedule(() -> failures = stream == this ? 0 : failures, STABLE);
        onTickDue();
      }
      if (stays) {
        call.request(1);
      } else {
        abandon("shutting down");
      }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      if (stream == this && closing && status.isOk()) {
        finish();
      } else if (stream == this) {
        // A status from the daemon has trailers, and gRPC reports its own failures with other codes.
        boolean cut = status.getCode() == Status.Code.UNAVAILABLE && trailers.keys().isEmpty();
        fail(Wire.error(connection.address, status, trailers), cut);
      }
    }

    boolean isOverdue() {
      return !opened && System.nanoTime() - begun >= Math.min(limit, dialer.attemptTimeout());
    }

    void awaitConnection() {
      if (dialing != this) {
        return;
      }
      ConnectivityState state = connection.state();
      if (state == ConnectivityState.IDLE || state == ConnectivityState.CONNECTING) {
        connection.whenStateChanges(state, () -> dialer.execute(this::awaitConnection));
      } else if (stream == null) {
        open(); // without a connection, the call fails at once with the cause
      } else if (!session.onGoAway()) {
        drop(false);
      } else if (state == ConnectivityState.READY) {
        stream.drop(false);
        open();
      } else {
        abandon("cannot connect");
      }
    }

    void sendClose() {
      if (!closing) {
        closing = true;
        stopDialing();
        call.sendMessage(session.closeRequest());
        call.halfClose();
        dialer.schedule(() -> {
          if (stream == this) {
            finish();
          }
        }, ClientSession.CLOSE_TIMEOUT);
      }
    }

    void abandon(String why) {
      fail(unavailable("daemon " + connection.address + ": " + why), false);
    }

    /** It never half-closes the stream, which would release the locks of some sessions. */
    void drop(boolean cut) {
      if (stream == this) {
        stream = null;
        session.disconnected(cut);
      } else {
        dialing = null;
      }
      connection.close();
    }

    private void open() {
      dialing = null;
      stream = this;
      try {
        SessionRequest request = session.openRequest(ProcessMetadata.connectedTo(connection.endpoint));
        call = connection.start(LockServiceGrpc.getSessionMethod(), request, this);
      } catch (UnavailableException e) {
        abandon(e.getMessage());
      }
    }

    /** gRPC shows a GOAWAY only as a channel that is no longer ready while its stream goes on. */
    private void onGoAway() {
      if (stream == this && session.onGoAway()) {
        redial(dialer::connect);
      }
    }

    private void fail(Types.Error error, boolean cut) {
      // A direct daemon comes first: only it watches this process, and has kept its holds through a stall.
      boolean returns = cut && opened && session.terms().direct();
      drop(cut);
      if (!returns) {
        connection.skip();
      }
      onFailure(error, opened, returns ? connection::redial : dialer::connect);
    }
  }
}
