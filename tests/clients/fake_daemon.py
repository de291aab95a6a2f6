# SPDX-License-Identifier: Apache-2.0
"""A daemon that grants every request and records it. Its attributes script its faults, and can change at any time."""

import concurrent.futures
import contextlib
import dataclasses
import queue
import threading
import uuid
from collections.abc import Iterator
from typing import Any

import grpc
from google.protobuf.duration_pb2 import Duration
from holdfast.v1 import lock_pb2, lock_pb2_grpc, requests_pb2, session_pb2, types_pb2

from framework.waiting import boot_now

MARGIN = Duration(nanos=10_000_000)
MINUTE = Duration(seconds=60)
TOO_OLD = "too old for probes"


def error(code: grpc.StatusCode, reason: str) -> types_pb2.Error:
    return types_pb2.Error(code=code.value[0], reason=f"ERROR_REASON_{reason}", message=f"scripted {reason}")


NO_STORE = error(grpc.StatusCode.UNAVAILABLE, "STORE_UNREACHABLE")


@dataclasses.dataclass
class Call:
    method: str
    metadata: dict[str, str]
    peer: str
    requests: list[Any] = dataclasses.field(default_factory=list)
    opened_at: float | None = None  # when `open` arrived
    pongs: int = 0
    ended: threading.Event = dataclasses.field(default_factory=threading.Event)
    responses: queue.SimpleQueue[Any] = dataclasses.field(default_factory=queue.SimpleQueue)

    @property
    def open(self) -> Any:
        return next((request.open for request in self.requests if request.HasField("open")), session_pb2.SessionOpen())

    def commands(self, *kinds: str) -> list[Any]:
        return [getattr(command, kind) for request in self.requests for command in request.commands
                if (kind := command.WhichOneof("command")) in kinds]

    def say(self, **event: Any) -> None:
        self.responses.put(session_pb2.SessionResponse(events=[event]))


class FakeDaemon(lock_pb2_grpc.LockServiceServicer):  # type: ignore[misc]
    def __init__(self, listen: str = "127.0.0.1:0", credentials: Any = None) -> None:
        self.id = str(uuid.uuid4())
        self.features = {"resume", "detach", "health"}
        self.direct = False
        self.probe_responses: list[str] = []  # health statuses, or TOO_OLD; without any, a probe is refused
        self.ignores: set[str] = set()  # `open`, `close`, kinds of commands and unary methods
        self.replies: dict[str, list[dict[str, Any]]] = {}  # by kind of command: the next ones, instead of success
        self.failure: types_pb2.Error | grpc.StatusCode | None = None  # of every new call
        self.valid_for: Duration | None = MINUTE  # in pongs
        self.max_holds: dict[str, Duration] = {}  # by key
        self.state = requests_pb2.KeyState(free=True)
        self.calls: list[Call] = []
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(32))
        lock_pb2_grpc.add_LockServiceServicer_to_server(self, self._server)
        port = self._server.add_secure_port(listen, credentials) if credentials else self._server.add_insecure_port(listen)
        self.address = listen if listen.startswith("unix:") else f"{listen.rpartition(':')[0]}:{port}"
        self._server.start()

    def close(self) -> None:
        self._server.stop(None).wait()

    def go_away(self) -> None:
        """The current connections get a GOAWAY and go on working. New ones are refused."""
        self._server.stop(600)

    def called(self, method: str) -> list[Call]:
        return [call for call in self.calls if call.method == method and call.requests]

    @property
    def probes(self) -> list[Call]:
        return [call for call in self.called("Session") if call.requests[0].HasField("probe")]

    @property
    def resumes(self) -> list[Call]:
        return [call for call in self.called("Session") if call.open.HasField("resume")]

    def stream_of(self, key: str) -> Call:
        """The first that acquired the key."""
        return next(call for call in self.called("Session") if key in [
            *(one.key for one in call.commands("acquire")), *(one.key for several in call.commands("acquire_all") for one in several.keys)])

    def report(self, call: Call, status: str) -> None:
        call.say(health={"status": f"HEALTH_STATUS_{status}", "daemon_id": self.id})

    def accept(self, call: Call, **fields: Any) -> None:
        call.say(opened=self._opened(call.open) | fields)

    def Session(self, requests: Iterator[Any], context: Any) -> Iterator[Any]:
        call = self._begin("Session", context)

        def read() -> None:
            with contextlib.suppress(grpc.RpcError):
                for request in requests:
                    self._receive(call, request)

        threading.Thread(target=read, daemon=True).start()
        for response in iter(call.responses.get, None):
            if isinstance(response, types_pb2.Error):
                _fail(context, response)
            yield response

    def Acquire(self, request: Any, context: Any) -> Any:
        self._begin("Acquire", context, request)
        return requests_pb2.AcquireResponse(outcome="OUTCOME_ACQUIRED", grant=self._grant(request, request))

    def Inspect(self, request: Any, context: Any) -> Any:
        self._begin("Inspect", context, request)
        return lock_pb2.InspectResponse(state=self.state)

    def WhoAmI(self, request: Any, context: Any) -> Any:
        self._begin("WhoAmI", context, request)
        return lock_pb2.WhoAmIResponse()

    def Watch(self, request: Any, context: Any) -> Iterator[Any]:
        call = self._begin("Watch", context, request)
        yield lock_pb2.WatchResponse()
        call.ended.wait()

    def _begin(self, method: str, context: Any, *requests: Any) -> Call:
        call = Call(method, dict(context.invocation_metadata()), context.peer(), list(requests))

        def end() -> None:
            call.ended.set()
            call.responses.put(None)

        if not context.add_callback(end):
            end()
        self.calls.append(call)
        if self.failure is not None:
            _fail(context, self.failure)
        if method in self.ignores:
            call.ended.wait()
        return call

    def _receive(self, call: Call, request: Any) -> None:
        if request.HasField("open"):
            call.opened_at = boot_now()
        responses = self.probe_responses  # a test that has seen this probe may change them
        call.requests.append(request)
        if request.HasField("probe"):
            if responses in ([], [TOO_OLD]):
                call.responses.put(error(grpc.StatusCode.INVALID_ARGUMENT, "INVALID_FIELD") if responses else NO_STORE)
            else:
                for status in responses:
                    self.report(call, status)
            return
        if "open" in self.ignores:
            return
        if request.HasField("open"):
            self.accept(call)
        for command in request.commands:
            self._run(call, command)
        if request.close and "close" not in self.ignores:
            call.responses.put(None)

    def _opened(self, request: Any) -> dict[str, Any]:
        kept = [{"namespace": hold.namespace, "key": hold.key, "owner": hold.owner, "hold_id": hold.hold_id, "mode": hold.mode,
                 "fencing_token": 1, "hold_count": 1, "lease": MINUTE, "safety_margin": MARGIN} for hold in request.resume.holds]
        return {"session_id": request.resume.session_id or str(uuid.uuid4()), "resume_secret": b"secret", "daemon_id": self.id,
                "ttl": request.ttl if request.HasField("ttl") else {"seconds": 10}, "lease": MINUTE, "safety_margin": MARGIN,
                "max_wait": {"seconds": 86_400}, "max_commands_per_message": 4096, "store_id": b"store", "kept": kept, "direct": self.direct,
                "features": sorted(self.features.intersection(request.features))}

    def _run(self, call: Call, command: Any) -> None:
        kind = command.WhichOneof("command")
        request, reply = getattr(command, kind), {kind: {}}
        if kind in self.ignores or kind == "cancel":
            return
        if kind == "ping":
            call.say(pong={"request_id": command.request_id, "valid_for": self.valid_for})
            call.pongs += 1
            return
        if self.replies.get(kind):
            reply = self.replies[kind].pop(0)
        elif kind == "acquire":
            reply = {kind: {"outcome": "OUTCOME_ACQUIRED", "grant": self._grant(request, request)}}
        elif kind == "acquire_all":
            request.owner = request.owner or str(uuid.uuid4())
            reply = {kind: {"outcome": "OUTCOME_ACQUIRED", "grants": [self._grant(request, key) for key in request.keys]}}
        call.say(reply={"request_id": command.request_id, **reply})

    def _grant(self, request: Any, wanted: Any) -> Any:
        return types_pb2.Grant(
            namespace=request.namespace or "default", key=wanted.key, owner=request.owner or str(uuid.uuid4()), hold_id=wanted.key,
            mode=wanted.mode or "MODE_EXCLUSIVE", fencing_token=1, hold_count=1, safety_margin=MARGIN,
            lease=request.lease if request.HasField("lease") else MINUTE, max_hold_remaining=self.max_holds.get(wanted.key))


def _fail(context: Any, failure: types_pb2.Error | grpc.StatusCode) -> None:
    if isinstance(failure, grpc.StatusCode):
        context.abort(failure, "scripted")
    reason = types_pb2.ErrorReason.Name(failure.reason).removeprefix("ERROR_REASON_")
    context.set_trailing_metadata([("holdfast-reason", reason), ("holdfast-error-bin", failure.SerializeToString())])
    context.abort(next(code for code in grpc.StatusCode if code.value[0] == failure.code), failure.message)
