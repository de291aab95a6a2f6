// SPDX-License-Identifier: Apache-2.0
// Converts the daemon's failures to this library's errors.
import {status, type StatusObject} from '@grpc/grpc-js';
import * as errors from './errors';
import {decodeFailure, errorReason, type Failure, toMs} from './wire';

const CLASSES: Partial<Record<number, typeof errors.HoldfastError>> = {
  [status.INVALID_ARGUMENT]: errors.InvalidArgumentError,
  [status.UNAVAILABLE]: errors.UnavailableError,
  [status.ABORTED]: errors.UnavailableError,
  [status.UNAUTHENTICATED]: errors.UnauthenticatedError,
  [status.PERMISSION_DENIED]: errors.PermissionDeniedError,
  [status.RESOURCE_EXHAUSTED]: errors.ResourceExhaustedError,
};

export const SESSION_ENDED = ['SESSION_NOT_FOUND', 'SESSION_EXPIRED', 'SESSION_CLOSED', 'TAKEN_OVER'];

export function fromFailure(failure: Failure, fallback = errors.HoldfastError): errors.HoldfastError {
  const retryAfterMs = failure.retryAfter ? toMs(failure.retryAfter) : undefined;
  return new (CLASSES[failure.code] ?? fallback)(failure.message, errorReason(failure.reason), retryAfterMs);
}

/**
 * A broken transport shows as one of many codes, so every code without its own class means unavailable. If the daemon
 * itself gave that code, the class is `refusal`.
 */
export function fromStatus({code, details, metadata}: StatusObject, address: string, refusal = errors.UnavailableError): errors.HoldfastError {
  const [bytes] = metadata.get('holdfast-error-bin');
  try {
    if (Buffer.isBuffer(bytes)) return fromFailure(decodeFailure(bytes), refusal);
  } catch {
    // The status alone describes the failure.
  }
  return fromFailure({code, message: `${address}: ${code === status.OK ? 'the stream ended' : details}`}, errors.UnavailableError);
}

/** Whether the peer closed or reset the transport. gRPC's own failures, such as a message that it cannot decode, do not count. */
export function isCut({code, details, metadata}: StatusObject): boolean {
  if (metadata.get('holdfast-reason').length || details.includes('ETIMEDOUT')) return false;
  return code === status.UNAVAILABLE || code === status.CANCELLED || (code === status.INTERNAL && /EPIPE|RST_STREAM with code 0/.test(details));
}

/** The error that ends a resumable session with its stream, or `undefined` after a mere break. `online`: the stream got its `opened`. */
export function finalError(error: errors.HoldfastError, online: boolean): errors.HoldfastError | undefined {
  const {message, reason} = error;
  if (['INVALID_FIELD', 'UNSUPPORTED', ...SESSION_ENDED].includes(reason)) return new errors.UnavailableError(message, reason);
  const passes = error instanceof errors.UnavailableError || error instanceof errors.UnauthenticatedError;
  return !online || passes || ['UNSPECIFIED', 'SLOW_READER', 'LIMIT_REACHED'].includes(reason) ? undefined : error;
}

export function lostError(key: string, reason: string, detail?: string): errors.LockLostError {
  if (reason === 'MAX_HOLD') detail = 'it reached its max hold (3 minutes by default); set maxHoldMs, or 0 for no limit';
  if (reason === 'OTHER_STORE') detail = "the session resumed at a daemon on another store; all of a client's daemons must share one store";
  return new errors.LockLostError(`lock ${JSON.stringify(key)} was lost (${reason})${detail ? `: ${detail}` : ''}`, reason);
}
