# SPDX-License-Identifier: Apache-2.0
"""Translates the errors of the daemon and of gRPC."""

import grpc

from . import errors
from ._pb.types_pb2 import Error, ErrorReason
from ._validity import seconds

SESSION_ENDED = ("SESSION_NOT_FOUND", "SESSION_EXPIRED", "SESSION_CLOSED", "TAKEN_OVER")
HOLD_ENDED = ("LEASE_EXPIRED", "NOT_OWNER")

_REASONS = {value.number: value.name.removeprefix("ERROR_REASON_") for value in ErrorReason.DESCRIPTOR.values}
_STATUSES = {status.value[0]: status.name for status in grpc.StatusCode}
_TYPES: dict[str, type[errors.HoldfastError]] = {
    **dict.fromkeys(
        (*SESSION_ENDED, "UNAVAILABLE", "DEADLINE_EXCEEDED", "ABORTED", "CANCELLED"), errors.UnavailableError
    ),
    **dict.fromkeys(("INVALID_ARGUMENT", "LIMIT_MISMATCH", "MODE_MISMATCH"), errors.InvalidArgumentError),
    "UPGRADE_REFUSED": errors.SelfWaitError,
    "UNAUTHENTICATED": errors.UnauthenticatedError,
    "PERMISSION_DENIED": errors.PermissionDeniedError,
    "RESOURCE_EXHAUSTED": errors.ResourceExhaustedError,
}


def daemon_error(detail: Error) -> errors.HoldfastError:
    reason = _REASONS.get(detail.reason, "")
    kind = _TYPES.get(reason) or _TYPES.get(_STATUSES.get(detail.code, ""), errors.HoldfastError)
    error = kind(detail.message)
    error.code, error.field, error.retry_after = reason, detail.field, seconds(detail.retry_after) or None
    return error


def rpc_error(failure: grpc.RpcError, address: str) -> errors.HoldfastError:
    for entry in failure.trailing_metadata() or ():
        if entry.key == "holdfast-error-bin":
            return daemon_error(Error.FromString(entry.value))
    # The library cancels a call only when it stops waiting for it.
    details = "no response" if failure.code() is grpc.StatusCode.CANCELLED else failure.details()
    return _TYPES.get(failure.code().name, errors.UnavailableError)(f"daemon {address}: {details}")
