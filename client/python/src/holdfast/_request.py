# SPDX-License-Identifier: Apache-2.0
"""The options of an acquire, and their encoding."""

import math
import sys
from collections.abc import Sequence
from datetime import timedelta
from typing import TypedDict

from ._pb import types_pb2 as pb
from ._pb.requests_pb2 import AcquireAllRequest, AcquireRequest
from ._pb.session_pb2 import SessionCommand, SessionReply
from ._validity import set_seconds
from .errors import DeadlockError, InvalidArgumentError, LockBusyError

MAX_WAIT = 24 * 3600  # of one request
_FOREVER = 100 * 365 * MAX_WAIT

Keys = str | Sequence[str]
Seconds = float | timedelta


class LockOptions(TypedDict, total=False):
    """The keyword arguments of every method that acquires a lock."""

    shared: bool  #: Take the read side of a read-write lock. A plain acquire takes the write side.
    permits: int  #: Take one of a semaphore's permits. All users of the key must give the same number.
    fifo: bool  #: Wait in order of arrival across daemons.
    lease: Seconds  #: How long the lock outlives a dead daemon. Default: 30 s.
    max_hold: Seconds  #: When the lock is lost despite renewals. Default: 3 minutes; 0: never.
    min_hold: Seconds  #: Keep the key locked this long after the grant, even if it is released sooner.
    heartbeat: Seconds  #: Lose the lock unless `heartbeat()` is called at least this often.
    owner: str  #: Act as the `owner` of another lock, possibly from another process.
    note: str  #: Describes the holder to operators and other clients.
    reentrant: bool  #: False: the lock belongs to its handle alone, not to the calling thread or task.


def check_text(name: str, value: object, limit: int) -> str:
    """Rejects what would break the shared stream. The daemon validates the rest."""
    try:
        if isinstance(value, str) and len(value.encode()) <= limit:
            return value
    except UnicodeEncodeError:
        pass
    raise InvalidArgumentError(f"{name} must be a str of at most {limit} bytes of UTF-8")


def check_seconds(name: str, value: object) -> float:
    number = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(number, bool) or not isinstance(number, (int, float)) or not number >= 0:
        raise InvalidArgumentError(f"{name} must be a non-negative number of seconds or a timedelta, not {value!r}")
    return min(number, _FOREVER)


def _traceparent() -> str:
    # An application that has not imported OpenTelemetry has no span.
    current_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    if current_span and (span := current_span().get_span_context()).is_valid:
        return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}"
    return ""


class Request:
    def __init__(self, namespace: str, keys: Keys, wait: Seconds | None, options: LockOptions) -> None:
        listed = keys if isinstance(keys, Sequence) and not isinstance(keys, (str, bytes)) else [keys]
        self.keys = [check_text("key", key, 512) for key in listed]
        if not 1 <= len(self.keys) <= 16:
            raise InvalidArgumentError("a lock needs 1 to 16 keys")
        self.wait = math.inf if wait is None else check_seconds("wait", wait)
        self.reentrant = options.get("reentrant", True)
        self.owner = options.get("owner")
        self.mode, self.limit = pb.MODE_SHARED if options.get("shared") else pb.MODE_EXCLUSIVE, 0
        if (permits := options.get("permits")) is not None:
            if options.get("shared") or not isinstance(permits, int) or not 0 < permits < 2**32:
                raise InvalidArgumentError("permits must be a positive integer, and cannot be combined with shared")
            self.mode, self.limit = pb.MODE_PERMIT, permits
        self.message: AcquireRequest | AcquireAllRequest
        if len(self.keys) == 1:
            self.message = AcquireRequest(key=self.keys[0], mode=self.mode, limit=self.limit)
        else:
            self.message = AcquireAllRequest(
                keys=[{"key": key, "mode": self.mode, "limit": self.limit} for key in self.keys]
            )
        self.message.namespace, self.message.traceparent = namespace, _traceparent()
        for name, value in options.items():
            if name not in LockOptions.__annotations__:
                raise TypeError(f"unexpected keyword argument {name!r}")
            if name in ("lease", "max_hold", "min_hold", "heartbeat"):
                set_seconds(getattr(self.message, "feed" if name == "heartbeat" else name), check_seconds(name, value))
            elif name in ("owner", "note") and value is not None:
                setattr(self.message, name, check_text(name, value, 256 if name == "owner" else 1024))
            elif name == "fifo" and value:
                self.message.ordering = pb.ORDERING_FIFO

    def encode(self, command: SessionCommand, command_id: str, wait: float, waited: float) -> None:
        self.message.command_id = command_id
        set_seconds(self.message.wait, wait)
        if isinstance(self.message, AcquireAllRequest):
            command.acquire_all.CopyFrom(self.message)
            return
        command.acquire.CopyFrom(self.message)
        if waited:
            set_seconds(command.acquire.waited_before, min(waited, MAX_WAIT))

    def grants(self, reply: SessionReply) -> Sequence[pb.Grant] | LockBusyError:
        response = reply.acquire if len(self.keys) == 1 else reply.acquire_all
        if response.outcome == pb.OUTCOME_ACQUIRED:
            return [reply.acquire.grant] if len(self.keys) == 1 else list(reply.acquire_all.grants)
        key = reply.acquire_all.busy_key or self.keys[0]
        if response.reason == pb.NOT_ACQUIRED_REASON_DEADLOCK:
            return DeadlockError(f"waiting for lock {key!r} would deadlock")
        note = response.holders[0].note if response.holders else ""
        return LockBusyError(f"lock {key!r} is busy" + (f", held by {note!r}" if note else ""))
