// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** The responses to one request, read with a timeout. gRPC's flow control bounds the queue. */
final class Responses<R> extends ClientCall.Listener<R> {
  private final BlockingQueue<Supplier<R>> queue = new LinkedBlockingQueue<>();
  private final String address;
  private final RunningClock clock;
  private final ClientCall<?, R> call;

  <Q> Responses(Dialer.Connection connection, MethodDescriptor<Q, R> method, Q request) {
    address = connection.address;
    clock = connection.clock;
    call = connection.start(method, request, this);
    call.halfClose();
  }

  /** Returns null after the timeout, and throws if the call has ended. */
  R poll(long timeoutNanos) throws InterruptedException {
    long deadline = clock.now() + timeoutNanos;
    Supplier<R> next;
    do {
      next = queue.poll(deadline - clock.now(), TimeUnit.NANOSECONDS);
    } while (next == null && clock.now() < deadline);
    return next == null ? null : next.get();
  }

  R take(long timeoutNanos) throws InterruptedException {
    R response = poll(timeoutNanos);
    if (response == null) {
      throw new UnavailableException("daemon " + address + ": no response");
    }
    return response;
  }

  /** Ends a wait in another thread with this exception. */
  void fail(Supplier<RuntimeException> failure) {
    queue.add(() -> {
      throw failure.get();
    });
  }

  void cancel() {
    call.cancel("abandoned", null);
  }

  @Override
  public void onMessage(R response) {
    queue.add(() -> {
      call.request(1);
      return response;
    });
  }

  @Override
  public void onClose(Status status, Metadata trailers) {
    fail(() -> Wire.exception(Wire.error(address, status, trailers), status.getCause()));
  }
}
