# SPDX-License-Identifier: Apache-2.0
"""Carries one session over successive gRPC streams, as a task of the I/O thread."""

import contextlib
import itertools
import math
from typing import TypeVar

from ._candidates import Candidate
from ._dialer import Dialer, backoff
from ._grpc import Connection, Stream
from ._loop import Loop, Task, sleep
from ._pb.session_pb2 import SessionRequest, SessionResponse
from ._session import CLOSE_TIMEOUT, Session
from ._status import allows_resume
from ._terms import request_terms
from ._validity import clock
from .errors import ClientClosedError, HoldfastError, UnavailableError

T = TypeVar("T")

_STABLE = 1  # a stream that ends sooner counts as a failed attempt
_MIN_ATTEMPT = 1


class Transport:
    def __init__(self, session: Session, dialer: Dialer, loop: Loop) -> None:
        self._session, self._dialer, self._loop = session, dialer, loop
        self._attempts = 0  # since the last stable stream
        self._cut: Connection | None = None  # the latest, if the other side ended it
        self._successor: Connection | None = None  # ready to replace one that got a GOAWAY

    def run(self) -> Task[None]:
        """Returns once the session has ended."""
        cause = HoldfastError("the session failed; see the log")
        try:
            cause = yield from self._reconnect()
        finally:
            if not self._loop.inherited:
                self._session.end(cause)
            if self._successor:
                self._successor.close()

    def _reconnect(self) -> Task[HoldfastError]:
        session, like = self._session, None
        while True:
            begun, error = clock(), None
            try:
                yield from self._stream(like)
            except HoldfastError as failure:
                error = failure.with_traceback(None)
            if session.ended:
                return UnavailableError("the session has ended")
            was_online, cut, self._cut = session.online, self._cut, None
            session.disconnected(cut=bool(cut))
            self._attempts = 1 if was_online and clock() - begun > _STABLE else self._attempts + 1
            # Only that daemon watches this process, and has kept its holds through a stall.
            like = cut.candidate if cut and was_online and session.terms.direct else None
            if not error:
                continue
            if not session.opened:
                if not isinstance(error, UnavailableError):
                    return error
                if self._attempts >= len(self._dialer.candidates):
                    yield from self._pause(0)  # limits the dial rate however many callers retry
                    return error
            elif not allows_resume(error, opened=was_online) or not session.resumable or session.idle:
                return error
            else:
                if was_online:
                    self._loop.log.warning(f"connection ended, resuming the session: {error}")
                if self._attempts > 1:
                    yield from self._pause(self._attempts - 2)

    def _pause(self, failures: int) -> Task[None]:
        with contextlib.suppress(UnavailableError):
            yield from self._ticking(sleep(backoff(failures)))

    def _ticking(self, task: Task[T]) -> Task[T]:
        """Runs a task while there is no stream, and gives it up if the session ends."""
        with contextlib.closing(task):
            while True:
                pause = self._session.tick()
                if self._session.ended:
                    raise UnavailableError("the session has ended")
                try:
                    pause = min(pause, next(task))
                except StopIteration as stop:
                    result: T = stop.value
                    return result
                yield pause

    def _deadline(self, begun: float) -> float:
        """Of an attempt. One that meets a silent daemon leaves time for another."""
        return begun + min(self._dialer.attempt_timeout, max((self._session.validity.until - begun) / 2, _MIN_ATTEMPT))

    def _stream(self, like: Candidate | None) -> Task[None]:
        """Raises unless the session has ended or a successor is ready."""
        session, begun, stream = self._session, clock(), None
        connection, self._successor = self._successor, None
        if not connection:
            connection = yield from self._ticking(self._dialer.connect(self._loop, self._deadline(begun), like))
        with contextlib.closing(connection):
            try:
                terms = request_terms(session.config, connection.peer, resumed=bool(session.opened))
                stream = connection.call("Session", session.open_request(terms), half_close=False)
                yield from self._serve(connection, stream, self._deadline(begun))
                if clock() >= session.validity.until:
                    self._dialer.candidates.avoid(connection.candidate)
                if session.online and (session.ended or session.closing):
                    yield from self._close(connection, stream)
            except HoldfastError as error:
                self._dialer.candidates.avoid(connection.candidate)
                if stream and stream.cut and error is stream.end:
                    self._cut = connection
                raise

    def _serve(self, connection: Connection, stream: Stream, open_by: float) -> Task[None]:
        session = self._session
        with contextlib.closing(self._dial_successor()) as dialing:
            while not (session.ended or session.closing):
                pause = self._exchange(connection, stream)
                if (left := session.silence_left() if session.online else open_by - clock()) <= 0:
                    raise UnavailableError(f"daemon {connection.address}: no response")
                if connection.going_away and session.online:
                    if session.leaving or session.idle or not session.resumable:
                        session.retired |= not session.leaving
                        dialing.close()
                    pause = min(pause, next(dialing, math.inf))
                    if self._successor:
                        return
                yield 0 if stream.end or session.ended or session.closing else min(pause, left)

    def _dial_successor(self) -> Task[None]:
        """The old stream serves meanwhile, because a proxy that is shutting down may have no replacement yet."""
        for attempt in itertools.count(self._attempts):
            if attempt:
                yield from sleep(backoff(attempt - 1))
            deadline = self._deadline(clock())
            with contextlib.suppress(UnavailableError), contextlib.ExitStack() as unused:
                connection = yield from self._dialer.connect(self._loop, deadline)
                unused.callback(connection.close)
                while not (connection.greeted or connection.failure) and clock() < deadline:
                    connection.flush()
                    yield deadline - clock()
                    connection.read()
                if connection.greeted and connection.accepts_calls:
                    self._successor = connection
                    unused.pop_all()
                    return
                self._dialer.candidates.avoid(connection.candidate)

    def _exchange(self, connection: Connection, stream: Stream) -> float:
        session = self._session
        connection.read()
        for response in stream.receive(SessionResponse):
            self._dialer.connected = True
            was_retired = session.retired
            session.receive(response)
            if session.retired and not was_retired:
                self._dialer.candidates.avoid(connection.candidate)
        pause = session.tick()
        connection.flush()
        while session.calls.has_unsent and not connection.congested and not stream.end and (message := session.batch()):
            stream.send(message)
            connection.flush()
        return pause

    def _close(self, connection: Connection, stream: Stream) -> Task[None]:
        """Releases all locks, provided that the ping which confirms a resume goes first. Raises after a break."""
        while message := self._session.batch():
            stream.send(message)
        stream.send(SessionRequest(close=True))
        stream.half_closing, deadline = True, clock() + CLOSE_TIMEOUT
        while True:
            connection.read()
            connection.flush()
            if stream.end and stream.headers.get(b"grpc-status") != b"0":
                raise stream.end
            if stream.end or clock() >= deadline:
                self._session.end(ClientClosedError("the client was closed"))
                return
            yield deadline - clock()
