// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import holdfast.v1.LockServiceGrpc;
import holdfast.v1.Session.SessionCommand;
import holdfast.v1.Session.SessionRequest;
import holdfast.v1.Session.SessionResponse;
import holdfast.v1.Types;
import holdfast.v1.Types.ErrorReason;
import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** Carries one session over successive gRPC streams. Its private methods run on the I/O thread. */
final class Transport implements ClientSession.Listener {
  private static final long CLOSE_TIMEOUT = TimeUnit.SECONDS.toNanos(1);

  final ClientSession session;
  /** Completes when the session has ended and its connection is closed. */
  final CompletableFuture<Void> closed = new CompletableFuture<>();
  private final Dialer dialer;
  private final Settings settings;
  private volatile boolean flushScheduled;
  private Attempt attempt; // null between streams
  private Future<?> timer;
  private boolean established;
  private int failures;

  Transport(Dialer dialer, Settings settings) {
    this.dialer = dialer;
    this.settings = settings;
    session = new ClientSession(settings, this);
  }

  void start() {
    dialer.execute(this::connect);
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
    dialer.execute(() -> {
      if (attempt == null) {
        closed.complete(null);
      } else {
        attempt.call.halfClose();
        dialer.schedule(attempt::timeOut, CLOSE_TIMEOUT);
      }
    });
  }

  private void connect() {
    if (session.hasEnded()) {
      return;
    }
    try {
      attempt = new Attempt();
    } catch (InvalidArgumentException e) {
      // The settings were valid at first: the files may be in the middle of a rotation.
      onFailure(Types.Error.newBuilder().setCode(Status.Code.UNAVAILABLE.value()).setMessage(e.getMessage()).build());
    }
  }

  private void flush() {
    flushScheduled = false;
    for (List<SessionCommand> batch = session.nextBatch(); !batch.isEmpty(); batch = session.nextBatch()) {
      attempt.call.sendMessage(SessionRequest.newBuilder().addAllCommands(batch).build());
    }
  }

  private void tick() {
    if (timer != null) {
      timer.cancel(false);
    }
    if (!session.hasEnded()) {
      timer = dialer.schedule(this::tick, session.tick());
      if (session.isStalled()) {
        attempt.timeOut();
      }
    }
  }

  private void onFailure(Types.Error error) {
    HoldfastException cause = Wire.exception(error);
    boolean retryable = established
        ? session.canResume() && !Wire.endsSession(error) && !(cause instanceof InvalidArgumentException)
        : cause instanceof UnavailableException;
    if (session.hasEnded()) {
      closed.complete(null);
    } else if (!retryable) {
      boolean takenOver = error.getReason() == ErrorReason.ERROR_REASON_TAKEN_OVER;
      session.end(takenOver ? LossReason.TAKEN_OVER : LossReason.SESSION_CLOSED, cause);
    } else if (established) {
      if (failures == 0) {
        Log.warn("Resuming the session: " + error.getMessage());
      }
      dialer.schedule(this::connect, Dialer.backoff(failures++));
    } else if (++failures < dialer.settings.addresses().size()) {
      connect();
    } else {
      // The pause limits the dial rate, however many callers retry.
      dialer.schedule(() -> session.end(LossReason.SESSION_CLOSED, cause), Dialer.backoff(0));
    }
  }

  /** One stream. Once it is no longer the current one, its events are ignored. */
  private final class Attempt extends ClientCall.Listener<SessionResponse> {
    private final Dialer.Connection connection = dialer.connect();
    private final ClientCall<SessionRequest, SessionResponse> call;
    private Future<?> openTimeout; // null once opened

    Attempt() {
      try {
        call = connection.start(LockServiceGrpc.getSessionMethod(), session.openRequest(), this);
      } catch (InvalidArgumentException e) {
        connection.close();
        throw e;
      }
      openTimeout = dialer.schedule(this::timeOut, dialer.settings.attemptTimeout());
    }

    @Override
    public void onMessage(SessionResponse response) {
      if (attempt != this) {
        return;
      }
      if (openTimeout != null) {
        openTimeout.cancel(false);
        openTimeout = null;
        connection.responded();
        established = true;
        failures = 0;
      }
      if (session.receive(response)) {
        call.request(1);
      } else {
        onClose(Status.UNAVAILABLE.withDescription("shutting down"), new Metadata());
      }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      if (attempt == this) {
        attempt = null;
        session.disconnected();
        connection.fail();
        onFailure(Wire.error(connection.address, status, trailers));
      }
    }

    void timeOut() {
      onClose(Status.UNAVAILABLE.withDescription("no response"), new Metadata());
    }
  }
}
