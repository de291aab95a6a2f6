# SPDX-License-Identifier: Apache-2.0
"""The protocol state of one session. It does no I/O. Every method requires the client's mutex."""

import math
import threading
from typing import Literal

from ._calls import AcquireCall, CallTable, HoldCall
from ._config import Config
from ._holds import Claim, Hold, HoldTable
from ._pb.session_pb2 import Pong, SessionCommand, SessionOpened, SessionReply, SessionRequest, SessionResponse
from ._status import HOLD_ENDED, SESSION_ENDED, daemon_error
from ._validity import SessionValidity, clock, ping_interval, seconds, set_seconds
from .errors import HoldfastError, LockLostError, LossReason, UnavailableError

_MAX_TICK = 0.25  # timers stop during a suspend, so the clock is read at least this often
_DRAINING = "the daemon is shutting down"


class Session:
    def __init__(self, config: Config, mutex: threading.Lock) -> None:
        self.config, self.mutex = config, mutex
        self.resumable = config.reconnect_grace > 0
        self.ready = threading.Condition(mutex)  # there is something to send
        self.reschedule = threading.Event()  # a tick is due earlier than planned
        self.calls, self.holds = CallTable(self.ready, self.resumable), HoldTable()
        self.opened: SessionOpened | None = None  # the latest
        self.online = False  # the current stream has been opened
        self.retired = False  # takes no new acquires, and ends when idle
        self.ended = False
        self._validity = SessionValidity(0, math.inf, 0, 0)
        self._pings: dict[int, float] = {}  # send times of the unanswered ones
        self._open_sent = self._last_ping = self._next_tick = self._default_lease = 0.0
        self._valid_for = math.inf

    def advance(self) -> float:
        """Ends the session if it has expired, and returns the time."""
        now = clock()
        if now >= self._validity.until and not self.ended:
            self.holds.expire(self._validity.until)
            self.end(UnavailableError("no heartbeat was confirmed within the session's TTL"))
        return now

    def end(self, cause: HoldfastError) -> None:
        self.retired = self.ended = True
        reason = LossReason.TAKEN_OVER if cause.code == "TAKEN_OVER" else LossReason.SESSION_CLOSED
        for hold in self.holds.by_id.values():
            self.holds.lose(hold, reason, str(cause))
        for call in self.calls.all():
            call.finish(cause if isinstance(call, AcquireCall) else None)
        self.ready.notify_all()
        self.reschedule.set()

    def check(self, claim: Claim) -> LockLostError | None:
        now = self.advance()
        for hold in claim.holds:
            self.holds.check(hold, now)
        return claim.loss

    def release(self, claim: Claim) -> list[HoldCall]:
        """Returns the calls to wait for."""
        calls = []
        for hold in claim.holds:
            hold.claims.remove(claim)
            if not hold.loss:
                calls.append(self.send("release", hold))
            elif not hold.claims and not self.ended:
                self.send("lost_ack", hold)  # not awaited: the daemon may be unreachable
        return calls

    def send(self, kind: Literal["release", "lost_ack", "feed"], hold: Hold) -> HoldCall:
        hold.returning += kind != "feed"
        call = HoldCall(kind, hold, clock())
        self.calls.add(call)
        return call

    def open_request(self) -> SessionRequest:
        self._open_sent = self.advance()
        message = SessionRequest(open={"protocol": 1, "client_name": self.config.name})
        set_seconds(message.open.ttl, self.config.ttl)
        set_seconds(message.open.reconnect_grace, self.config.reconnect_grace)
        if self.opened:
            resume = message.open.resume
            resume.session_id, resume.resume_secret = self.opened.session_id, self.opened.resume_secret
            self.holds.encode(resume)
            self.calls.repeat(message, self._open_sent)
        return message

    def disconnected(self) -> None:
        self.online = False
        self._pings.clear()
        self.ready.notify_all()

    def receive(self, response: SessionResponse) -> None:
        """Applies a message. If it raises, the stream must be dropped."""
        now = self.advance()
        for event in () if self.ended else response.events:
            match event.WhichOneof("event"):
                case "reply":
                    self._reply(event.reply, now)
                case "pong":
                    self._pong(event.pong, now)
                case "opened":
                    self._opened(event.opened, now)
                case "lost":
                    self.holds.lose(self.holds.by_id.get(event.lost.hold_id), LossReason(event.lost.reason))
                case "draining" if self.resumable:
                    raise UnavailableError(_DRAINING)  # what follows refuses the waiters, which move instead
                case "draining":
                    self.retired = True

    def tick(self) -> float:
        """Does what is due, and returns the time until the next tick."""
        now = self.advance()
        if self.retired and not self.holds.by_id and not self.calls.all():
            self.end(UnavailableError(_DRAINING))
        self.calls.expire(now)
        expiry, shortest_lease = self.holds.expire(now)
        self._next_tick = min(expiry, self._validity.until, now + _MAX_TICK)
        if self.online:
            interval = ping_interval(self.config.ttl, shortest_lease, self._valid_for)
            if now >= self._last_ping + interval:
                self._ping(now)
            self._next_tick = min(self._next_tick, self._last_ping + interval)
        return max(self._next_tick - now, 0.001)

    def stalled(self) -> bool:
        """Whether the stream is so silent that another should be tried."""
        if not self.online:
            return clock() - self._open_sent > self.config.attempt_timeout
        return self.resumable and clock() - min(self._pings.values(), default=math.inf) > self.config.ttl * 2 / 3

    def _opened(self, opened: SessionOpened, now: float) -> None:
        sent = self._open_sent
        if self.opened:
            self._validity.pong(sent, now)
            for kept in opened.kept:
                if hold := self.holds.by_id.get(kept.hold_id):
                    hold.validity.regrant(sent, now, kept)
            for lost in opened.lost:
                self.holds.lose(self.holds.by_id.get(lost.hold_id), LossReason(lost.reason))
            self._ping(now)  # confirms the resume
        else:
            self._validity = SessionValidity(
                sent, seconds(opened.ttl), self.config.reconnect_grace, seconds(opened.safety_margin)
            )
            self._last_ping = sent
        self.opened, self.online, self._default_lease = opened, True, seconds(opened.lease)
        self.ready.notify()
        self.reschedule.set()

    def _reply(self, reply: SessionReply, now: float) -> None:
        call = self.calls.take(reply.request_id)
        error = daemon_error(reply.error) if reply.HasField("error") else None
        if error and error.code in (*SESSION_ENDED, "DRAINING"):
            self.retired = True
        if isinstance(call, AcquireCall):
            if error and call.repeated and error.code in HOLD_ENDED:
                error = UnavailableError("the grant expired during a reconnect")
            call.finish(error or self._grant(call, reply, now))
        elif isinstance(call, HoldCall):
            call.finish(self._refused(call, error) if error else None)
            if call.kind != "feed":
                self.holds.returned(call.hold)

    def _grant(self, call: AcquireCall, reply: SessionReply, now: float) -> HoldfastError | None:
        grants = call.request.grants(reply)
        if isinstance(grants, HoldfastError):
            return grants
        claim = self.holds.grant(call.request, grants, self._default_lease, call.sent, now)
        if call.finished:
            self.release(claim)  # the grant crossed the cancel
            return None
        call.claim = claim
        for hold in claim.holds:
            if min(hold.validity.until, self._last_ping + hold.validity.first_lease / 3) < self._next_tick:
                self.reschedule.set()
        return None

    def _refused(self, call: HoldCall, error: HoldfastError) -> HoldfastError | None:
        """Returns what the error means to the caller."""
        if call.kind == "release":
            if isinstance(error, UnavailableError):
                return None  # the daemon retries it
            if not call.hold.claims:
                self.send("lost_ack", call.hold)  # drops whatever count the daemon still has
            if (call.repeated and error.code in HOLD_ENDED) or error.code == "COMMAND_FORGOTTEN":
                return None  # the first attempt released it
        if error.code in HOLD_ENDED:
            self.holds.lose(call.hold, LossReason.STORE_LOST_IT, str(error))
            return call.hold.loss
        return error

    def _ping(self, now: float) -> None:
        self._pings[self.calls.add_control(SessionCommand(ping={}))] = self._last_ping = now

    def _pong(self, pong: Pong, now: float) -> None:
        if (sent := self._pings.get(pong.request_id)) is None:
            return
        self._pings = {number: time for number, time in self._pings.items() if number > pong.request_id}
        self._validity.pong(sent, now)
        for hold in self.holds.by_id.values():
            hold.validity.pong(sent, now, pong)
        self._valid_for = seconds(pong.valid_for) if pong.HasField("valid_for") else math.inf
        self.reschedule.set()
