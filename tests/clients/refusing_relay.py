# SPDX-License-Identifier: Apache-2.0
"""Passes sessions on to a daemon, and gives chosen acquires a refusal that a real daemon gives only in a race."""

import concurrent.futures
import contextlib
import queue
import threading

import grpc
from holdfast.v1 import lock_pb2_grpc, session_pb2


class RefusingRelay(lock_pb2_grpc.LockServiceServicer):
    def __init__(self, daemon_address):
        self.errors = {}  # by the owner whose acquires get it
        self.refused = []  # their keys
        self._channel = grpc.insecure_channel(daemon_address)
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(8))
        lock_pb2_grpc.add_LockServiceServicer_to_server(self, self._server)
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def Session(self, requests, context):
        responses = queue.SimpleQueue()
        call = lock_pb2_grpc.LockServiceStub(self._channel).Session(self._filter(requests, responses))
        context.add_callback(call.cancel)

        def read():
            with contextlib.suppress(grpc.RpcError):
                for response in call:
                    responses.put(response)
            responses.put(None)

        threading.Thread(target=read, daemon=True).start()
        return iter(responses.get, None)

    def _filter(self, requests, responses):
        with contextlib.suppress(grpc.RpcError):
            for request in requests:
                for command in [each for each in request.commands if each.acquire.owner in self.errors]:
                    self.refused.append(command.acquire.key)
                    reply = session_pb2.SessionReply(request_id=command.request_id, error=self.errors[command.acquire.owner])
                    responses.put(session_pb2.SessionResponse(events=[session_pb2.SessionEvent(reply=reply)]))
                    request.commands.remove(command)
                if request.commands or request.close or request.HasField("open"):
                    yield request

    def close(self):
        self._server.stop(None).wait()
        self._channel.close()
