# SPDX-License-Identifier: Apache-2.0
"""A session's unanswered commands. The client's mutex guards everything here."""

import itertools
import threading
import uuid
from collections import deque
from collections.abc import Callable
from typing import Literal

from ._holds import Claim, Hold
from ._pb.session_pb2 import SessionCommand, SessionRequest
from ._request import Request
from .errors import HoldfastError, UnavailableError

RESPONSE_TIMEOUT = 10  # beyond an acquire's wait
_MAX_BATCH = 256


class Call:
    def __init__(self, now: float, wait: float = 0) -> None:
        self.begun = self.sent = now
        self.wait = wait
        self.command_id = ""
        self.request_id = 0  # until sent
        self.repeated = False
        self.finished = False  # before the reply, if the caller gave up
        self.error: HoldfastError | None = None
        self.wake: Callable[[], None] | None = None

    def finish(self, error: HoldfastError | None) -> None:
        if not self.finished:
            self.error, self.finished = error, True
            if self.wake:
                self.wake()

    def encode(self, command: SessionCommand, now: float) -> None:
        raise NotImplementedError


class AcquireCall(Call):
    def __init__(self, request: Request, now: float, wait: float) -> None:
        super().__init__(now, wait)
        self.request = request
        self.claim: Claim | None = None

    def encode(self, command: SessionCommand, now: float) -> None:
        waited = now - self.begun
        self.request.encode(command, self.command_id, max(self.wait - waited, 0), waited if self.repeated else 0)


class HoldCall(Call):
    def __init__(self, kind: Literal["release", "lost_ack", "feed"], hold: Hold, now: float) -> None:
        super().__init__(now)
        self.kind, self.hold = kind, hold

    def encode(self, command: SessionCommand, now: float) -> None:
        body, hold = getattr(command, self.kind), self.hold
        body.hold_id = hold.id
        if self.kind == "release":
            body.namespace, body.key, body.owner, body.command_id = (
                hold.namespace,
                hold.key,
                hold.owner,
                self.command_id,
            )
            body.nested = bool(hold.claims)


class CallTable:
    """Request ids are assigned on sending, because the daemon tolerates only so many gaps between them."""

    def __init__(self, ready: threading.Condition, resumable: bool) -> None:
        self._ready = ready
        # A resume repeats all calls in flight, each perhaps with a cancel, in one message of 4,096 commands.
        self._limit = 2048 if resumable else 65536
        self._prefix = uuid.uuid4().hex if resumable else ""
        self._command_ids, self._request_ids = itertools.count(), itertools.count(1)
        self._queued: deque[Call] = deque()
        self._control: deque[SessionCommand] = deque()  # pings and cancels, which go first
        self._in_flight: dict[int, Call] = {}
        self._acquires = 0

    def full(self) -> bool:
        """Reserves room for releases, without which the waiting acquires could not finish."""
        return self._acquires >= self._limit - _MAX_BATCH

    def sendable(self) -> bool:
        return bool(self._control or (self._queued and len(self._in_flight) < self._limit))

    def all(self) -> list[Call]:
        return [*self._queued, *self._in_flight.values()]

    def add(self, call: Call) -> None:
        if self._prefix:
            call.command_id = f"{self._prefix}{next(self._command_ids)}"
        self._acquires += isinstance(call, AcquireCall)
        self._queued.append(call)
        self._ready.notify()

    def add_control(self, command: SessionCommand) -> int:
        command.request_id = next(self._request_ids)
        self._control.append(command)
        self._ready.notify()
        return command.request_id

    def abandon(self, call: Call) -> None:
        """Fails the call for its caller. An acquire is withdrawn; other commands still run."""
        if isinstance(call, AcquireCall) and not call.finished:
            if call.request_id:
                self.add_control(SessionCommand(cancel={"cancelled_request_id": call.request_id}))
            else:
                self._queued.remove(call)
                self._acquires -= 1
        call.finish(UnavailableError("the daemon did not respond"))

    def expire(self, now: float) -> None:
        for call in self.all():
            if now > call.begun + call.wait + RESPONSE_TIMEOUT:
                self.abandon(call)

    def batch(self, now: float) -> SessionRequest:
        message = SessionRequest()
        for _ in range(min(len(self._control), _MAX_BATCH)):
            message.commands.append(self._control.popleft())
        for _ in range(min(len(self._queued), _MAX_BATCH, self._limit - len(self._in_flight))):
            self._send(self._queued.popleft(), message, now)
        return message

    def repeat(self, message: SessionRequest, now: float) -> None:
        """Adds the commands that accompany a resume, in their original order."""
        self._control.clear()
        unanswered, self._in_flight = self._in_flight, {}
        for call in unanswered.values():
            call.repeated = True
            self._send(call, message, now)
            if call.finished and isinstance(call, AcquireCall):
                message.commands.add(
                    request_id=next(self._request_ids), cancel={"cancelled_request_id": call.request_id}
                )

    def take(self, request_id: int) -> Call | None:
        if len(self._in_flight) == self._limit:
            self._ready.notify()
        call = self._in_flight.pop(request_id, None)
        self._acquires -= isinstance(call, AcquireCall)
        return call

    def _send(self, call: Call, message: SessionRequest, now: float) -> None:
        call.request_id, call.sent = next(self._request_ids), now
        self._in_flight[call.request_id] = call
        call.encode(message.commands.add(request_id=call.request_id), now)
