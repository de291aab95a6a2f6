# SPDX-License-Identifier: Apache-2.0
"""Turns a key's state and watch events into changes of leader."""

import itertools
import math
import queue
import threading
import time
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass

import grpc

from ._calls import RESPONSE_TIMEOUT
from ._dialer import SERVICE, Dialer, backoff
from ._pb import lock_pb2 as pb
from ._request import check_text
from .errors import ClientClosedError, UnavailableError


@dataclass(frozen=True)
class Leader:
    """An election's leader. The fencing token identifies its term."""

    value: str
    token: int


class Observer:
    def __init__(self, dialer: Dialer, key: str, stopped: Callable[[], bool]) -> None:
        self._dialer, self._key, self._stopped = dialer, check_text("election", key, 512), stopped
        self._current: int | None = None  # the leader's token, or 0 during a vacancy
        self._last_term = 0

    def leaders(self) -> Generator[Leader | None, None, None]:
        start = time.monotonic()
        for attempt in itertools.count():
            try:
                with self._dialer.connect() as channel:
                    for leader in self._watch(channel):
                        if (token := leader.token if leader else 0) != self._current:
                            self._current, self._last_term = token, max(self._last_term, token)
                            yield leader
            except UnavailableError:
                if time.monotonic() - start > self._dialer.retry_period(math.inf):
                    raise
                time.sleep(backoff(attempt))

    def _watch(self, channel: grpc.Channel) -> Iterator[Leader | None]:
        config = self._dialer.config
        method = channel.unary_stream(
            f"{SERVICE}/Watch", pb.WatchRequest.SerializeToString, pb.WatchResponse.FromString
        )
        call = method(pb.WatchRequest(namespace=config.namespace, prefix=self._key), metadata=self._dialer.metadata())
        responses = self._poll(call)
        if next(responses) is None:
            raise UnavailableError("the daemon did not respond")
        self._dialer.connected = True
        yield self._inspect(channel)
        for response in responses:
            for event in response.events if response else ():
                if event.key != self._key:
                    continue
                # An event can be older than the last inspection.
                if event.kind == pb.WATCH_EVENT_KIND_GRANTED and event.fencing_token > self._last_term:
                    yield Leader(event.note, event.fencing_token)
                elif (
                    event.kind in (pb.WATCH_EVENT_KIND_RELEASED, pb.WATCH_EVENT_KIND_LOST)
                    and event.fencing_token == self._current
                ):
                    yield None
            if not response or any(event.kind == pb.WATCH_EVENT_KIND_GAP for event in response.events):
                yield self._inspect(channel)  # also tells a quiet election from a dead connection

    def _poll(self, call: Iterator[pb.WatchResponse]) -> Iterator[pb.WatchResponse | None]:
        """Yields None after a silence. It reads on demand, so a slow consumer gets a gap instead of a backlog."""
        results: queue.SimpleQueue[pb.WatchResponse | Exception] = queue.SimpleQueue()

        def read() -> None:
            try:
                results.put(next(call, UnavailableError("the daemon ended the stream")))
            except (grpc.RpcError, ValueError) as error:  # ValueError: the channel was closed
                results.put(error)

        deadline = time.monotonic() + self._dialer.config.attempt_timeout
        threading.Thread(target=read, daemon=True).start()
        while not self._stopped():
            try:
                result = results.get(timeout=0.25)
            except queue.Empty:
                if time.monotonic() < deadline:
                    continue
                yield None
            else:
                if isinstance(result, Exception):
                    raise result
                yield result
                threading.Thread(target=read, daemon=True).start()
            deadline = time.monotonic() + self._dialer.config.ttl
        raise ClientClosedError("the client was closed")

    def _inspect(self, channel: grpc.Channel) -> Leader | None:
        method = channel.unary_unary(
            f"{SERVICE}/Inspect", pb.InspectRequest.SerializeToString, pb.InspectResponse.FromString
        )
        request = pb.InspectRequest(namespace=self._dialer.config.namespace, key=self._key)
        state = method(request, timeout=RESPONSE_TIMEOUT, metadata=self._dialer.metadata()).state
        return Leader(state.holders[0].note, state.fencing_token) if state.holders else None
