# SPDX-License-Identifier: Apache-2.0
"""Passes calls on to a daemon. It can hold a session's releases back, or lose the response to a unary call."""

import concurrent.futures
import contextlib
import threading
from collections.abc import Iterator
from typing import Any

import grpc
from holdfast.v1 import session_pb2


class HoldingRelay(grpc.GenericRpcHandler):
    def __init__(self, daemon_address: str) -> None:
        self.holding = threading.Event()  # set once a release is held back
        self.lose_response_to: list[str] = []  # methods, each entry once
        self._passes = threading.Event()
        self._passes.set()
        self._channel = grpc.insecure_channel(daemon_address)
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(16), handlers=[self])
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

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
            return grpc.stream_stream_rpc_method_handler(
                lambda requests, context: self._stream(self._channel.stream_stream(method)(self._held(requests)), context))
        if method.endswith("/Watch"):
            return grpc.unary_stream_rpc_method_handler(
                lambda request, context: self._stream(self._channel.unary_stream(method)(request), context))
        return grpc.unary_unary_rpc_method_handler(lambda request, context: self._unary(method, request, context))

    def close(self) -> None:
        self._server.stop(None).wait()
        self._channel.close()

    def _held(self, requests: Iterator[bytes]) -> Iterator[bytes]:
        with contextlib.suppress(grpc.RpcError):
            for request in requests:
                commands = session_pb2.SessionRequest.FromString(request).commands
                if not self._passes.is_set() and any(command.HasField("release") for command in commands):
                    self.holding.set()
                    self._passes.wait()
                yield request

    def _stream(self, call: Any, context: Any) -> Iterator[bytes]:
        context.add_callback(call.cancel)
        try:
            yield from call
        except grpc.RpcError as error:
            _fail(context, error)

    def _unary(self, method: str, request: bytes, context: Any) -> Any:
        call = self._channel.unary_unary(method).future(request)
        context.add_callback(call.cancel)
        if error := call.exception():
            _fail(context, error)
        if (name := method.rpartition("/")[2]) in self.lose_response_to:
            self.lose_response_to.remove(name)
            context.abort(grpc.StatusCode.UNAVAILABLE, "the response was lost")
        return call.result()


def _fail(context: Any, error: Any) -> None:
    context.set_trailing_metadata(error.trailing_metadata() or ())
    context.abort(error.code(), error.details())
