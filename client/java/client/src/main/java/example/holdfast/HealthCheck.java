// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import com.google.protobuf.Int32Value;
import com.google.protobuf.StringValue;
import holdfast.v1.Lock.WhoAmIRequest;
import holdfast.v1.LockServiceGrpc;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.protobuf.ProtoUtils;

/** Asks a daemon's health service, and implements {@link HoldfastClient#checkHealth}. */
final class HealthCheck {
  // Each of the health protocol's messages has one field, so the wrappers have the same encoding.
  static final MethodDescriptor<StringValue, Int32Value> METHOD = MethodDescriptor
      .newBuilder(ProtoUtils.marshaller(StringValue.getDefaultInstance()),
          ProtoUtils.marshaller(Int32Value.getDefaultInstance()))
      .setType(MethodDescriptor.MethodType.UNARY)
      .setFullMethodName("grpc.health.v1.Health/Check")
      .build();
  static final StringValue REQUEST = StringValue.of(LockServiceGrpc.SERVICE_NAME);
  private static final int SERVING = 1;

  private HealthCheck() {}

  static boolean isServing(Int32Value response) {
    return response.getValue() == SERVING;
  }

  static String run(UnaryCalls unary) throws InterruptedException {
    long timeout = unary.dialer.attemptTimeout();
    try (UnaryCalls.Exchange exchange = unary.open()) {
      return exchange.retry(() -> 0, () -> {
        if (!isServing(exchange.once(METHOD, REQUEST, timeout))) {
          throw refusal(exchange.address());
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

  private static UnavailableException refusal(String address) {
    UnavailableException refusal = new UnavailableException("daemon " + address + " cannot grant locks now");
    refusal.refusal = true;
    return refusal;
  }
}
