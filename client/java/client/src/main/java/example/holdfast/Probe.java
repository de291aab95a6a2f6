// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** One call, used by the I/O thread. Its result is null after an error or the timeout. */
final class Probe<Q, R> extends ClientCall.Listener<R> {
  private static final long PROBE_TIMEOUT = TimeUnit.SECONDS.toNanos(3);

  final CompletableFuture<R> result = new CompletableFuture<>();
  boolean timedOut;
  private final Dialer dialer;
  private final long deadline;
  private ClientCall<Q, R> call;

  Probe(Dialer dialer, Dialer.Connection target, MethodDescriptor<Q, R> method, Q request) {
    this.dialer = dialer;
    deadline = dialer.clock.now() + PROBE_TIMEOUT;
    try {
      call = target.start(method, request, this);
      call.halfClose();
      checkDeadline();
    } catch (UnavailableException e) {
      result.complete(null); // the token file may be in the middle of a rotation
    }
  }

  @Override
  public void onMessage(R response) {
    result.complete(response);
  }

  @Override
  public void onClose(Status status, Metadata trailers) {
    result.complete(null);
  }

  private void checkDeadline() {
    if (result.isDone()) {
      return;
    }
    long left = deadline - dialer.clock.now();
    if (left > 0) {
      dialer.schedule(this::checkDeadline, left);
    } else {
      timedOut = true;
      call.cancel("no response", null);
      result.complete(null);
    }
  }
}
