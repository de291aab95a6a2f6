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

export function lostError(key: string, reason: string, detail?: string): errors.LockLostError {
  if (reason === 'MAX_HOLD') detail = 'it reached its max hold (3 minutes by default); set maxHoldMs, or 0 for no limit';
  return new errors.LockLostError(`lock ${JSON.stringify(key)} was lost (${reason})${detail ? `: ${detail}` : ''}`, reason);
}
