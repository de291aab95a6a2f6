# SPDX-License-Identifier: Apache-2.0
"""Holds over HTTP and over gRPC behind one interface, so that one suite runs on both.

gRPC's responses are translated into the HTTP API's. Requests other than holds and releases always use HTTP.
"""

import contextlib
import socket
from typing import Any

import grpc
from holdfast.v1 import lock_pb2, lock_pb2_grpc, types_pb2

from framework.channels import channel_to
from framework.http_api import Api, Json
from framework.requests import seconds
from framework.waiting import TIMEOUT, boot_now, until

_STATUSES = {"INVALID_ARGUMENT": 400, "UNAUTHENTICATED": 401, "PERMISSION_DENIED": 403, "ABORTED": 409,
             "FAILED_PRECONDITION": 410, "RESOURCE_EXHAUSTED": 429, "UNAVAILABLE": 503}
_UNIT_MILLIS = {"ms": 1, "s": 1000, "m": 60_000}
_DURATIONS = ("wait", "lease", "max_hold", "min_hold")
Outcome = tuple[int, str | None]


def _outcome_of(error: grpc.RpcError) -> Outcome:
    reason = dict(error.trailing_metadata() or ()).get("holdfast-reason")
    if reason is None:
        raise ConnectionError(error.details())
    return _STATUSES[error.code().name], reason


def _duration(text: str) -> Json:
    number = text.rstrip("ms")
    whole, millis = divmod(int(number) * _UNIT_MILLIS[text.removeprefix(number)], 1000)
    return {"seconds": whole, "nanos": millis * 1_000_000}


def _metadata(headers: Json) -> list[tuple[str, str]]:
    return [(name.lower(), value) for name, value in headers.items() if name != "Idempotency-Key"]


class GrpcHold:
    """As http_api.Call."""

    def __init__(self, address: str, headers: Json, fields: Json) -> None:
        fields = {name: _duration(value) if name in _DURATIONS else value for name, value in fields.items()}
        if "mode" in fields:
            fields["mode"] = f"MODE_{fields['mode'].upper()}"
        request = lock_pb2.HoldRequest(command_id=str(headers.get("Idempotency-Key", "")), **fields)
        self.body: Json = {}
        self.outcome: Outcome = (200, None)
        self._channel = channel_to(address)
        self.valid_until = self.sent = boot_now()
        self._responses = lock_pb2_grpc.LockServiceStub(self._channel).Hold(request, metadata=_metadata(headers), timeout=3 * TIMEOUT)

    def wait(self) -> GrpcHold:
        try:
            self.body = self._translate(next(self._responses))
        except grpc.RpcError as error:
            self.outcome = _outcome_of(error)
        return self

    def line(self) -> Json:
        try:
            return self._translate(next(self._responses))
        except grpc.RpcError as error:
            return {"event": "ended", "reason": _outcome_of(error)[1]}

    def event(self) -> Json:
        found: Json = until(lambda: (line := self.line())["event"] != "valid" and line, 20, "an event")
        return found

    def close(self) -> None:
        self._responses.cancel()
        self._channel.close()

    def _translate(self, response: lock_pb2.HoldResponse) -> Json:
        line: Json = {"event": lock_pb2.HoldEvent.Name(response.event).removeprefix("HOLD_EVENT_").lower()}
        assert response.HasField("validity")
        if line["event"] in ("lost", "released"):
            assert seconds(response.validity) == 0
        else:
            self.valid_until = self.sent + seconds(response.validity)
        if line["event"] == "granted":
            line |= {"fencing_token": response.fencing_token, "handle": response.handle, "direct": response.direct,
                     "max_hold_end": seconds(response.max_hold_end)}
        elif line["event"] == "draining":
            line["limit_ms"] = response.drain_limit.ToMilliseconds()
        elif line["event"] == "lost":
            reason = types_pb2.LossReason.Name(response.loss_reason).removeprefix("LOSS_REASON_")
            assert self._responses.code() == grpc.StatusCode.FAILED_PRECONDITION
            line |= {"reason": reason, "detail": self._responses.details()}
        else:
            assert line["event"] == "valid" or self._responses.code() == grpc.StatusCode.OK
        return line


class HttpHolds(Api):
    name = "http"

    def dial(self, path: str) -> Any:
        """The `over` of a request that goes to this Unix socket."""
        connection = socket.socket(socket.AF_UNIX)
        connection.connect(path)
        return connection


class GrpcHolds(Api):
    name = "grpc"

    def dial(self, path: str) -> Any:
        return f"unix://{path}"

    def begin(self, name: str, headers: Json | None = None, over: Any = None, **fields: Any) -> Any:
        if name != "hold":
            return super().begin(name, headers, over, **fields)
        return self._stack.enter_context(contextlib.closing(GrpcHold(over or self.daemon.address, headers or {}, fields)))

    def release(self, grant: Any, headers: Json | None = None) -> Outcome:
        headers = headers or {}
        request = lock_pb2.ReleaseHoldRequest(handle=grant.body["handle"], command_id=str(headers.get("Idempotency-Key", "")))
        with channel_to(self.daemon.address) as channel:
            try:
                lock_pb2_grpc.LockServiceStub(channel).ReleaseHold(request, metadata=_metadata(headers), timeout=TIMEOUT)
            except grpc.RpcError as error:
                return _outcome_of(error)
        return 200, None
