# SPDX-License-Identifier: Apache-2.0
"""A session's unanswered commands. Only the I/O thread uses the table."""

import itertools
import math
import os
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Container
from typing import Literal, NamedTuple

from ._holds import Claim, Hold
from ._pb.requests_pb2 import AcquireAllResponse, AcquireResponse
from ._pb.session_pb2 import SessionCommand, SessionRequest
from ._validity import clock, seconds
from .errors import HoldfastError, LockBusyError, UnavailableError

RESPONSE_TIMEOUT = 10  # beyond an acquire's wait
MAX_RESUMED = 4096  # holds, and commands, in a resume
_MAX_RESUME_BYTES = (8 << 20) - (64 << 10)  # leaves room for the command that crosses it
_MAX_BATCH = 256
_MAX_WAITERS_PER_KEY = 128
_MAX_LISTED_HOLDERS = 16  # in a busy response
_CLOCK_SLACK = 0.02  # the store rounds a hold's age, on a clock of its own


class Call:
    """Something that a caller waits for, until `deadline` at the latest."""

    def __init__(self, timeout: float = RESPONSE_TIMEOUT) -> None:
        self.begun = self.ended = clock()
        self.deadline = self.begun + timeout
        self.finished = False  # before the reply, if the caller gave up
        self.error: HoldfastError | None = None
        self.wake: Callable[[], object] | None = None

    def finish(self, error: HoldfastError | None = None) -> None:
        if not self.finished:
            self.ended, self.error, self.finished = clock(), error, True
            wake, self.wake = self.wake, None
            if wake:
                wake()

    def time_out(self) -> None:
        self.finish(UnavailableError("the daemon did not respond"))

    def follow(self, parts: list[HoldCall]) -> None:
        """Finishes when all parts have, with the first error."""

        def check() -> None:
            if all(part.finished for part in parts):
                self.finish(next((part.error for part in parts if part.error), None))

        for part in parts:
            part.wake = check
        check()


class Command(Call):
    def __init__(self, timeout: float = RESPONSE_TIMEOUT) -> None:
        super().__init__(timeout)
        self.sent = self.begun
        self.command_id = ""
        self.request_id = 0  # while in flight
        self.repeated = False
        self.new_ids = 0

    def encode(self, command: SessionCommand, now: float) -> None:
        raise NotImplementedError


class Attempt(NamedTuple):
    """An acquire that the daemon refused as unavailable.

    The store may have granted it, and returns that grant to a retry with the same session, owner and command id.
    """

    owner: str
    command_id: str


class Doubt(NamedTuple):
    """The first attempt of an acquire whose outcome is unknown. The store may have granted it."""

    begun: float
    command_id: str

    def may_explain(self, busy: AcquireResponse | AcquireAllResponse, known: Container[str], now: float) -> bool:
        """Whether the key may be busy only because of that grant. `known` has the ids of the session's holds."""
        if busy.holders_hidden or len(busy.holders) >= _MAX_LISTED_HOLDERS:
            return True
        return any(
            holder.hold_id not in known
            and holder.client.pid in (0, os.getpid())
            and holder.HasField("held_for")
            and seconds(holder.held_for) <= now - self.begun + _CLOCK_SLACK
            for holder in busy.holders
        )


class AcquireCall(Command):
    def __init__(self, claim: Claim, wait: float, offline_timeout: float) -> None:
        super().__init__(wait + RESPONSE_TIMEOUT)
        self.claim, self.request, self.wait = claim, claim.request, wait
        self.owner = ""
        self.earlier: Attempt | None = None  # the one that it retries
        self.in_doubt: Attempt | None = None  # itself, if its outcome is unknown
        self.doubt: Doubt | None = None
        self.may_borrow = True
        self.borrowed: list[str] = []  # the keys that the chain does not hold, so its owner must not reenter them
        self.collided = False  # other work has one of them under that owner
        self.offline_deadline = self.begun + max(offline_timeout, wait)
        self.waiter = False  # counts toward the limits on waiters
        self.parked_at: str | None = None

    def collide(self, key: str) -> LockBusyError:
        self.collided = True
        return LockBusyError(f"lock {key!r} is busy, held by other work with the same owner")

    def encode(self, command: SessionCommand, now: float) -> None:
        waited = now - self.begun
        wait = 0 if self.finished else max(self.wait - waited, 0)
        self.request.message.owner = self.owner
        self.request.encode(command, self.command_id, wait, waited if self.repeated else 0)
        if not self.owner and not self.repeated and command.HasField("acquire"):
            command.acquire.new_owner = not self.earlier or self.earlier.command_id != self.command_id


class HoldCall(Command):
    def __init__(self, kind: Literal["release", "lost_ack", "feed"], hold: Hold, undo: bool = False) -> None:
        super().__init__()
        self.kind, self.hold, self.undo = kind, hold, undo

    def encode(self, command: SessionCommand, now: float) -> None:
        body, hold = getattr(command, self.kind), self.hold
        body.hold_id = hold.id
        if self.kind == "release":
            body.namespace, body.key, body.owner = hold.namespace, hold.key, hold.owner
            body.command_id, body.nested, body.undo = self.command_id, bool(hold.claims), self.undo


class CallTable:
    """Request ids are assigned on sending, because the daemon tolerates only so many gaps between them.

    Waiting acquires beyond the limits are parked, so that releases and other keys always find room.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit  # of commands in flight
        self._prefix = os.urandom(16).hex()
        self._command_ids, self._request_ids = itertools.count(), itertools.count(1)
        self._control: deque[SessionCommand] = deque()  # pings and cancels, which go first
        self._queued: OrderedDict[Command, None] = OrderedDict()
        self._in_flight: dict[int, Command] = {}
        self._retained: list[HoldCall] = []  # releases that missed the store, for the next resume
        self._parked: dict[str, OrderedDict[AcquireCall, None]] = {}
        self._waiters: Counter[str] = Counter()  # by key, queued or in flight
        self._owned: Counter[tuple[str, str]] = Counter()  # the acquires that name an owner, by owner and key
        self._all_waiters = 0
        self._room_freed = False

    def __bool__(self) -> bool:
        return bool(self._in_flight or self._queued or self._parked)

    @property
    def has_unsent(self) -> bool:
        return bool(self._queued or self._control or (self._room_freed and self._parked))

    def all(self) -> list[Command]:
        return [*self._in_flight.values(), *self._queued, *itertools.chain(*self._parked.values())]

    def awaits(self, owner: str, key: str) -> bool:
        """Whether an acquire of the key by this owner, even a cancelled one, may still be granted."""
        return (owner, key) in self._owned

    def undoing(self) -> bool:
        """Whether ending the session now could leave the minimum hold of an abandoned acquire."""
        return any(
            seconds(call.request.message.min_hold) if isinstance(call, AcquireCall) else call.undo
            for call in self.all()
            if isinstance(call, (AcquireCall, HoldCall))
        )

    def recovering(self) -> bool:
        """Whether an abandoned acquire has been repeated to find a grant whose reply was lost."""
        return any(isinstance(call, AcquireCall) and call.finished and call.repeated for call in self.all())

    def releases(self) -> list[HoldCall]:
        """Those that a resume repeats, even if their callers no longer wait."""
        unanswered = (call for call in self.all() if isinstance(call, HoldCall) and call.kind == "release")
        return [*self._retained, *unanswered]

    def retain(self, release: HoldCall) -> None:
        """Keeps an answered release for the next resume."""
        self._retained.append(release)

    def drop_retained(self, keep: Callable[[Hold], bool] = lambda _: False) -> list[Hold]:
        """Returns the holds whose releases will not be repeated after all."""
        dropped = [release.hold for release in self._retained if not keep(release.hold)]
        self._retained = [release for release in self._retained if keep(release.hold)]
        return dropped

    def add(self, call: Command, *, waits: bool = False) -> None:
        call.command_id = self._earlier_id(call) or f"{self._prefix}{next(self._command_ids)}"
        self._count_owned(call, 1)
        if not waits or not isinstance(call, AcquireCall):
            self._queued[call] = None
        elif key := next((key for key in call.request.keys if key in self._parked), None) or self._full_key(call):
            call.parked_at = key
            self._parked.setdefault(key, OrderedDict())[call] = None
        else:
            self._admit(call)

    def add_control(self, command: SessionCommand) -> int:
        command.request_id = next(self._request_ids)
        self._control.append(command)
        return command.request_id

    def withdraw(self, call: AcquireCall) -> None:
        """Cancels an acquire whose caller has given up. Does nothing if it belongs to another session."""
        if call.parked_at and call in self._parked.get(call.parked_at, ()):
            self._unpark(call)
            self._count_owned(call, -1)
        elif self._in_flight.get(call.request_id) is call:
            self.add_control(SessionCommand(cancel={"cancelled_request_id": call.request_id}))
        elif call in self._queued and not call.repeated:
            del self._queued[call]
            self._leave(call)
            self._count_owned(call, -1)

    def finish_interrupted(self, now: float, break_end: float) -> None:
        """Ends the wait for overdue releases and progress heartbeats from before `break_end`. A resume sends them."""
        for call in self.all():
            if isinstance(call, HoldCall) and call.begun <= break_end and now > call.deadline:
                call.finish()

    def expire(self, now: float, online: bool) -> float:
        """Fails what is overdue, and returns when the next parked acquire's wait ends."""
        due = math.inf
        for call in self.all():
            acquire = call if isinstance(call, AcquireCall) else None
            if not call.finished and (
                now > call.deadline or (acquire and not online and now > acquire.offline_deadline)
            ):
                call.time_out()  # an acquire is withdrawn; other commands still run
                if acquire:
                    self.withdraw(acquire)
            elif acquire and acquire.parked_at:
                if now >= acquire.begun + acquire.wait:
                    self._unpark(acquire)
                    self._queued[acquire] = None  # as a try-acquire
                else:
                    due = min(due, acquire.begun + acquire.wait)
        return due

    def batch(self, now: float, *, only_control: bool) -> SessionRequest | None:
        if self._room_freed:
            self._admit_parked()
        count = 0 if only_control else min(len(self._queued), _MAX_BATCH, self._limit - len(self._in_flight))
        if not self._control and count <= 0:
            return None
        message = SessionRequest()
        for _ in range(min(len(self._control), _MAX_BATCH)):
            message.commands.append(self._control.popleft())
        for _ in range(count):
            self._send(self._queued.popitem(last=False)[0], message, now)
        return message

    def repeat(self, message: SessionRequest, now: float) -> None:
        """Adds the unanswered commands to a resume, releases first. Those that do not fit follow it."""
        self._control.clear()
        unanswered = [*self._retained, *self._in_flight.values()]
        unanswered.sort(key=lambda call: isinstance(call, AcquireCall))
        self._retained = []
        self._in_flight, size, later = {}, message.ByteSize(), OrderedDict[Command, None]()
        for call in unanswered:
            call.repeated = True
            if len(message.commands) < MAX_RESUMED and size < _MAX_RESUME_BYTES:
                self._send(call, message, now)
                size += message.commands[-1].ByteSize() + 4
            else:
                call.request_id, later[call] = 0, None
        self._queued = later | self._queued

    def take(self, request_id: int) -> Command | None:
        call = self._in_flight.pop(request_id, None)
        if isinstance(call, AcquireCall):
            self._leave(call)
            self._count_owned(call, -1)
        return call

    def _earlier_id(self, call: Command) -> str | None:
        if not isinstance(call, AcquireCall) or not call.earlier or call.new_ids:
            return None
        owner, command_id = call.earlier
        return command_id if owner == call.owner and command_id.startswith(self._prefix) else None

    def _count_owned(self, call: Command, change: int) -> None:
        if isinstance(call, AcquireCall) and call.owner:
            for key in call.request.keys:
                self._owned[call.owner, key] += change
                if not self._owned[call.owner, key]:
                    del self._owned[call.owner, key]

    def _send(self, call: Command, message: SessionRequest, now: float) -> None:
        call.request_id, call.sent = next(self._request_ids), now
        self._in_flight[call.request_id] = call
        call.encode(message.commands.add(request_id=call.request_id), now)

    def _full_key(self, call: AcquireCall) -> str | None:
        key = max(call.request.keys, key=self._waiters.__getitem__)
        room = self._limit // 2 if self._waiters[key] else self._limit - _MAX_BATCH
        return key if self._waiters[key] >= _MAX_WAITERS_PER_KEY or self._all_waiters >= room else None

    def _admit(self, call: AcquireCall) -> None:
        call.waiter, self._queued[call] = True, None
        self._all_waiters += 1
        for key in call.request.keys:
            self._waiters[key] += 1

    def _leave(self, call: AcquireCall) -> None:
        if call.waiter:
            call.waiter, self._room_freed = False, True
            self._all_waiters -= 1
            for key in call.request.keys:
                self._waiters[key] -= 1
                if not self._waiters[key]:
                    del self._waiters[key]

    def _unpark(self, call: AcquireCall) -> None:
        key, call.parked_at, self._room_freed = call.parked_at or "", None, True
        del self._parked[key][call]
        if not self._parked[key]:
            del self._parked[key]

    def _admit_parked(self) -> None:
        for queue in list(self._parked.values()):
            while queue and not self._full_key(call := next(iter(queue))):
                self._unpark(call)
                self._admit(call)
        self._room_freed = False
