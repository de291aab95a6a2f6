# SPDX-License-Identifier: Apache-2.0
"""A client's calls outside a session, on the I/O thread. They share connections, and are retried at every address."""

import contextlib
import copy
import itertools
from collections.abc import Callable
from typing import Generic, TypeVar

from google.protobuf.message import Message

from ._calls import RESPONSE_TIMEOUT
from ._dialer import Dialer, backoff
from ._grpc import Connection
from ._loop import MAX_SLEEP, Loop, Task, sleep
from ._validity import clock
from .errors import HoldfastError, UnavailableError

M = TypeVar("M", bound=Message)

_CALLS_PER_CONNECTION = 100
_IDLE_TIMEOUT = 10


class Unary(Generic[M]):
    """One request and what is known of its attempts. `prepare` updates the request before each, and returns its wait."""

    def __init__(self, method: str, request: Message, kind: type[M], prepare: Callable[[], float] = lambda: 0) -> None:
        self.method, self.request, self.kind, self.prepare = method, request, kind, prepare
        self.sent = 0.0  # when the latest attempt left
        self.attempts = 0  # that left
        self.unanswered = 0  # of those, the ones whose outcome no daemon has reported


class _Slot:
    """A connection, from before it is dialed."""

    def __init__(self) -> None:
        self.connection: Connection | None = None  # once the daemon has greeted
        self.failure: HoldfastError | None = None
        self.retired = False  # takes no new calls
        self.users = 0
        self.last_use = clock()

    @property
    def has_room(self) -> bool:
        accepts = not self.connection or self.connection.accepts_calls
        return accepts and not self.retired and self.users < _CALLS_PER_CONNECTION


class Channel:
    def __init__(self, dialer: Dialer, loop: Loop, is_closed: Callable[[], bool]) -> None:
        self._dialer, self._loop, self._is_closed = dialer, loop, is_closed
        self._slots: list[_Slot] = []

    def call(self, unary: Unary[M], wait: float = 0) -> Task[M]:
        """Retries an outage for `wait` or the connect timeout. Closing the task cancels the call."""
        dialer, start = self._dialer, clock() - self._loop.stalled
        for attempt in itertools.count(1):
            try:
                return (yield from self._attempt(unary))
            except UnavailableError as error:
                if attempt < len(dialer.config.addresses):
                    continue
                if (left := start + dialer.retry_period(wait) + self._loop.stalled - clock()) <= 0:
                    raise dialer.explain(error) from None
            yield from sleep(min(backoff(attempt - 1), left))
        raise AssertionError

    def _attempt(self, unary: Unary[M]) -> Task[M]:
        while True:
            slot = next((slot for slot in self._slots if slot.has_room), None) or self._open()
            slot.users += 1
            try:
                metadata = yield from self._dialer.fresh_metadata(self._loop)
                pause = 0.0  # lets a new slot's task start
                while not (connection := slot.connection):
                    if slot.failure:
                        raise copy.copy(slot.failure)
                    yield pause
                    pause = MAX_SLEEP
                if connection.failure or connection.accepts_calls:
                    try:
                        return (yield from self._exchange(connection, unary, metadata))
                    except UnavailableError:
                        slot.retired = True
                        self._dialer.avoid(connection.address)
                        raise
                yield from sleep(backoff(0))  # it allows fewer calls than have chosen it
            finally:
                slot.users, slot.last_use = slot.users - 1, clock()

    def _exchange(self, connection: Connection, unary: Unary[M], metadata: list[tuple[str, str]] | None) -> Task[M]:
        unary.sent = clock()
        deadline = unary.sent - self._loop.stalled + unary.prepare() + RESPONSE_TIMEOUT
        stream = connection.call(unary.method, unary.request, half_close=True, metadata=metadata)
        unary.attempts += 1
        unary.unanswered += 1
        try:
            connection.flush()
            while not stream.end:
                if (left := deadline + self._loop.stalled - clock()) <= 0:
                    raise UnavailableError(f"daemon {connection.address}: no response")
                yield left
        finally:
            if not self._loop.inherited:
                connection.cancel(stream)
        if stream.end.code:
            unary.unanswered -= 1
            self._dialer.connected = True
        response = next(stream.receive(unary.kind))
        unary.unanswered -= 1
        self._dialer.connected = True
        return response

    def _open(self) -> _Slot:
        self._slots.append(slot := _Slot())
        self._loop.spawn(self._carry(slot))
        return slot

    def _carry(self, slot: _Slot) -> Task[None]:
        failure: HoldfastError = UnavailableError("the connection was closed")
        try:
            deadline = clock() + self._dialer.config.attempt_timeout
            with contextlib.closing((yield from self._dialer.connect(self._loop, deadline))) as connection:
                while slot.users or not self._is_spent(slot):
                    calls = connection.calls
                    connection.read()
                    connection.flush()
                    if not slot.connection and connection.greeted:
                        slot.connection, calls = connection, -1
                    elif connection.failure or (not slot.connection and clock() > deadline):
                        if not slot.connection:
                            self._dialer.avoid(connection.address)
                        raise UnavailableError(f"daemon {connection.address}: {connection.failure or 'no response'}")
                    yield MAX_SLEEP if calls == connection.calls else 0
        except HoldfastError as error:
            failure = error.with_traceback(None)
        finally:
            slot.failure = failure
            self._slots.remove(slot)

    def _is_spent(self, slot: _Slot) -> bool:
        return not slot.has_room or self._is_closed() or clock() > slot.last_use + _IDLE_TIMEOUT
