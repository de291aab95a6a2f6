# SPDX-License-Identifier: Apache-2.0
"""A client's calls outside a session, on the I/O thread. They share connections, and are retried at every address."""

import contextlib
import copy
import itertools
import math
from collections.abc import Callable

from google.protobuf.message import Message

from ._calls import RESPONSE_TIMEOUT
from ._candidates import Candidate
from ._dialer import Dialer, backoff
from ._grpc import Connection
from ._health import CHECK_INTERVAL, CHECK_TIMEOUT, check
from ._loop import MAX_SLEEP, Loop, Task, sleep
from ._pb.lock_pb2 import WhoAmIRequest, WhoAmIResponse
from ._validity import clock
from .errors import HoldfastError, UnavailableError

_CALLS_PER_CONNECTION = 100
_IDLE_TIMEOUT = 10


class Unary[M: Message]:
    """One request and what is known of its attempts. `prepare` updates the request before each, and returns its wait."""

    def __init__(self, method: str, request: Message, kind: type[M], prepare: Callable[[], float] = lambda: 0) -> None:
        self.method, self.request, self.kind, self.prepare = method, request, kind, prepare
        self.sent = 0.0  # when the latest attempt left
        self.attempts = 0  # that left
        self.unanswered = 0  # of those, the ones whose outcome no daemon has reported


class _Slot:
    """A connection, from before it is dialed."""

    def __init__(self, candidate: Candidate) -> None:
        self.candidate = candidate
        self.connection: Connection | None = None  # once the daemon has greeted
        self.failure: HoldfastError | None = None
        self.retired = False  # takes no new calls
        self.users = 0
        self.watched = 0  # of the users, those for which it is probed
        self.last_use = clock()

    @property
    def address(self) -> str:
        return self.candidate.address

    @property
    def has_room(self) -> bool:
        accepts = not self.connection or self.connection.accepts_calls
        return accepts and not self.retired and self.users < _CALLS_PER_CONNECTION


class Channel:
    def __init__(self, dialer: Dialer, loop: Loop, is_closed: Callable[[], bool]) -> None:
        self._dialer, self._loop, self._is_closed = dialer, loop, is_closed
        self._slots: list[_Slot] = []

    def call[M: Message](self, unary: Unary[M], wait: float = 0, timeout: float = math.inf) -> Task[M]:
        """Retries an outage for `wait` or the connect timeout. Closing the task cancels the call.

        `timeout` bounds each attempt, with its connecting, and doubles after each round of the addresses.
        """
        dialer, start, least = self._dialer, self._now(), 0.0
        refusal: UnavailableError | None = None  # says more than another daemon's absence
        for attempt in itertools.count(1):
            deadline = self._now() + timeout
            try:
                return (yield from self._attempt(unary, deadline))
            except UnavailableError as error:
                refusal = error.with_traceback(None) if error.code else refusal
                if self._now() >= deadline:
                    least = RESPONSE_TIMEOUT  # a daemon that is only slow gets as long as for any other call
                if attempt % len(dialer.candidates) == 0:
                    timeout *= 2
                if attempt < len(dialer.candidates):
                    continue
                if (left := start + max(dialer.retry_period(wait), least) - self._now()) <= 0:
                    raise dialer.explain(refusal or error) from None
            yield from sleep(min(backoff(attempt - 1), left))
        raise AssertionError

    def _now(self) -> float:
        """A clock that stops while the I/O thread cannot run."""
        return clock() - self._loop.stalled

    def _attempt[M: Message](self, unary: Unary[M], deadline: float) -> Task[M]:
        while True:
            slot = next((slot for slot in self._slots if slot.has_room), None) or self._open()
            slot.users += 1
            try:
                metadata = yield from self._dialer.fresh_metadata(self._loop)
                pause = 0.0  # lets a new slot's task start
                while not (connection := slot.connection):
                    if slot.failure:
                        raise copy.copy(slot.failure)
                    if self._now() >= deadline:
                        self._avoid(slot)
                        raise UnavailableError(f"daemon {slot.address}: no response")
                    yield pause
                    pause = min(deadline - self._now(), MAX_SLEEP)
                if connection.failure or connection.accepts_calls:
                    try:
                        return (yield from self._exchange(slot, connection, unary, metadata, deadline))
                    except UnavailableError:
                        self._avoid(slot)
                        raise
                yield from sleep(backoff(0))  # it allows fewer calls than have chosen it
            finally:
                slot.users, slot.last_use = slot.users - 1, clock()

    def _avoid(self, failed: _Slot) -> None:
        """Sends later attempts to the next candidate, and not to another connection with this address."""
        self._dialer.candidates.avoid(failed.candidate)
        if not failed.retired:
            for slot in self._slots:
                slot.retired |= slot.address == failed.address

    def _exchange[M: Message](
        self,
        slot: _Slot,
        connection: Connection,
        unary: Unary[M],
        metadata: list[tuple[str, str]] | None,
        deadline: float,
    ) -> Task[M]:
        unary.sent, wait = clock(), unary.prepare()
        deadline = min(deadline, self._now() + wait + RESPONSE_TIMEOUT)
        stream = connection.call(unary.method, unary.request, half_close=True, metadata=metadata)
        unary.attempts += 1
        unary.unanswered += 1
        # With nowhere else to go, a call without a wait gives a stalled daemon its whole timeout.
        watched = wait > 0 or len(self._dialer.candidates) > 1
        slot.watched += watched
        try:
            connection.flush()
            while not stream.end:
                if (left := deadline - self._now()) <= 0:
                    raise UnavailableError(f"daemon {connection.address}: no response")
                yield left
        finally:
            slot.watched -= watched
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
        self._slots.append(slot := _Slot(self._dialer.candidates.preferred))
        self._loop.spawn(self._carry(slot))
        return slot

    def _carry(self, slot: _Slot) -> Task[None]:
        failure: HoldfastError = UnavailableError("the connection was closed")
        try:
            slot.candidate, start = self._dialer.candidates.preferred, clock()
            connection = yield from self._dialer.connect(self._loop, start + self._dialer.attempt_timeout)
            slot.candidate, deadline = connection.candidate, start + self._dialer.attempt_timeout
            with contextlib.closing(connection), contextlib.closing(self._probe(slot, connection)) as probes:
                while slot.users or not self._is_spent(slot):
                    calls = connection.calls
                    connection.read()
                    next(probes)
                    connection.flush()
                    if not slot.connection and connection.greeted:
                        slot.connection, calls = connection, -1
                    elif connection.failure or (not slot.connection and clock() > deadline):
                        if not slot.connection:
                            self._dialer.candidates.avoid(connection.candidate)
                        raise UnavailableError(f"daemon {connection.address}: {connection.failure or 'no response'}")
                    yield MAX_SLEEP if calls == connection.calls else 0
        except HoldfastError as error:
            failure = error.with_traceback(None)
        finally:
            slot.failure = failure
            self._slots.remove(slot)

    def _probe(self, slot: _Slot, connection: Connection) -> Task[None]:
        """Checks the connection while calls wait on it."""
        while True:
            yield from sleep(CHECK_INTERVAL)
            if not slot.watched:
                continue
            is_preferred = slot.address == self._dialer.candidates.preferred.address
            if connection.going_away and is_preferred and (yield from self._responds()):
                continue  # a proxy has reloaded, and a retry would lose its queue position
            yield from check(self._dialer, self._loop, connection)

    def _responds(self) -> Task[bool]:
        """Probes the current address on whichever connection takes calls."""
        try:
            yield from self._attempt(Unary("WhoAmI", WhoAmIRequest(), WhoAmIResponse), self._now() + CHECK_TIMEOUT)
        except HoldfastError as error:
            return not isinstance(error, UnavailableError)
        return True

    def _is_spent(self, slot: _Slot) -> bool:
        return not slot.has_room or self._is_closed() or clock() > slot.last_use + _IDLE_TIMEOUT
