# SPDX-License-Identifier: Apache-2.0
"""Passes calls on to a daemon. It can hold releases back, lose a unary response, refuse a command, or reload."""

import concurrent.futures
import contextlib
import copy
import queue
import threading
from collections.abc import Iterator
from typing import Any

import grpc
from holdfast.v1 import requests_pb2, session_pb2, types_pb2

FORGOTTEN = types_pb2.Error(code=grpc.StatusCode.FAILED_PRECONDITION.value[0], reason=types_pb2.ERROR_REASON_COMMAND_FORGOTTEN,
                            message="this command has already run")


class HoldingRelay(grpc.GenericRpcHandler):
    def __init__(self, daemon_address: str) -> None:
        self.holding = threading.Event()  # set once a release is held back
        self.lose_response_to: list[str] = []  # methods, each entry once
        self.forget: list[str] = []  # `acquire` or `release`: the next one's command id is COMMAND_FORGOTTEN
        self.errors: dict[str, types_pb2.Error] = {}  # by the owner whose acquires in a session get it
        self.refused: list[str] = []  # the keys of those acquires
        self.acquires: list[Any] = []  # every single-key acquire that a client has sent in a session
        self.acquire_errors: list[types_pb2.Error] = []  # for the next of those, each entry once
        self.breaks_at_acquire = False  # the next one ends its stream instead of arriving
        self.unary_methods: list[str] = []  # of the calls so far
        self.unavailable: set[str] = set()  # unary methods that fail without reaching the daemon
        self.breaks_at_close = False  # the next `close` ends its stream instead of arriving
        self.opened: list[str] = []  # the session id of each stream that the daemon has opened
        self.passes_unary_acquires = threading.Event()
        self.passes_unary_acquires.set()
        self._forgotten: set[str] = set()
        self._passes = threading.Event()
        self._passes.set()
        self._channel = grpc.insecure_channel(daemon_address)
        self._listen("127.0.0.1:0")

    def _listen(self, address: str) -> None:
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(16), handlers=[self])
        self.address = f"127.0.0.1:{self._server.add_insecure_port(address)}"
        self._server.start()

    @contextlib.contextmanager
    def reloading(self) -> Iterator[None]:
        """As in a proxy's reload, the current connections get a GOAWAY. They work until the block ends."""
        old = self._server
        self._listen(self.address)
        old.stop(600)
        try:
            yield
        finally:
            old.stop(None)

    @contextlib.contextmanager
    def shutting_down(self) -> Iterator[None]:
        """The same, but nothing accepts new connections."""
        self._server.stop(600)
        try:
            yield
        finally:
            self._server.stop(None)

    @contextlib.contextmanager
    def holding_releases(self) -> Iterator[None]:
        """A stream's next release, and all that follows it there, arrives only after the block."""
        self._passes.clear()
        try:
            yield
        finally:
            self._passes.set()

    def service(self, details: Any) -> Any:
        method = details.method
        if method.endswith("/Session"):
            return grpc.stream_stream_rpc_method_handler(lambda requests, context: self._session(method, requests, context))
        if method.endswith("/Watch"):
            return grpc.unary_stream_rpc_method_handler(
                lambda request, context: self._stream(self._channel.unary_stream(method)(request), context))
        return grpc.unary_unary_rpc_method_handler(lambda request, context: self._unary(method, request, context))

    def close(self) -> None:
        self.passes_unary_acquires.set()
        self._server.stop(None).wait()
        self._channel.close()

    def _session(self, method: str, requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        responses: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        call = self._channel.stream_stream(method)(self._passed(requests, responses, context))
        context.add_callback(call.cancel)

        def read() -> None:
            with contextlib.suppress(grpc.RpcError):
                for response in call:
                    events = session_pb2.SessionResponse.FromString(response).events
                    self.opened.extend(event.opened.session_id for event in events if event.HasField("opened"))
                    responses.put(response)
            responses.put(None)

        threading.Thread(target=read, daemon=True).start()
        yield from iter(responses.get, None)
        if call.code() != grpc.StatusCode.OK:
            _fail(context, call)

    def _is_forgotten(self, kind: str, request: Any) -> bool:
        if kind in self.forget:
            self.forget.remove(kind)
            self._forgotten.add(request.command_id)
        return kind in ("acquire", "release") and request.command_id in self._forgotten

    def _refusal_of(self, command: Any) -> types_pb2.Error | None:
        if command.HasField("acquire") and self.acquire_errors:
            return self.acquire_errors.pop(0)
        if command.acquire.owner in self.errors:
            self.refused.append(command.acquire.key)
            return self.errors[command.acquire.owner]
        return FORGOTTEN if self._is_forgotten(kind := command.WhichOneof("command"), getattr(command, kind)) else None

    def _passed(self, requests: Iterator[bytes], responses: Any, context: Any) -> Iterator[bytes]:
        with contextlib.suppress(grpc.RpcError):
            for request in requests:
                message = session_pb2.SessionRequest.FromString(request)
                acquires = [copy.deepcopy(command.acquire) for command in message.commands if command.HasField("acquire")]
                self.acquires += acquires
                if (message.close and self.breaks_at_close) or (acquires and self.breaks_at_acquire):
                    self.breaks_at_close = self.breaks_at_acquire = False
                    context.cancel()
                    return
                commands = message.commands
                for command in list(commands):
                    if error := self._refusal_of(command):
                        reply = session_pb2.SessionReply(request_id=command.request_id, error=error)
                        responses.put(session_pb2.SessionResponse(events=[{"reply": reply}]).SerializeToString())
                        commands.remove(command)
                if not self._passes.is_set() and any(command.HasField("release") for command in commands):
                    self.holding.set()
                    self._passes.wait()
                if commands or message.close or message.HasField("open"):
                    yield message.SerializeToString()

    def _stream(self, call: Any, context: Any) -> Iterator[bytes]:
        context.add_callback(call.cancel)
        try:
            yield from call
        except grpc.RpcError as error:
            _fail(context, error)

    def _unary(self, method: str, request: bytes, context: Any) -> Any:
        name = method.rpartition("/")[2]
        self.unary_methods.append(name)
        if name in self.unavailable:
            context.abort(grpc.StatusCode.UNAVAILABLE, "the request was lost")
        if name == "Acquire":
            self.passes_unary_acquires.wait()
        if name in ("Acquire", "Release") and self._is_forgotten(name.lower(), getattr(requests_pb2, f"{name}Request").FromString(request)):
            context.set_trailing_metadata([("holdfast-reason", "COMMAND_FORGOTTEN"), ("holdfast-error-bin", FORGOTTEN.SerializeToString())])
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, FORGOTTEN.message)
        call = self._channel.unary_unary(method).future(request)
        context.add_callback(call.cancel)
        if error := call.exception():
            _fail(context, error)
        if name in self.lose_response_to:
            self.lose_response_to.remove(name)
            context.abort(grpc.StatusCode.UNAVAILABLE, "the response was lost")
        return call.result()


def _fail(context: Any, error: Any) -> None:
    context.set_trailing_metadata(error.trailing_metadata() or ())
    context.abort(error.code(), error.details())
