// SPDX-License-Identifier: Apache-2.0
// Every copy of @opentelemetry/api 1.x shares its state through these symbols. Reading them needs no import, which
// a bundler would either fail to resolve or resolve outside the bundle.
import type {ContextManager, Span} from '@opentelemetry/api';

const API = Symbol.for('opentelemetry.js.api.1');
const SPAN = Symbol.for('OpenTelemetry Context Key SPAN');
const VALID = /^00-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2}$/;

/** The W3C trace context of the active span, if there is one. */
export function traceparent(): string | undefined {
  try {
    const api = (globalThis as {[API]?: {context?: ContextManager}})[API];
    const span = (api?.context?.active().getValue(SPAN) as Span | undefined)?.spanContext();
    const header = span && `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}`.toLowerCase();
    return header && VALID.test(header) ? header : undefined;
  } catch {
    return undefined; // A faulty tracer must not fail the acquire.
  }
}
