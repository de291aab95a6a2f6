# SPDX-License-Identifier: Apache-2.0
"""The protocol state of one session. It does no I/O, and runs on the I/O thread."""

import math
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Literal, NamedTuple

from ._calls import MAX_RESUMED, RESPONSE_TIMEOUT, AcquireCall, Attempt, CallTable, Command, HoldCall
from ._config import Config
from ._holds import NO_HEARTBEAT, Chains, Claim, Hold, HoldTable
from ._loop import MAX_SLEEP
from ._pb.session_pb2 import (
    HEALTH_STATUS_IMPAIRED,
    Pong,
    Probe,
    SessionCommand,
    SessionOpen,
    SessionOpened,
    SessionReply,
    SessionRequest,
    SessionResponse,
)
from ._selector import Problem
from ._status import HOLD_ENDED, MAX_NEW_IDS, SESSION_ENDED, daemon_error
from ._terms import Terms
from ._validity import SessionValidity, clock, ping_interval, seconds, silence_limit
from ._warnings import Warnings
from .errors import ClientClosedError, DeadlockError, HoldfastError, LockLostError, LossReason, UnavailableError

_DRAINING = "the daemon is shutting down"
_CLOSED = "the client was closed"
# The owner holds the key in another mode, or by a hold that is lost and not over yet.
_OWNER_HAS_KEY = ("UPGRADE_REFUSED", "MODE_MISMATCH", "LEASE_EXPIRED")
CLOSE_TIMEOUT = 1  # for the daemon to confirm `close`
_MISSED_STORE = ("STORE_UNREACHABLE", "STORE_REFUSED")  # a cluster refuses the keys of a shard that it cannot reach
_MOVE_TIMEOUT = 2  # for a closing session to leave an impaired daemon
_FAILOVER = 1  # for an acquire to reach another daemon, if an outage shows only after its connect timeout
_MIN_TICK = 0.01  # a tick visits every hold and call


class _Ping(NamedTuple):
    sent: float
    uptime: float


class Session:
    def __init__(self, config: Config, chains: Chains, warnings: Warnings, uptime: Callable[[], float] = clock) -> None:
        """`uptime` is a clock that stops while this process is stalled."""
        self.config, self._chains, self._warnings, self._uptime = config, chains, warnings, uptime
        # With a grace, the daemon takes back what a resume does not repeat, so all of it must fit.
        self.calls, self.holds = CallTable(2048 if config.reconnect_grace else 65536), HoldTable(warnings)
        self.validity, self.terms = SessionValidity(), Terms()
        self.opened: SessionOpened | None = None  # the latest
        self.online = False  # the current stream has been opened
        self.leaving = False  # `detach` was sent on it
        self.closing = False  # only `close` remains to be sent on it
        self.going_away = False  # its connection got a GOAWAY
        self.silent = False  # a ping or `close` on it is overdue
        self._impaired = False  # as its daemon last said
        self._detached = False  # it was left with nothing to lose, since the latest `opened`
        self.retired = False  # takes no new acquires, and ends when idle
        self.ended = False
        self._unacknowledged: set[Hold] | None = None  # once it has expired: the holds whose work may still run
        self.ends_with_close = False  # which would also free the keys of work that outlasts its validity
        self._close_by: float | None = None
        self._pings: dict[int, _Ping] = {}  # the unanswered ones, oldest first
        self._open_sent = self._last_ping = self._next_tick = 0.0
        self._valid_for = self._first_expiry = math.inf
        self._close_overdue = self._offline_since = math.inf  # on the uptime clock

    @property
    def resumable(self) -> bool:
        """Whether the holds would survive the end of the stream."""
        return (self.terms.survives_break or self._detached) and len(self.holds.by_id) <= MAX_RESUMED

    @property
    def idle(self) -> bool:
        return not self.holds.by_id and not self.calls and not self.working()

    @property
    def time_left(self) -> float:
        """Until the session or its first hold expires."""
        return min(self.validity.until, self._first_expiry) - clock()

    @property
    def problem(self) -> Problem | None:
        """Why the open stream should have a successor."""
        if self.silent and self.resumable:
            return Problem.SILENT
        if not self.online or self.leaving:
            return None
        if self.going_away and self.resumable:
            return Problem.GOING_AWAY
        # A session that cannot move still searches once, so that its replacement begins at a better daemon.
        return Problem.IMPAIRED if self._impaired and (self._can_leave or not self.retired) else None

    @property
    def _can_leave(self) -> bool:
        """Also true while all holds are being released, because a resume repeats their releases."""
        holds = self.holds.by_id.values()
        return self.resumable or (len(holds) <= MAX_RESUMED and not any(hold.grants for hold in holds))

    @property
    def _served(self) -> bool:
        """False while the session has no daemon that responds, and looks for one."""
        return self.online and not (self.silent and self.resumable)

    @property
    def awaits_acknowledgements(self) -> bool:
        """Whether it has expired and still needs its stream. Without pings, the daemon ends it within one more TTL."""
        in_time = clock() < self.validity.until + max(self.terms.ttl, self.terms.grace)
        return bool(self._unacknowledged) and in_time and not self.silent and not self._close_by

    def owns(self, claim: Claim) -> bool:
        return claim.session_validity is self.validity

    def advance(self) -> float:
        """Ends the session if it has expired, and returns the time."""
        now = clock()
        if now >= self.validity.until and not self.ended:
            self._expire(self.validity.until)
            holds = (*self.holds.by_id.values(), *self.holds.overdue.values())
            self._unacknowledged = {hold for hold in holds if hold.grants}
            waiters = [call for call in self.calls.all() if isinstance(call, AcquireCall) and not call.finished]
            self.end(UnavailableError(NO_HEARTBEAT))
            for call in waiters:
                self.calls.withdraw(call)
        return now

    def end(self, cause: HoldfastError) -> None:
        if self.ended:
            return
        self.retired = self.ended = True
        self.ends_with_close = self._unacknowledged is None and bool(self._close_by or not self.holds.overdue)
        reason = LossReason.TAKEN_OVER if cause.code == "TAKEN_OVER" else LossReason.SESSION_CLOSED
        for hold in self.holds.by_id.values():
            self.holds.lose(hold, reason, str(cause), quiet=isinstance(cause, ClientClosedError))
        for claim in self.holds.claims():
            if not claim.scoped:
                claim.leave_chain()
        for call in self.calls.all():
            call.finish(cause if isinstance(call, AcquireCall) else None)
        for table in (self.holds.by_id, self.holds.by_owner, self.holds.overdue):
            table.clear()

    def close(self) -> None:
        """Fails the waiters and signals every holder. Running blocks keep their keys, and so the session."""
        self.retired, self._next_tick = True, 0
        self._close_by = self._close_by or clock() + self.config.connect_timeout
        for call in self.calls.all():
            if isinstance(call, AcquireCall) and not call.finished:
                call.finish(ClientClosedError(_CLOSED))
                self.calls.withdraw(call)
        claims = self.holds.claims()
        for claim in claims:
            if not claim.released:
                claim.loss = claim.loss or LockLostError(claim.request.keys[0], LossReason.SESSION_CLOSED, _CLOSED)
                claim.notify()
        working = self.working()  # otherwise `close` releases everything at once
        for claim in claims:
            if not claim.scoped and (working or not claim.delivered):
                self.release(claim, undo=not claim.delivered)

    def working(self) -> bool:
        """Whether a block runs under one of the locks."""
        return any(claim.scoped for claim in self.holds.claims())

    def acquire(self, call: AcquireCall) -> None:
        reenters = all((call.owner, key) in self.holds.by_owner for key in call.request.keys)
        self.calls.add(call, waits=call.wait > 0 and not reenters)
        if call.parked_at:
            self._next_tick = min(self._next_tick, call.begun + max(call.wait, _MIN_TICK))

    def attach(self, claim: Claim, holds: Iterable[Hold]) -> None:
        claim.holds = list(holds)
        for hold in claim.holds:
            hold.claims[claim] = None
            claim.loss = claim.loss or hold.loss
            self._next_tick = min(self._next_tick, hold.validity.until, self._last_ping + hold.validity.first_lease / 3)
        claim.session_validity = self.validity
        claim.join_chain(self._chains)

    def release(self, claim: Claim, *, undo: bool) -> list[HoldCall]:
        """Returns the calls to wait for. `undo` says that the application never used the claim."""
        claim.leave_chain()
        calls = []
        for hold in claim.holds:
            if claim in hold.claims:
                del hold.claims[claim]
                hold.used |= not undo
                calls += self._return(hold)
            elif hold.loss and not hold.claims and hold.grants and hold.id not in self.holds.by_id:
                self._acknowledge(hold)  # it has expired here, but the daemon keeps it for the safety margin
        if self._close_by:
            self._close_by, self._next_tick = clock() + self.config.connect_timeout, 0
        return calls

    def send(self, kind: Literal["release", "lost_ack", "feed"], hold: Hold, *, undo: bool = False) -> HoldCall:
        call = HoldCall(kind, hold, undo)
        if self.ended:
            call.finish()
        else:
            hold.returning += kind != "feed"
            self.calls.add(call)
        return call

    def open_request(self, terms: SessionOpen) -> SessionRequest:
        self._open_sent = self.advance()
        message = SessionRequest(open=terms)
        if self.opened:
            resume = message.open.resume
            resume.session_id, resume.resume_secret = self.opened.session_id, self.opened.resume_secret
            resume.store_id = self.opened.store_id
            self._expire(self._open_sent)
            self.holds.encode(resume, Counter(call.hold for call in self.calls.releases()), self._open_sent)
            self.calls.repeat(message, self._open_sent)
        return message

    def probe_request(self) -> SessionRequest:
        """Names a key, so that the daemon asks the part of its store that this session needs."""
        keys = [hold.key for hold in sorted(self.holds.by_id.values(), key=lambda hold: hold.validity.until)[:1]]
        store_id = self.opened.store_id if keys and self.opened else b""
        keys = keys or [call.request.keys[0] for call in self.calls.all() if isinstance(call, AcquireCall)]
        probe = Probe(namespace=self.config.namespace, key=keys[0] if keys else "", store_id=store_id)
        return SessionRequest(probe=probe, commands=[SessionCommand(ping={})])  # an old relay drops what looks empty

    def batch(self) -> SessionRequest | None:
        """The next message to send, if any."""
        now = self.advance()
        return self.calls.batch(now, only_control=self.leaving or self.closing or self.ended) if self.online else None

    def leave(self) -> bool:
        """Gives up the stream for a successor. If that would lose holds, it retires instead and returns False."""
        if not self._can_leave:
            self.retired = True
            return False
        self._detached = True
        self.disconnected(cut=False)
        return True

    def disconnected(self, *, cut: bool) -> None:
        """`cut` says that the other side ended the connection. A direct daemon then knows of the break, or is gone."""
        if cut and self.online and self.terms.direct:
            self.validity.extend(clock(), self.holds.last_lease_end())
        self.online = self.leaving = self.closing = self.going_away = self.silent = False
        self._close_overdue = math.inf
        self._pings.clear()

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
                case "health":
                    self._impaired = event.health.status == HEALTH_STATUS_IMPAIRED
                case "draining":
                    self._draining(now)
                case "detached":
                    self.validity.extend(now, self.holds.last_lease_end())
                    self._detached = True
                    raise UnavailableError(_DRAINING)

    def tick(self) -> float:
        """Does what is due, and returns the time until the next tick."""
        now = self.advance()
        if self.going_away and self.online and not self.leaving and not self.resumable:
            self.retired = True
        if (self.retired or self.silent or self.going_away or (self.opened and not self.online)) and self.idle:
            self.end(ClientClosedError(_CLOSED) if self._close_by else UnavailableError(_DRAINING))
        if now < self._next_tick or self.ended:
            return self._next_tick - now
        self._expire(now)
        self._give_up(now)
        self._first_expiry, shortest_lease = self.holds.tick(now)
        silence_left = self._silence_left(shortest_lease)
        self.silent = silence_left <= 0
        if self._close_by:
            self._continue_closing(now, self._close_by)
        if self.terms.survives_break and not self.terms.grace:
            self.calls.finish_interrupted(now, self._open_sent if self._served else now)
        offline = self.opened and (self.leaving or not self._served)
        self._offline_since = min(self._offline_since, self._uptime()) if offline else math.inf
        parked = self.calls.expire(now, online=self._uptime() < self._offline_since + _FAILOVER)
        due = min(self._first_expiry, parked, self.validity.until, now + MAX_SLEEP)
        if not self.silent:
            due = min(due, now + silence_left)
        if self.online:
            interval = ping_interval(self.config.ttl, shortest_lease, self._valid_for)
            if now >= self._last_ping + interval:
                self._ping(now)
            due = min(due, self._last_ping + interval)
        self._next_tick = max(due, now + _MIN_TICK)
        return self._next_tick - now

    def _silence_left(self, shortest_lease: float) -> float:
        overdue = self._close_overdue
        if oldest := next(iter(self._pings.values()), None):
            overdue = min(overdue, oldest.uptime + silence_limit(self.config.ttl, shortest_lease))
        return overdue - self._uptime()

    def _continue_closing(self, now: float, close_by: float) -> None:
        """Keeps the list of holds until the daemon confirms, so that `close` can follow a resume."""
        waited = now - close_by + self.config.connect_timeout
        if self.closing:
            if self.silent and not (self.resumable and self._awaits_daemon(waited)):
                self.end(ClientClosedError(_CLOSED))
        elif self._may_close(waited):
            self._finish_closing()

    def _finish_closing(self) -> None:
        if self.online:
            self.closing, self._close_overdue = True, self._uptime() + CLOSE_TIMEOUT
            for hold in self.holds.by_id.values():
                self.holds.lose(hold, LossReason.SESSION_CLOSED, _CLOSED, quiet=True)
        else:
            self.end(ClientClosedError(_CLOSED))

    def _may_close(self, waited: float) -> bool:
        if self.working():
            return False
        if self.config.background_release and not all(call.finished for call in self.calls.releases()):
            return False
        if not self._served or self.leaving:
            return not self._awaits_daemon(waited)
        may_move = self._impaired and self._can_leave and waited < min(self.config.connect_timeout, _MOVE_TIMEOUT)
        if may_move and self._owes_release():
            return False
        return not (self.calls.undoing() or self.calls.recovering()) or waited > RESPONSE_TIMEOUT

    def _awaits_daemon(self, waited: float) -> bool:
        """Whether a closing session goes on looking for a daemon."""
        if self._owes_release():
            return waited <= self.config.connect_timeout
        return bool(self.calls) and waited <= CLOSE_TIMEOUT  # an unanswered acquire may have been granted

    def _owes_release(self) -> bool:
        return bool(self.holds.by_id) or self.calls.undoing()

    def _return(self, hold: Hold) -> list[HoldCall]:
        """Releases the grants that the remaining claims do not need."""
        calls = []
        while hold.grants > len(hold.claims) and not (hold.loss and (hold.used or hold.claims)):
            hold.grants -= 1
            calls.append(self.send("release", hold, undo=not hold.used))
        if hold.loss and not hold.claims:
            self._acknowledge(hold)
        return calls

    def _acknowledge(self, hold: Hold) -> None:
        hold.grants = 0
        self.holds.overdue.pop(hold.id, None)
        if self._unacknowledged and hold in self._unacknowledged:
            self._unacknowledged.remove(hold)
            self.calls.add_control(SessionCommand(lost_ack={"hold_id": hold.id}))
        else:
            self.send("lost_ack", hold)  # not awaited: the daemon may be unreachable

    def _expire(self, now: float) -> None:
        """Forgets the holds that are past their validity, and the plain handles on them. It sends nothing."""
        expired = [hold for hold in self.holds.by_id.values() if now >= hold.validity.until]
        for hold in expired:
            if hold.claims and not hold.loss:
                loss = hold.expiry()
                self.holds.lose(hold, loss.reason, loss.args[2])
        if self.terms.outlasts_stalls:  # the daemon keeps these keys for work that may still run
            expired = [hold for hold in expired if now >= hold.validity.hard_until]
        for hold in expired:
            self.holds.forget(hold)
            if hold.claims and hold.loss and hold.loss.reason is LossReason.LEASE_EXPIRED:
                self.holds.overdue[hold.id] = hold
        self.calls.drop_retained(keep=lambda hold: hold.id in self.holds.by_id)
        for hold in expired:
            for claim in [claim for claim in hold.claims if claim.delivered and not claim.scoped]:
                claim.leave_chain()
                claim.give_up_at = min(claim.give_up_at, hold.keep_until)
                del hold.claims[claim]
                hold.used = True
        self.holds.drop_overdue(now)

    def _give_up(self, now: float) -> None:
        """Frees the keys of plain handles that expired a lease ago. The application may never release a lost lock."""
        for claim in self.holds.claims():
            if now >= claim.give_up_at and not claim.scoped:
                self.release(claim, undo=False)
        for hold in list(self.holds.overdue.values()):
            if not hold.claims and now >= hold.keep_until:
                self._acknowledge(hold)

    def _draining(self, now: float) -> None:
        if self.closing:
            return
        if self.resumable and not self.terms.can_detach:
            raise UnavailableError(_DRAINING)  # what follows refuses the waiters, which move instead
        if self.leaving:
            return
        self._expire(now)
        movable = self.terms.can_detach and len(self.holds.by_id) <= MAX_RESUMED
        if movable and (self.holds.by_id or self.calls):
            self.leaving = True
            self._ping(now)  # the latest renewals, to last through the move
            self.calls.add_control(SessionCommand(detach={}))
        else:
            self.retired = True

    def _opened(self, opened: SessionOpened, now: float) -> None:
        if self.validity.is_resume_late(self._open_sent, now):
            self.holds.lose_listed(opened)
            raise UnavailableError("the response to a resume came too late")
        sent = self._last_ping = self._open_sent
        self.terms = Terms.granted(self.config, opened, resumed=bool(self.opened))
        self.validity.open(sent, self.terms.ttl, self.terms.grace, seconds(opened.safety_margin))
        self.holds.opened(opened, sent, now)
        if self.opened:
            for release in self.calls.releases():
                if release.hold.loss:
                    release.finish()  # it began while the hold was valid
            self._ping(now)  # confirms the resume
        if not self.terms.ttl and not self.terms.direct:
            self._warnings.indirect()
        self.opened, self.online, self._next_tick = opened, True, 0
        self._detached = self._impaired = False

    def _reply(self, reply: SessionReply, now: float) -> None:
        error = daemon_error(reply.error) if reply.HasField("error") else None
        if error and error.code == "DRAINING":
            self._draining(now)
            if self.leaving:
                return  # the resume repeats it
        elif error and error.code in SESSION_ENDED:
            self.retired = True
        call = self.calls.take(reply.request_id)
        if call and error and error.code == "COMMAND_FORGOTTEN" and self._retry_with_new_id(call):
            return
        if isinstance(call, AcquireCall):
            attempt = Attempt(call.owner, call.command_id)
            if isinstance(error, UnavailableError):
                call.in_doubt = attempt
            elif error and (call.repeated or attempt == call.earlier) and error.code in HOLD_ENDED:
                error = UnavailableError("the grant expired during a reconnect")
            elif error and error.code in _OWNER_HAS_KEY and call.borrowed == list(call.request.keys):
                error = call.collide(call.borrowed[0])
            call.finish(error or self._grant(call, reply, now))
        elif isinstance(call, HoldCall):
            call.finish(self._refused(call, error) if error else None)
            if call.kind == "release" and error and error.code in _MISSED_STORE and not call.hold.claims:
                self.calls.retain(call)  # this daemon goes on trying, but the session may reach a better one first
            elif call.kind != "feed":
                self.holds.returned(call.hold)
            if self._close_by:
                self._next_tick = 0

    def _retry_with_new_id(self, call: Command) -> bool:
        """A command that was sent only once has not run."""
        if call.repeated or call.new_ids == MAX_NEW_IDS or (isinstance(call, AcquireCall) and call.finished):
            return False
        call.new_ids += 1
        if isinstance(call, AcquireCall):
            self.acquire(call)
        else:
            self.calls.add(call)
        return True

    def _grant(self, call: AcquireCall, reply: SessionReply, now: float) -> HoldfastError | None:
        grants = call.request.grants(reply)
        if isinstance(grants, HoldfastError):
            # Any daemon returns the earlier grant to the same command of this session.
            doubt = None if not call.doubt or call.doubt.command_id == call.command_id else call.doubt
            busy = reply.acquire if reply.HasField("acquire") else reply.acquire_all
            if doubt and not isinstance(grants, DeadlockError) and doubt.may_explain(busy, self.holds.by_id, now):
                return UnavailableError("an outage interrupted an earlier attempt, whose grant may still hold the key")
            return grants
        self.attach(call.claim, self.holds.grant(call.request, grants, call.sent, now))
        if len(self.holds.by_id) > MAX_RESUMED:
            self._warnings.too_many_holds()
        reentered = [grant.key for grant in grants if grant.hold_count > 1 and grant.key in call.borrowed]
        if call.finished or reentered:  # the grant crossed the cancel, or would admit a second holder
            self.release(call.claim, undo=True)
        return call.collide(reentered[0]) if reentered else None

    def _refused(self, call: HoldCall, error: HoldfastError) -> HoldfastError | None:
        """Returns what the error means to the caller."""
        if call.kind == "release":
            if isinstance(error, UnavailableError):
                return None  # the daemon retries it
            if not call.hold.claims:
                self._acknowledge(call.hold)  # drops whatever count the daemon still has
            if ((call.repeated or call.new_ids) and error.code in HOLD_ENDED) or error.code == "COMMAND_FORGOTTEN":
                return None  # the first attempt released it
        if error.code in HOLD_ENDED:
            self.holds.lose(call.hold, LossReason.STORE_LOST_IT, str(error))
            return call.hold.loss
        return error

    def _ping(self, now: float) -> None:
        self._pings[self.calls.add_control(SessionCommand(ping={}))] = _Ping(now, self._uptime())
        self._last_ping = now

    def _pong(self, pong: Pong, now: float) -> None:
        if pong.request_id not in self._pings:
            return
        sent = self._pings[pong.request_id].sent
        self._pings = {number: ping for number, ping in self._pings.items() if number > pong.request_id}
        if not self._impaired:  # a change of health precedes the pong, so the daemon has its store again
            for hold in self.calls.drop_retained():
                self.holds.returned(hold)
        self.validity.pong(sent, now)
        for hold in self.holds.by_id.values():
            if not hold.loss:
                hold.validity.pong(sent, now, pong)
        self._valid_for = seconds(pong.valid_for) if pong.HasField("valid_for") else math.inf
        self.silent, self._next_tick = False, 0
