# SPDX-License-Identifier: Apache-2.0
"""One client's sessions in one process: picks the owner and the session for each acquire, on the I/O thread."""

import weakref

from ._calls import RESPONSE_TIMEOUT, AcquireCall, Call
from ._chain import Chain
from ._dialer import Dialer
from ._holds import Claim
from ._loop import MAX_SLEEP, Loop, Task
from ._session import Session
from ._transport import CLOSE_TIMEOUT, Transport
from .errors import ClientClosedError

#: The brokers that have a session. This also keeps a forked child from finalizing its parent's.
active: set["Broker"] = set()


class Broker:
    def __init__(self, dialer: Dialer, client: object) -> None:
        self.dialer, self.loop = dialer, Loop()
        self.closed = False  # any thread may set it
        self.exiting = False
        self.close_timeout = max(dialer.config.connect_timeout, RESPONSE_TIMEOUT) + 2 * CLOSE_TIMEOUT
        self._client = weakref.ref(client)
        self._sessions: list[Session] = []  # the newest last; older ones are retired

    def acquire(self, call: AcquireCall) -> None:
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
        if call.claim.session:
            call.claim.session.release(call.claim, undo=True)
        call.time_out()
        for session in self._sessions:
            session.calls.withdraw(call)

    def release(self, claim: Claim, done: Call) -> None:
        claim.notify()
        done.follow(claim.session.release(claim, undo=False) if claim.session else [])

    def heartbeat(self, claim: Claim, done: Call) -> None:
        session = claim.session
        done.follow([session.send("feed", hold) for hold in claim.holds] if session else [])

    def close(self, done: Call) -> None:
        for session in self._sessions:
            session.close()
        self.loop.spawn(self._await_closed(done))

    def _await_closed(self, done: Call) -> Task[None]:
        """Waits for what can be released now, but not for running blocks."""
        while not done.finished and any(
            not session.working() or any(not call.finished for call in session.calls.all())
            for session in self._sessions
        ):
            yield MAX_SLEEP
        done.finish()

    def _borrow_owner(self, call: AcquireCall, chain: Chain) -> bool:
        """Gives the call its chain's owner, and returns whether it repeats an acquire of that chain."""
        request, held = call.request, chain.claims.get(self, {})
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
            session = Session(self.dialer.config, self, self.loop.log.warning)
            self._sessions.append(session)
            active.add(self)
            self.loop.spawn(self._carry(session))
        return self._sessions[-1]

    def _carry(self, session: Session) -> Task[None]:
        try:
            for pause in Transport(session, self.dialer, self.loop).run():
                yield pause
                if self._client() is None:
                    session.retired = True  # a dropped client disconnects once its locks are released
        finally:
            self._sessions.remove(session)
            if not self._sessions:
                active.discard(self)
