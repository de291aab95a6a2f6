# SPDX-License-Identifier: Apache-2.0
"""Carries one session over the gRPC streams that its selector chooses, as a task of the I/O thread."""

import contextlib
import math
import random
from collections.abc import Iterator

from ._candidates import Candidate
from ._dialer import Dialer, backoff
from ._grpc import Connection, Stream
from ._health import prefer_if_serving
from ._loop import MAX_SLEEP, Loop, Task, sleep
from ._pb.session_pb2 import SessionRequest, SessionResponse
from ._selector import Attempt, Problem, Selector, Situation
from ._session import CLOSE_TIMEOUT, Session
from ._status import allows_resume
from ._terms import request_terms
from ._validity import clock
from .errors import ClientClosedError, HoldfastError, UnavailableError

_RETURN_INTERVAL = 5  # between two checks of the local daemon


class _Wire:
    """The connection and the `Session` call of one attempt."""

    def __init__(self, attempt: Attempt, dialer: Dialer, loop: Loop) -> None:
        self.connection: Connection | None = None
        self.stream: Stream | None = None
        self.open_sent = False
        self.close_sent: float | None = None
        self.pause = 0.0  # until `receive` is due again
        self._attempt = attempt
        self._dialing = dialer.connect(loop, math.inf, attempt.candidate)

    def receive(self) -> Iterator[SessionResponse]:
        """Connects, and then yields the messages that have arrived. Raises once the attempt has failed."""
        if not self.connection:
            try:
                self.pause = next(self._dialing)
                return
            except StopIteration as connected:
                self.connection, self.pause = connected.value, math.inf
                self._attempt.candidate = connected.value.candidate
        assert self.connection
        self.connection.read()
        self._attempt.going_away = self.connection.going_away
        if self.stream:
            yield from self.stream.receive(SessionResponse)

    def send(self, message: SessionRequest) -> None:
        assert self.connection
        if self.stream:
            self.stream.send(message)
        else:
            self.stream = self.connection.call("Session", message, half_close=False)
        self.flush()

    def flush(self) -> None:
        if self.connection:
            self.connection.flush()
        if self.stream and self.stream.end:
            self.pause = 0

    @property
    def has_room(self) -> bool:
        return bool(self.connection and self.stream and not self.connection.congested and not self.stream.end)

    @property
    def confirmed_close(self) -> bool:
        return bool(self.close_sent and self.stream and self.stream.headers.get(b"grpc-status") == b"0")

    def close(self) -> None:
        self._dialing.close()
        if self.connection:
            self.connection.close()


class Transport:
    def __init__(self, session: Session, dialer: Dialer, loop: Loop) -> None:
        self._session, self._dialer, self._loop, self._candidates = session, dialer, loop, dialer.candidates
        first, after = self._candidates.preferred, self._candidates.after
        self._selector = Selector(first, after, random.SystemRandom().random, loop.uptime)
        self._wires: dict[Attempt, _Wire] = {}
        self._failures = 0  # before the session first opened

    def run(self) -> Task[None]:
        """Returns once the session has ended."""
        cause = HoldfastError("the session failed; see the log")
        try:
            cause = yield from self._carry()
        finally:
            if not self._loop.inherited:
                self._session.end(cause)
            self._keep_wires([])

    def return_to(self, local: Candidate) -> Task[None]:
        """Retires the session once it is elsewhere and the local daemon serves. Run it beside `run`."""
        session, due = self._session, clock() + _RETURN_INTERVAL
        while not session.retired:
            current = self._selector.current
            if not (session.online and current and current.candidate.address != local.address):
                due = clock() + _RETURN_INTERVAL
            elif clock() >= due:
                if (yield from prefer_if_serving(self._dialer, self._loop, local)):
                    session.retired = True
                due = clock() + _RETURN_INTERVAL
            yield MAX_SLEEP

    def _carry(self) -> Task[HoldfastError]:
        session = self._session
        while not session.ended:
            try:
                pause = self._step()
            except HoldfastError as error:
                if not self._recover(error):
                    if not session.opened:
                        yield from sleep(backoff(0))  # limits the dial rate however many callers retry
                    return error.with_traceback(None)
                pause = 0
            if not session.ended:
                yield pause
        if session.online and (current := self._selector.current):
            if session.silent:
                self._candidates.avoid(current.candidate)
            self._keep_wires([current])
            wire = self._wires[current]
            yield from self._say_goodbye(wire) if session.ends_with_close else self._acknowledge_losses(wire)
        return UnavailableError("the session has ended")

    def _step(self) -> float:
        """Returns the time until the next step. Raises if the session's stream, or the attempt at one, has failed."""
        session, selector = self._session, self._selector
        if (current := selector.current) and current in self._wires:
            self._receive(current)
        pause = session.tick()
        if session.ended:
            return 0
        for probe in selector.probes.copy():
            self._probe(probe)
        pause = min(pause, selector.tick(self._situation(), self._loop.uptime))
        if current and selector.successor:
            self._move(current, selector.successor)
        elif current and current in self._wires:
            self._send(self._wires[current])
        self._keep_wires(selector.attempts)
        return min([pause, *(wire.pause for wire in self._wires.values())])

    def _situation(self) -> Situation:
        return Situation(self._session.time_left, self._session.problem, self._dialer.attempt_timeout)

    def _keep_wires(self, attempts: list[Attempt]) -> None:
        """Closes the connections of all other attempts, and dials the missing ones."""
        for dropped in self._wires.keys() - attempts:
            self._wires.pop(dropped).close()
        for attempt in attempts:
            if attempt not in self._wires:
                self._wires[attempt] = _Wire(attempt, self._dialer, self._loop)

    def _receive(self, current: Attempt) -> None:
        session, now, was_retired = self._session, self._loop.uptime, self._session.retired
        for response in self._wires[current].receive():
            self._dialer.connected = True
            self._selector.receive(current, response, now)
            session.receive(response)
        session.going_away = current.going_away
        if session.retired and not was_retired:
            self._candidates.avoid(current.candidate)
        if not session.opened and now - current.started > self._dialer.attempt_timeout:
            raise UnavailableError(f"daemon {current.candidate.address}: no response")

    def _send(self, wire: _Wire) -> None:
        session = self._session
        wire.flush()
        if wire.connection and not wire.open_sent:
            terms = request_terms(session.config, wire.connection.peer, resumed=bool(session.opened))
            wire.open_sent = True
            wire.send(session.open_request(terms))
        elif session.closing:
            self._send_close(wire)
        else:
            while session.calls.has_unsent and wire.has_room and (message := session.batch()):
                wire.send(message)

    def _probe(self, probe: Attempt) -> None:
        wire = self._wires[probe]
        try:
            for response in wire.receive():
                self._selector.receive(probe, response, self._loop.uptime)
            if wire.connection and not wire.stream:
                wire.send(self._session.probe_request())
            wire.flush()
        except HoldfastError as error:
            self._selector.probe_ended(probe, legacy=error.code == "INVALID_FIELD")

    def _move(self, current: Attempt, successor: Attempt) -> None:
        session, problem, was_online = self._session, self._selector.problem, self._session.online
        if problem is not Problem.GOING_AWAY:
            self._candidates.preferred = successor.candidate
        if not session.leave():
            return
        self._selector.switch(self._loop.uptime)
        if problem and problem is not Problem.GOING_AWAY and was_online and not session.idle:
            old, new = current.candidate.address, successor.candidate.address
            self._loop.log.warning(f"daemon {old} {problem.value}, resuming the session at {new}")

    def _recover(self, error: HoldfastError) -> bool:
        """Drops the stream that has failed so. Returns whether the session goes on."""
        session, current = self._session, self._selector.current
        assert current
        wire, was_online = self._wires[current], session.online
        self._keep_wires([])
        cut = bool(wire.stream and wire.stream.cut and error is wire.stream.end)
        session.disconnected(cut=cut)
        # Only that daemon watches this process, and has kept its holds through a stall.
        # One that accepted a resume late has the holds already.
        try_again = (cut and session.terms.direct) if was_online else current.opened
        self._selector.stream_ended(self._situation(), self._loop.uptime, try_again=try_again)
        if wire.confirmed_close:
            session.end(ClientClosedError("the client was closed"))
            return False
        self._candidates.avoid(current.candidate)
        if not session.opened:
            self._failures += 1
            return isinstance(error, UnavailableError) and self._failures < len(self._candidates)
        if not allows_resume(error, opened=was_online) or not session.resumable or session.idle:
            return False
        if was_online:
            self._loop.log.warning(f"connection ended, resuming the session: {error}")
        return True

    def _send_close(self, wire: _Wire) -> float:
        """Releases all locks, provided that the ping which confirms a resume goes first. Returns when it left."""
        if wire.close_sent is None:
            assert wire.stream
            while message := self._session.batch():
                wire.stream.send(message)
            wire.stream.half_closing, wire.close_sent = True, clock()
            wire.send(SessionRequest(close=True))
        return wire.close_sent

    def _acknowledge_losses(self, wire: _Wire) -> Task[None]:
        """Keeps an expired session's stream, on which `lost_ack` frees a key early."""
        deadline = 0.0
        with contextlib.suppress(HoldfastError):
            while True:
                for _ in wire.receive():
                    pass
                while message := self._session.batch():
                    wire.send(message)
                    deadline = clock() + CLOSE_TIMEOUT  # a connection that is closed at once can lose the message
                wire.flush()
                if not self._session.awaits_acknowledgements and clock() >= deadline:
                    return
                yield MAX_SLEEP

    def _say_goodbye(self, wire: _Wire) -> Task[None]:
        """Tells the daemon that the session has ended, and gives it a moment to confirm."""
        deadline = self._send_close(wire) + CLOSE_TIMEOUT
        with contextlib.suppress(HoldfastError):
            while clock() < deadline:
                for _ in wire.receive():
                    pass
                wire.flush()
                yield deadline - clock()
