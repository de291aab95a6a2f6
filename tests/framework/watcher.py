# SPDX-License-Identifier: Apache-2.0
"""A client that collects the events of one watch."""

import queue
import threading

import grpc
from holdfast.v1 import lock_pb2, lock_pb2_grpc, types_pb2

from framework.channels import channel_to
from framework.requests import refusal_of
from framework.waiting import until


def short(event: lock_pb2.WatchEvent) -> str:
    """"granted k", or "lost k FORCED", or "gap"."""
    kind = lock_pb2.WatchEventKind.Name(event.kind).removeprefix("WATCH_EVENT_KIND_").lower()
    reason = types_pb2.LossReason.Name(event.loss_reason).removeprefix("LOSS_REASON_") if event.loss_reason else ""
    return " ".join(word for word in (kind, event.key, reason) if word)


class Watcher:
    """Reads from a thread of its own; begun when it is made."""

    def __init__(self, address: str, prefix: str = "", namespace: str = "", exact: bool = False) -> None:
        self.channel = channel_to(address)
        request = lock_pb2.WatchRequest(prefix=prefix, namespace=namespace, exact=exact)
        self.call = lock_pb2_grpc.LockServiceStub(self.channel).Watch(request)
        try:
            assert not next(self.call).events
        except grpc.RpcError as error:
            raise refusal_of(error) from None
        self.events = []
        self.ended = queue.SimpleQueue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        try:
            for response in self.call:
                assert response.events
                self.events.extend(response.events)
            self.ended.put(None)
        except grpc.RpcError as error:
            self.ended.put(refusal_of(error))

    def heard(self) -> list[str]:
        return [short(event) for event in self.events]

    def wait_for(self, *wanted: str, within: float = 10) -> None:
        """Until exactly these were heard."""
        try:
            until(lambda: len(self.events) >= len(wanted), within, f"{wanted} are heard")
        finally:
            assert self.heard() == list(wanted)

    def close(self) -> None:
        self.call.cancel()
        self.channel.close()
