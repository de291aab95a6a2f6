# SPDX-License-Identifier: Apache-2.0
"""One client's sessions in one process: picks the owner and the session for each acquire, on the I/O thread."""

import contextlib
import copy
import math
import weakref
from collections.abc import Callable, Generator, Sequence
from typing import Any, ClassVar

from ._calls import RESPONSE_TIMEOUT, AcquireCall, Call, HoldCall
from ._chain import Chain
from ._dialer import Dialer
from ._holds import Chains, Claim
from ._loop import MAX_SLEEP, Loop, Task
from ._session import CLOSE_TIMEOUT, Session
from ._transport import Transport
from ._unary import Channel
from ._validity import clock
from ._warnings import Warnings
from .errors import ClientClosedError, HoldfastError

_MAX_BACKGROUND_RELEASES = 1024

#: The brokers that have a session or a job. This also keeps a forked child from finalizing its parent's.
active: set[Broker] = set()


class Job[T](Call):
    """Unary calls that follow the background releases of `keys`. `undo` runs if the caller does not get the result."""

    result: T

    def __init__(
        self,
        task: Task[T],
        keys: Sequence[str] = (),
        undo: Callable[[], Task[None]] | None = None,
        *,
        outlives_close: bool = False,
    ) -> None:
        super().__init__(math.inf)  # the task has its own timeouts
        self.task, self.keys, self.undo, self.outlives_close = task, keys, undo, outlives_close

    def perform(self, broker: Broker) -> Generator[Call, None, T]:
        """The caller's steps."""
        broker.loop.post(lambda: broker.start(self))
        yield self
        if self.error:
            raise copy.copy(self.error)
        return self.result


class Broker:
    #: From then on nothing would flush a background release or stop a leader's work.
    exit_hook_ran: ClassVar[bool] = False

    def __init__(self, dialer: Dialer, client: object) -> None:
        self.dialer, self.loop = dialer, Loop()
        self.closed = False  # any thread may set it
        self.exiting = False
        self.close_timeout = max(dialer.config.connect_timeout, RESPONSE_TIMEOUT) + 2 * CLOSE_TIMEOUT
        self._client = weakref.ref(client)
        self._sessions: list[Session] = []  # the newest last; older ones are retired
        self.channel = Channel(dialer, self.loop, lambda: self.closed or self._client() is None)
        self.warnings = Warnings(self.loop.log.warning)
        self._chains: Chains = {}
        self._jobs = 0
        #: The unanswered background releases. Any thread may add one.
        self._releasing: dict[Call, Claim] = {}

    def acquire(self, call: AcquireCall) -> None:
        if self._releasing and (earlier := self._overtaken(call)):
            self.loop.spawn(self._acquire_after(earlier, call))
        else:
            self._acquire(call)

    def _acquire(self, call: AcquireCall) -> None:
        claim = call.claim
        if self.closed or call.finished:
            call.finish(ClientClosedError("the client was closed"))
            return
        call.owner, nested = call.request.owner, False
        if claim.chain and not call.owner:
            nested = self._borrow_owner(call, claim.chain)
        if not call.finished and not (call.owner and self._reenter(call, nested)):
            self._session().acquire(call)

    def abandon(self, call: AcquireCall) -> None:
        """Takes back an acquire at whatever stage it is."""
        self._release(call.claim, undo=True)
        call.time_out()
        for session in self._sessions:
            session.calls.withdraw(call)

    def release(self, claim: Claim, done: Call) -> None:
        claim.notify()
        done.follow(self._release(claim, undo=False))

    def _release(self, claim: Claim, *, undo: bool) -> list[HoldCall]:
        if session := self._session_of(claim):
            return session.release(claim, undo=undo)
        claim.leave_chain()
        return []

    def _session_of(self, claim: Claim) -> Session | None:
        """None before the grant, and after the session's end."""
        return next((session for session in self._sessions if session.owns(claim)), None)

    def leave_to_background(self, claim: Claim, done: Call) -> bool:
        """Whether the caller need not wait for the release that it is about to post. Any thread may call it."""
        if not self.dialer.config.background_release or self.exit_hook_ran:
            return False
        if len(self._releasing) >= _MAX_BACKGROUND_RELEASES:
            return False

        def answered() -> None:
            self._releasing.pop(done, None)
            if done.error:
                self.loop.log.warning(f"the background release of {claim.request.keys[0]!r} failed: {done.error}")

        done.wake = answered
        self._releasing[done] = claim
        return True

    def await_releases(self, keys: Sequence[str]) -> Task[None]:
        """Waits for the background releases of the keys that have begun by now."""
        return _await_all(list(self._releases_of(keys)))

    def start(self, job: Job[Any]) -> None:
        self._spawn_job(self._run(job))

    def abandon_job(self, job: Job[Any]) -> None:
        """Takes back a job at whatever stage it is."""
        if not job.finished:
            job.time_out()  # its task notices
        elif not job.error:
            self._spawn_job(self._undo(job))

    def heartbeat(self, claim: Claim, done: Call) -> None:
        session = self._session_of(claim)
        done.follow([session.send("feed", hold) for hold in claim.holds] if session else [])

    def close(self, done: Call) -> None:
        for session in self._sessions:
            session.close()
        self.loop.spawn(self._await_closed(done))

    def end_sessions(self, cause: HoldfastError) -> None:
        """Loses all locks, without trying to resume."""
        for session in self._sessions:
            session.end(cause)

    def _await_closed(self, done: Call) -> Task[None]:
        """Waits for what can be released now, but not for running blocks."""
        while not done.finished and (
            self._jobs
            or any(
                not session.working() or any(not call.finished for call in session.calls.all())
                for session in self._sessions
            )
        ):
            yield MAX_SLEEP
        done.finish()

    def _releases_of(self, keys: Sequence[str]) -> dict[Call, Claim]:
        wanted = set(keys)
        return {
            done: claim for done, claim in self._releasing.copy().items() if not wanted.isdisjoint(claim.request.keys)
        }

    def _overtaken(self, call: AcquireCall) -> list[Call]:
        """The releases whose responses the acquire needs. A new owner on their session just follows them."""
        request, chain = call.request, call.claim.chain
        new_owner = not request.owner and chain not in self._chains
        current = self._sessions[-1] if self._sessions and not self._sessions[-1].retired else None
        if new_owner and current and len(self._sessions) == 1:
            return []
        releases = self._releases_of(request.keys)
        return [done for done, claim in releases.items() if not (new_owner and current and current.owns(claim))]

    def _acquire_after(self, releases: list[Call], call: AcquireCall) -> Task[None]:
        for pause in _await_all(releases):
            if self.closed:
                break
            yield pause
        call.deadline = max(call.deadline, clock() + RESPONSE_TIMEOUT)
        self._acquire(call)

    def _run[T](self, job: Job[T]) -> Task[None]:
        def steps() -> Task[T]:
            yield from self.await_releases(job.keys)
            return (yield from job.task)

        failure: HoldfastError = ClientClosedError("the client was closed")
        try:
            with contextlib.closing(steps()) as task:
                while not job.finished and (job.outlives_close or not self.closed):
                    yield next(task)
        except StopIteration as stop:
            job.result = stop.value
            job.finish()
            return
        except HoldfastError as error:
            failure = error.with_traceback(None)
        except Exception:
            job.finish(HoldfastError("the call failed; see the log"))
            raise
        job.finish(failure)
        yield from self._undo(job)

    def _undo(self, job: Job[Any]) -> Task[None]:
        undo, job.undo = job.undo, None
        if undo:
            yield from undo()

    def _spawn_job(self, task: Task[None]) -> None:
        def counted() -> Task[None]:
            try:
                yield from task
            finally:
                self._jobs -= 1
                self._retire_if_idle()

        self._jobs += 1
        active.add(self)
        self.loop.spawn(counted())

    def _retire_if_idle(self) -> None:
        if not self._sessions and not self._jobs:
            active.discard(self)

    def _borrow_owner(self, call: AcquireCall, chain: Chain) -> bool:
        """Gives the call its chain's owner, and returns whether it repeats an acquire of that chain."""
        request, held = call.request, self._chains.get(chain, {})
        overlapping = [claim for key in request.keys for claim in held.get(key, ()) if not claim.released]
        for outer in overlapping:
            if not (loss := outer.check()):
                call.owner = outer.holds[0].owner
                if (outer.request.keys, outer.request.mode) == (request.keys, request.mode):
                    return True
            elif outer.scoped:
                call.claim.reentered = True
                call.finish(loss)
                return True
        if held and not overlapping and call.may_borrow:
            # One owner for the whole call chain lets the daemon detect deadlocks.
            first = next(iter(held.values()))[0]
            if not first.request.owner and not first.check():
                call.owner = first.holds[0].owner
        if call.owner and any(session.holds.has_lost(call.owner, request.keys) for session in self._sessions):
            call.owner = ""  # the daemon would reenter the lost hold
        if call.owner:
            own = {key for claim in overlapping if claim.holds[0].owner == call.owner for key in claim.request.keys}
            call.borrowed = [key for key in request.keys if key not in own]
            if key := next((key for key in call.borrowed if self._owner_has(call.owner, key)), None):
                if own:
                    call.finish(call.collide(key))
                else:
                    call.owner, call.borrowed = "", []
        return False

    def _owner_has(self, owner: str, key: str) -> bool:
        return any(
            (owner, key) in session.holds.by_owner or session.calls.awaits(owner, key) for session in self._sessions
        )

    def _reenter(self, call: AcquireCall, nested: bool) -> bool:
        """Shares the owner's holds, unless the request asks for more. A repeated acquire keeps the first's limits."""
        request = call.request
        for session in self._sessions:
            holds = [hold for key in request.keys if (hold := session.holds.by_owner.get((call.owner, key)))]
            if len(holds) == len(request.keys) and all(
                hold.claims and not hold.loss and hold.covers(request) and (nested or hold.lasts_for(request))
                for hold in holds
            ):
                call.claim.reentered = True
                session.attach(call.claim, holds)
                call.finish()
                return True
        return False

    def _session(self) -> Session:
        if self._sessions:
            self._sessions[-1].advance()
        if not self._sessions or self._sessions[-1].retired:
            session = Session(self.dialer.config, self._chains, self.warnings, lambda: self.loop.uptime)
            self._sessions.append(session)
            active.add(self)
            self.loop.spawn(self._carry(session))
        return self._sessions[-1]

    def _carry(self, session: Session) -> Task[None]:
        try:
            transport = Transport(session, self.dialer, self.loop)
            if local := self.dialer.local:
                self.loop.spawn(transport.return_to(local))
            for pause in transport.run():
                yield pause
                if self._client() is None:
                    session.retired = True  # a dropped client disconnects once its locks are released
        finally:
            self._sessions.remove(session)
            self._retire_if_idle()


def _await_all(calls: list[Call]) -> Task[None]:
    """The calls finish in a session's task, which was spawned earlier and so runs first in each iteration."""
    while not all(call.finished for call in calls):
        yield MAX_SLEEP
