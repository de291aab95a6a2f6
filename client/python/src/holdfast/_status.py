# SPDX-License-Identifier: Apache-2.0
"""Translates the errors of the daemon and of gRPC."""

import base64
from urllib.parse import unquote

from google.protobuf.message import DecodeError

from . import errors
from ._pb.types_pb2 import Error, ErrorReason
from ._validity import seconds

SESSION_ENDED = ("SESSION_NOT_FOUND", "SESSION_EXPIRED", "SESSION_CLOSED", "TAKEN_OVER")
HOLD_ENDED = ("LEASE_EXPIRED", "NOT_OWNER")
#: A busy daemon of 0.1.0 can take a new command id for one that it has forgotten. This many other ids are then tried.
MAX_NEW_IDS = 4

_REASONS = {value.number: value.name.removeprefix("ERROR_REASON_") for value in ErrorReason.DESCRIPTOR.values}
_STATUSES = {
    1: "CANCELLED",
    3: "INVALID_ARGUMENT",
    4: "DEADLINE_EXCEEDED",
    7: "PERMISSION_DENIED",
    8: "RESOURCE_EXHAUSTED",
    10: "ABORTED",
    14: "UNAVAILABLE",
    16: "UNAUTHENTICATED",
}
_HTTP_STATUSES = {"401": "UNAUTHENTICATED", "403": "PERMISSION_DENIED"}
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


def allows_resume(error: errors.HoldfastError, *, opened: bool) -> bool:
    """Whether a session may outlive a stream that ended so, after or before that stream's `opened`."""
    if not error.code:
        return True  # proxies end streams with many statuses
    if error.code in SESSION_ENDED or isinstance(error, errors.InvalidArgumentError):
        return False
    passing = isinstance(error, (errors.UnavailableError, errors.UnauthenticatedError))
    return passing or not opened or error.code in ("SLOW_READER", "LIMIT_REACHED")


def call_error(headers: dict[bytes, bytes], address: str) -> errors.HoldfastError:
    """What the end of a call means, given its headers and trailers."""
    fields = {name.decode("latin-1"): value.decode("latin-1") for name, value in headers.items()}
    if encoded := fields.get("holdfast-error-bin"):
        try:
            return daemon_error(Error.FromString(base64.b64decode(encoded + "==")))
        except ValueError, DecodeError:
            pass
    status, details = "", "the stream ended"
    if (code := fields.get("grpc-status", "")).isdecimal():
        status, details = _STATUSES.get(int(code[:9]), ""), unquote(fields.get("grpc-message", details))
    elif (http := fields.get(":status", "200")) != "200":  # from a proxy
        status, details = _HTTP_STATUSES.get(http, ""), f"HTTP status {http}"
    return _TYPES.get(status, errors.UnavailableError)(f"daemon {address}: {details}")
