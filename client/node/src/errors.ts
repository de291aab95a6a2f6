// SPDX-License-Identifier: Apache-2.0

/** The base of every error from this library. */
export class HoldfastError extends Error {
  constructor(
    message: string,
    /** The protocol's reason without its prefix, such as `WAIT_EXPIRED` or `FORCED`. */
    readonly reason = 'UNSPECIFIED',
    /** When a retry may succeed, if the daemon knows. */
    readonly retryAfterMs?: number,
  ) {
    super(message);
    this.name = new.target.name;
  }
}

/** Another owner holds the lock. `reason` is `BUSY`, `WAIT_EXPIRED` or `DEADLOCK`. */
export class LockBusyError extends HoldfastError {}
/** The lock ended before it was released, so work done under it may have overlapped with another holder's. */
export class LockLostError extends HoldfastError {}
/** The call waited in vain for a lock that an enclosing `withLock` or `lead` holds. */
export class SelfWaitError extends HoldfastError {}
/** No daemon is reachable, or its store is not. */
export class UnavailableError extends HoldfastError {}
/** A key or option is invalid. */
export class InvalidArgumentError extends HoldfastError {}
/** The bearer token is missing, unreadable or rejected. */
export class UnauthenticatedError extends HoldfastError {}
/** The caller may not use this key or namespace. */
export class PermissionDeniedError extends HoldfastError {}
/** A quota or limit is reached. See `retryAfterMs`. */
export class ResourceExhaustedError extends HoldfastError {}

// A minifier renames classes, but not properties.
for (const [value, type] of Object.entries({
  HoldfastError, LockBusyError, LockLostError, SelfWaitError, UnavailableError, InvalidArgumentError,
  UnauthenticatedError, PermissionDeniedError, ResourceExhaustedError,
})) Object.defineProperty(type, 'name', {value});
