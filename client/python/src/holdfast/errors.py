# SPDX-License-Identifier: Apache-2.0
"""The library's exceptions."""

import enum


class LossReason(enum.Enum):
    """Why a lock ended without being released."""

    UNSPECIFIED = 0
    LEASE_EXPIRED = 1
    MAX_HOLD = 2
    FORCED = 3
    STORE_LOST_IT = 4
    TAKEN_OVER = 5
    FEED_MISSED = 6
    SESSION_CLOSED = 7
    DRAINED = 8
    OTHER_STORE = 9

    @classmethod
    def _missing_(cls, value: object) -> LossReason:
        return cls.UNSPECIFIED


class HoldfastError(Exception):
    """The base of all errors. The attributes are set if the daemon reported them."""

    code: str = ""  #: An `ErrorReason` without its prefix, such as "GRACE_PERIOD".
    field: str = ""  #: The field, limit or feature concerned.
    retry_after: float | None = None


class LockBusyError(HoldfastError):
    """Another owner held the lock for the whole wait."""


class DeadlockError(LockBusyError):
    """Waiting would have closed a cycle of owners."""


class SelfWaitError(HoldfastError):
    """The caller would have waited for a lock that it holds."""


class LockLostError(HoldfastError):
    """The lock ended before it was released. Another owner may hold it now."""

    def __init__(self, key: str, reason: LossReason, detail: str = "") -> None:
        super().__init__(key, reason, detail)
        self.key, self.reason = key, reason

    def __str__(self) -> str:
        detail = self.args[2]
        if self.reason is LossReason.MAX_HOLD:
            detail = "it reached its max hold, 3 minutes by default; pass max_hold to change that"
        elif self.reason is LossReason.OTHER_STORE:
            detail = "the session resumed at a daemon on another store; all of a client's daemons must share one store"
        return f"lock {self.key!r} was lost: {self.reason.name}" + (f" ({detail})" if detail else "")


class NotHeldError(HoldfastError):
    """The lock was released, or belongs to the parent of this forked process."""


class ClientClosedError(HoldfastError):
    """The client was closed."""


class UnavailableError(HoldfastError):
    """No daemon, or no store, could serve the request in time."""


class InvalidArgumentError(HoldfastError, ValueError):
    """The request or the configuration is wrong."""


class UnauthenticatedError(HoldfastError):
    """The credentials are missing or were rejected."""


class PermissionDeniedError(HoldfastError):
    """The access policy forbids the request."""


class ResourceExhaustedError(HoldfastError):
    """A limit was reached. See `field` and `retry_after`."""
