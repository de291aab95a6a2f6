// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import com.google.protobuf.Int32Value;
import com.google.protobuf.StringValue;
import holdfast.v1.Lock.WhoAmIRequest;
import holdfast.v1.LockServiceGrpc;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.protobuf.ProtoUtils;

/** Implements {@link HoldfastClient#checkHealth}. */
final class HealthCheck {
  // Each of the health protocol's messages has one field, so the wrappers have the same encoding.
  private static final MethodDescriptor<StringValue, Int32Value> CHECK = MethodDescriptor
      .newBuilder(ProtoUtils.marshaller(StringValue.getDefaultInstance()),
          ProtoUtils.marshaller(Int32Value.getDefaultInstance()))
      .setType(MethodDescriptor.MethodType.UNARY)
      .setFullMethodName("grpc.health.v1.Health/Check")
      .build();
  private static final int SERVING = 1;

  private HealthCheck() {}

  static String run(UnaryCalls unary) throws InterruptedException {
    long timeout = unary.dialer.attemptTimeout();
    try (UnaryCalls.Exchange exchange = unary.open()) {
      return exchange.retry(() -> 0, () -> {
        if (exchange.once(CHECK, StringValue.of(LockServiceGrpc.SERVICE_NAME), timeout).getValue() != SERVING) {
          throw new UnavailableException("daemon " + exchange.address() + " cannot grant locks now");
        }
        try {
          exchange.once(LockServiceGrpc.getWhoAmIMethod(), WhoAmIRequest.getDefaultInstance(), timeout);
        } catch (HoldfastException e) {
          if (e.error.getCode() != Status.Code.UNIMPLEMENTED.value()) { // such a daemon checks no token
            throw e;
          }
        }
        return exchange.address();
      });
    }
  }
}
