// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;

/** Reads the current span if the application has OpenTelemetry, an optional dependency. */
final class Tracing {
  private static final boolean AVAILABLE = isAvailable();

  private Tracing() {}

  static String traceparent() {
    if (!AVAILABLE) {
      return "";
    }
    SpanContext span = Span.current().getSpanContext();
    if (!span.isValid()) {
      return "";
    }
    return String.join("-", "00", span.getTraceId(), span.getSpanId(), span.getTraceFlags().asHex());
  }

  private static boolean isAvailable() {
    try {
      Class.forName("io.opentelemetry.api.trace.Span");
      return true;
    } catch (ClassNotFoundException e) {
      return false;
    }
  }
}
