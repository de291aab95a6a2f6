# SPDX-License-Identifier: Apache-2.0
"""Carries one session over successive gRPC streams, as a task of the I/O thread."""

import contextlib
from typing import TypeVar

from ._dialer import Dialer, backoff
from ._grpc import Connection, Stream
from ._loop import Loop, Task, sleep
from ._pb.session_pb2 import SessionResponse
from ._session import Session
from ._status import SESSION_ENDED
from ._validity import clock
from .errors import HoldfastError, InvalidArgumentError, UnavailableError

T = TypeVar("T")

CLOSE_TIMEOUT = 1  # for the daemon to confirm the half-close


class Transport:
    def __init__(self, session: Session, dialer: Dialer, loop: Loop) -> None:
        self._session, self._dialer, self._loop = session, dialer, loop

    def run(self) -> Task[None]:
        """Returns once the session has ended."""
        cause = HoldfastError("the session failed; see the log")
        try:
            cause = yield from self._reconnect()
        finally:
            if not self._loop.inherited:
                self._session.end(cause)

    def _reconnect(self) -> Task[HoldfastError]:
        session, failures = self._session, 0
        while True:
            try:
                yield from self._stream()
            except HoldfastError as failure:
                error = failure.with_traceback(None)
            failures = 0 if session.online else failures + 1
            session.disconnected()
            if session.ended:
                return UnavailableError("the session has ended")
            if not session.opened:
                if not isinstance(error, UnavailableError):
                    return error
                if failures < len(session.config.addresses):
                    continue
            elif not session.resumable or error.code in SESSION_ENDED or isinstance(error, InvalidArgumentError):
                return error
            elif not failures:
                self._loop.log.warning(f"connection ended, resuming the session: {error}")
            with contextlib.suppress(UnavailableError):
                yield from self._ticking(sleep(backoff(failures if session.opened else 0)))
            if not session.opened:
                return error  # after a pause, which limits the dial rate however many callers retry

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

    def _stream(self) -> Task[None]:
        """Raises unless the session has ended."""
        session = self._session
        deadline = clock() + session.config.attempt_timeout
        connection = yield from self._ticking(self._dialer.connect(self._loop, deadline))
        with contextlib.closing(connection):
            try:
                stream = connection.call("Session", session.open_request(), half_close=False)
                while not session.ended:
                    pause = self._exchange(connection, stream)
                    if session.silent() if session.online else clock() > deadline:
                        raise UnavailableError(f"daemon {connection.address}: no response")
                    yield 0 if stream.end or session.ended else pause
            except HoldfastError:
                self._dialer.avoid(connection.address)
                raise
            if clock() >= session.validity.until:
                self._dialer.avoid(connection.address)
            if session.online:
                yield from self._half_close(connection, stream)

    def _exchange(self, connection: Connection, stream: Stream) -> float:
        session = self._session
        connection.read()
        for response in stream.receive(SessionResponse):
            self._dialer.connected = True
            was_retired = session.retired
            session.receive(response)
            if session.retired and not was_retired:
                self._dialer.avoid(connection.address)
        pause = session.tick()
        connection.flush()
        while session.calls.has_unsent and not connection.congested and not stream.end and (message := session.batch()):
            stream.send(message)
            connection.flush()
        return pause

    def _half_close(self, connection: Connection, stream: Stream) -> Task[None]:
        """Releases all locks, provided that the ping which confirms a resume goes first."""
        while message := self._session.batch():
            stream.send(message)
        stream.half_closing, deadline = True, clock() + CLOSE_TIMEOUT
        while True:
            connection.read()
            connection.flush()
            if stream.end or clock() >= deadline:
                return
            yield deadline - clock()
