# SPDX-License-Identifier: Apache-2.0
"""Turns a key's state and watch events into changes of leader."""

import contextlib
import copy
import itertools
import math
from collections import deque
from collections.abc import Generator
from dataclasses import dataclass

from ._broker import Broker
from ._calls import Call
from ._dialer import backoff
from ._grpc import Connection
from ._health import CHECK_INTERVAL, check
from ._loop import Task, sleep
from ._pb import lock_pb2 as pb
from ._validity import DEFAULT_TTL, clock
from .errors import ClientClosedError, HoldfastError, UnavailableError


@dataclass(frozen=True)
class Leader:
    """An election's leader. The fencing token identifies its term."""

    value: str
    token: int


class Observer:
    """Watches on the I/O thread. The application's thread uses only `changes`."""

    def __init__(self, broker: Broker, key: str) -> None:
        self._broker, self._dialer, self._loop, self._key = broker, broker.dialer, broker.loop, key
        self._changes: deque[Leader | None] = deque(maxlen=1024)  # a slow consumer misses the oldest
        self._failure: HoldfastError | None = None
        self._waiting = Call(math.inf)
        self._stopped = False
        self._current: int | None = None  # the leader's token, or 0 during a vacancy
        self._last_term = self._ended_term = 0

    def changes(self) -> Generator[Call | Leader | None]:
        """Yields the changes, and between them what to wait for."""
        try:
            self._loop.post(lambda: self._loop.spawn(self._run()))
            while True:
                self._waiting = waiting = Call(math.inf)
                if self._broker.closed or self._loop.inherited:
                    raise ClientClosedError("the client was closed, or the observer was started before a fork")
                if self._changes:
                    yield self._changes.popleft()
                elif self._failure:
                    raise copy.copy(self._failure)
                else:
                    yield waiting
        finally:
            self._stopped = True

    def _run(self) -> Task[None]:
        failure = HoldfastError("the observer failed; see the log")
        try:
            with contextlib.closing(self._reconnect()) as task:
                while not self._stopped and not self._broker.closed:
                    yield next(task)
        except HoldfastError as error:
            failure = self._dialer.explain(error)
        finally:
            if not self._loop.inherited:
                self._failure = failure
                self._waiting.finish()

    def _reconnect(self) -> Task[None]:
        yield from self._broker.await_releases([self._key])
        start = clock() - self._loop.stalled
        refusal: UnavailableError | None = None  # says more than another daemon's absence
        for attempt in itertools.count(1):
            try:
                begun = clock()
                connection = yield from self._dialer.connect(self._loop, begun + self._dialer.attempt_timeout)
                with contextlib.closing(connection), contextlib.closing(self._monitor(connection)) as checks:
                    try:
                        for pause in self._watch(connection, begun + self._dialer.attempt_timeout):
                            calls = connection.calls
                            next(checks)
                            connection.flush()
                            yield pause if calls == connection.calls else 0
                    except HoldfastError:
                        self._dialer.candidates.avoid(connection.candidate)
                        raise
            except UnavailableError as error:
                refusal = error.with_traceback(None) if error.code else refusal
                late = clock() - self._loop.stalled - start > self._dialer.retry_period(math.inf)
                if late and attempt >= len(self._dialer.candidates):
                    raise refusal or error from None
            yield from sleep(backoff(attempt - 1))

    def _monitor(self, connection: Connection) -> Task[None]:
        """With one candidate there is nowhere else to go, and the watch's own inspections find a dead connection."""
        while True:
            yield from sleep(CHECK_INTERVAL)
            if len(self._dialer.candidates) > 1 and connection.accepts_probe:
                yield from check(self._dialer, self._loop, connection)

    def _watch(self, connection: Connection, deadline: float) -> Task[None]:
        config, begun = self._dialer.config, False
        interval = config.ttl or DEFAULT_TTL
        request = pb.WatchRequest(namespace=config.namespace, prefix=self._key, exact=True)
        watch = connection.call("Watch", request, half_close=True)
        while True:
            connection.read()
            stale = False
            for response in watch.receive(pb.WatchResponse):
                stale |= not begun or any(event.kind == pb.WATCH_EVENT_KIND_GAP for event in response.events)
                begun, self._dialer.connected, deadline = True, True, clock() + interval
                for event in response.events:
                    self._apply(event)
            if not begun and clock() > deadline:
                raise UnavailableError(f"daemon {connection.address}: no response")
            if stale or clock() > deadline:  # also tells a quiet election from a dead connection
                yield from self._inspect(connection)
                deadline = clock() + interval
                yield 0
            else:
                connection.flush()
                yield deadline - clock()

    def _inspect(self, connection: Connection) -> Task[None]:
        request = pb.InspectRequest(namespace=self._dialer.config.namespace, key=self._key)
        state = (yield from connection.unary("Inspect", request, pb.InspectResponse)).state
        # A deposed leader stays listed until it acknowledges the loss.
        leads = state.holders and state.fencing_token != self._ended_term
        self._announce(Leader(state.holders[0].note, state.fencing_token) if leads else None)

    def _apply(self, event: pb.WatchEvent) -> None:
        """An event can be older than the last inspection."""
        if event.key != self._key:
            return
        if event.kind == pb.WATCH_EVENT_KIND_GRANTED and event.fencing_token > self._last_term:
            self._announce(Leader(event.note, event.fencing_token))
        elif event.kind in (pb.WATCH_EVENT_KIND_RELEASED, pb.WATCH_EVENT_KIND_LOST) and (
            event.fencing_token == self._current or event.fencing_token >= self._last_term
        ):
            self._ended_term = event.fencing_token
            self._announce(None)

    def _announce(self, leader: Leader | None) -> None:
        if (token := leader.token if leader else 0) != self._current:
            self._current, self._last_term = token, max(self._last_term, token)
            self._changes.append(leader)
            self._waiting.finish()
