// SPDX-License-Identifier: Apache-2.0
import {createRequire} from 'node:module';
import type * as OpenTelemetry from '@opentelemetry/api';

let api: typeof OpenTelemetry | undefined;
try {
  api = createRequire(__filename)('@opentelemetry/api') as typeof OpenTelemetry;
} catch {
  // The application does not use OpenTelemetry.
}

/** The W3C trace context of the active span, if there is one. */
export function traceparent(): string | undefined {
  const span = api?.trace.getSpanContext(api.context.active());
  if (!span || !api?.isSpanContextValid(span)) return undefined;
  return `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}`;
}
