# SPDX-License-Identifier: Apache-2.0
"""Carries one session over successive gRPC streams, on background threads."""

import atexit
import logging
import os
import threading
import time
from collections.abc import Iterator

import grpc

from ._dialer import SERVICE, Dialer, backoff
from ._pb.session_pb2 import SessionRequest, SessionResponse
from ._session import Session
from ._status import SESSION_ENDED
from .errors import ClientClosedError, HoldfastError, InvalidArgumentError, UnavailableError

_CLOSE_TIMEOUT = 1  # for the daemon to confirm the half-close
_log = logging.getLogger("holdfast")
# Also keeps a forked child from finalizing its parent's streams.
_running: set["Transport"] = set()


@atexit.register
def close_transports(dialer: Dialer | None = None) -> None:
    """Ends this process's sessions: those of one client, or all."""
    for transport in _running.copy():
        if transport.pid == os.getpid() and dialer in (None, transport.dialer):
            transport.close()


class Transport:
    def __init__(self, session: Session, dialer: Dialer) -> None:
        self.pid, self.dialer = os.getpid(), dialer
        self._session = session
        self._call: grpc.Call | None = None
        self._generation = 0  # of the current stream
        self._finished = threading.Event()

    def start(self) -> None:
        _running.add(self)
        threading.Thread(target=self._read, name="holdfast-reader", daemon=True).start()
        threading.Thread(target=self._keep_time, name="holdfast-timer", daemon=True).start()

    def close(self) -> None:
        with self._session.mutex:
            self._session.end(ClientClosedError("the client was closed"))
        self._finished.wait(2 * _CLOSE_TIMEOUT)

    def _read(self) -> None:
        cause = HoldfastError("the session's thread failed")
        try:
            cause = self._reconnect()
        finally:
            with self._session.mutex:
                self._session.end(cause)
            self._finished.set()
            _running.discard(self)

    def _reconnect(self) -> HoldfastError:
        session, failures = self._session, 0
        while True:
            error = self._stream()
            with session.mutex:
                failures = 0 if session.online else failures + 1
                self._call, self._generation = None, self._generation + 1
                session.disconnected()
            if session.ended:
                return error
            if not session.opened:
                if not isinstance(error, UnavailableError):
                    return error
                if failures >= len(session.config.addresses):
                    time.sleep(backoff(0))  # limits the dial rate, however many callers retry
                    return error
            elif not session.resumable or error.code in SESSION_ENDED or isinstance(error, InvalidArgumentError):
                return error
            else:
                if not failures:
                    _log.warning("connection ended, resuming the session: %s", error)
                time.sleep(backoff(failures))

    def _stream(self) -> HoldfastError:
        session = self._session
        try:
            with self.dialer.connect() as channel:
                with session.mutex:
                    requests = self._requests(session.open_request(), self._generation)
                method = channel.stream_stream(
                    f"{SERVICE}/Session", SessionRequest.SerializeToString, SessionResponse.FromString
                )
                self._call = call = method(requests, metadata=self.dialer.metadata())
                for response in call:
                    self.dialer.connected = True
                    with session.mutex:
                        session.receive(response)
                raise UnavailableError("the daemon ended the stream")
        except HoldfastError as error:
            return error

    def _requests(self, message: SessionRequest, generation: int) -> Iterator[SessionRequest]:
        """Returning half-closes the stream, which releases all locks. An older stream is already cancelled."""
        session = self._session

        def over() -> bool:
            return session.ended or generation != self._generation

        while True:
            yield message
            with session.ready:
                session.ready.wait_for(lambda: over() or (session.online and session.calls.sendable()))
                now = session.advance()
                if over():
                    return
                message = session.calls.batch(now)

    def _keep_time(self) -> None:
        session, pause, ended = self._session, 0.0, False
        while not ended:
            session.reschedule.wait(pause)
            session.reschedule.clear()
            with session.mutex:
                pause, ended = session.tick(), session.ended
                stalled = self._call if session.stalled() else None
                losses, session.holds.unlogged = session.holds.unlogged, []
            if stalled:
                stalled.cancel()
            for loss in losses:
                _log.warning("%s", loss)
        while not self._finished.wait(_CLOSE_TIMEOUT):
            if call := self._call:
                call.cancel()
