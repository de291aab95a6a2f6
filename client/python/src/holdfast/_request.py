# SPDX-License-Identifier: Apache-2.0
"""The options of an acquire, and their encoding."""

import math
import re
import sys
from collections.abc import Sequence
from typing import TypedDict

from ._arguments import Seconds, check_flag, check_names, check_seconds, check_text
from ._pb import types_pb2 as pb
from ._pb.requests_pb2 import AcquireAllRequest, AcquireRequest
from ._pb.session_pb2 import SessionCommand, SessionReply
from ._validity import set_seconds
from .errors import DeadlockError, InvalidArgumentError, LockBusyError

MAX_WAIT = 24 * 3600  # of one request
_MAX_PERMITS = 1000
MIN_PERIOD = 0.1  # of a lease or a progress heartbeat
_KEY = re.compile(r"[^\x00-\x1f\x7f]+")

Keys = str | Sequence[str]


class LockOptions(TypedDict, total=False):
    """The keyword arguments of every method that acquires a lock."""

    shared: bool  #: Take the read side of a read-write lock. A plain acquire takes the write side.
    permits: int  #: Prefer `semaphore()`. This takes one permit for each thread or task, however often it acquires.
    fifo: bool  #: Wait in order of arrival across daemons.
    lease: Seconds  #: How long the lock outlives a dead daemon. Default: 30 s.
    max_hold: Seconds  #: When the lock is lost despite renewals. Default: 3 minutes; 0: never.
    min_hold: Seconds  #: Keep the key locked this long after the grant, even if it is released sooner.
    heartbeat: Seconds  #: Lose the lock unless `heartbeat()` is called at least this often.
    owner: str  #: Act as the `owner` of another lock, possibly from another process.
    note: str  #: Describes the holder to operators and other clients.
    reentrant: bool  #: False: the lock belongs to its handle alone, not to the calling thread or task.


def check_keys(keys: object) -> list[str]:
    listed = keys if isinstance(keys, Sequence) and not isinstance(keys, (str, bytes)) else [keys]
    checked = [check_text("key", key, 512) for key in listed]
    if not 1 <= len(set(checked)) == len(checked) <= 16:
        raise InvalidArgumentError("a lock needs 1 to 16 different keys")
    if not all(map(_KEY.fullmatch, checked)):
        raise InvalidArgumentError("a key must not be empty or contain control characters")
    return checked


def check_call(keys: object, options: LockOptions) -> list[str]:
    check_names(options, LockOptions.__annotations__, "wait")
    return check_keys(keys)


def _check_permits(permits: object) -> int:
    if isinstance(permits, bool) or not isinstance(permits, int) or not 0 < permits <= _MAX_PERMITS:
        raise InvalidArgumentError(f"permits must be an integer from 1 to {_MAX_PERMITS}, not {permits!r}")
    return int(permits)


def election_options(value: str, options: LockOptions) -> LockOptions:
    if options.get("shared") or options.get("permits"):
        raise InvalidArgumentError("an election has one leader, so it takes neither shared nor permits")
    note = check_text("value", "" if value is None else value, 1024)
    return {**options, "fifo": True, "max_hold": 0, "note": note, "reentrant": False}


def semaphore_options(permits: int, options: LockOptions) -> LockOptions:
    for name in ("owner", "reentrant", "shared", "permits"):
        if options.get(name):
            raise InvalidArgumentError(f"each acquire of a semaphore is a new owner of one permit; remove {name}")
    return {**options, "permits": _check_permits(permits), "reentrant": False}


def _traceparent() -> str:
    # An application that has not imported OpenTelemetry has no span.
    current_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    if current_span and (span := current_span().get_span_context()).is_valid:
        return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}"
    return ""


class Request:
    def __init__(self, namespace: str, keys: Keys, wait: Seconds | None, options: LockOptions) -> None:
        self.keys = check_call(keys, options)
        self.wait = math.inf if wait is None else check_seconds("wait", wait)
        self.reentrant = check_flag("reentrant", options.get("reentrant", True))
        shared = check_flag("shared", options.get("shared"))
        self.mode, self.limit = pb.MODE_SHARED if shared else pb.MODE_EXCLUSIVE, 0
        if (permits := options.get("permits")) is not None:
            if shared:
                raise InvalidArgumentError("permits cannot be combined with shared")
            self.mode, self.limit = pb.MODE_PERMIT, _check_permits(permits)
        self.message: AcquireRequest | AcquireAllRequest
        if len(self.keys) == 1:
            self.message = AcquireRequest(key=self.keys[0], mode=self.mode, limit=self.limit)
        else:
            self.message = AcquireAllRequest(
                keys=[{"key": key, "mode": self.mode, "limit": self.limit} for key in self.keys]
            )
        self.message.namespace, self.message.traceparent = namespace, _traceparent()
        for name, value in options.items():
            if name == "lease":
                set_seconds(self.message.lease, check_seconds(name, value, MIN_PERIOD))
            elif name == "heartbeat":
                set_seconds(self.message.feed, check_seconds(name, value, MIN_PERIOD, or_zero=True))
            elif name in ("max_hold", "min_hold"):
                set_seconds(getattr(self.message, name), check_seconds(name, value))
            elif name in ("owner", "note") and value is not None:
                setattr(self.message, name, check_text(name, value, 256 if name == "owner" else 1024))
            elif name == "fifo" and check_flag(name, value):
                self.message.ordering = pb.ORDERING_FIFO
        self.owner = self.message.owner  # as the application named it; the message may borrow one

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
        holder = _describe(response.holders[0]) if response.holders else ""
        return LockBusyError(f"lock {key!r} is busy" + (f", held by {holder}" if holder else ""))


def _describe(holder: pb.Holder) -> str:
    """Its note and its client, as far as they are known."""
    parts, client = [repr(holder.note)] if holder.note else [], holder.client
    if client.host:
        pid = f", pid {client.pid}" if client.pid else ""
        parts.append(
            f"client {client.name!r} on {client.host}{pid}, identity {client.principal}, daemon {client.daemon_id}"
        )
    return ", ".join(parts)
