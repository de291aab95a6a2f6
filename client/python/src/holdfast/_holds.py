# SPDX-License-Identifier: Apache-2.0
"""What a session holds. Only the I/O thread changes it, except where `Claim` says otherwise."""

import math
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from ._chain import Chain
from ._pb.session_pb2 import SessionResume
from ._pb.types_pb2 import MODE_EXCLUSIVE, MODE_SHARED, Grant
from ._request import Request
from ._validity import HoldValidity, clock, seconds, set_seconds
from .errors import LockLostError, LossReason

if TYPE_CHECKING:
    from ._session import Session

NO_HEARTBEAT = "no heartbeat was confirmed within the session's TTL"


class Hold:
    """One owner's share of one key. It copies the grant's fields, because a grant keeps its whole batch alive."""

    def __init__(self, grant: Grant, limit: int, validity: HoldValidity) -> None:
        self.id, self.namespace, self.key = grant.hold_id, grant.namespace, grant.key
        self.owner, self.mode, self.token = grant.owner, grant.mode, grant.fencing_token
        self.limit, self.validity = limit, validity
        self.lease = self.feed = 0.0  # the longest lease requested, and the first progress heartbeat
        self.claims: dict[Claim, None] = {}
        self.grants = 0  # not yet released; local re-entry makes more claims than that
        self.returning = 0  # unanswered releases and acknowledgements
        self.used = False  # whether a released claim had reached the application
        self.loss: LockLostError | None = None

    def covers(self, request: Request) -> bool:
        same = (self.mode, self.limit) == (request.mode, request.limit)
        return same or (self.mode, request.mode) == (MODE_EXCLUSIVE, MODE_SHARED)

    def lasts_for(self, request: Request) -> bool:
        return seconds(request.message.lease) <= self.lease and bool(self.feed or not seconds(request.message.feed))

    def expiry(self) -> LockLostError:
        reason = LossReason.MAX_HOLD if self.validity.at_max_hold else LossReason.LEASE_EXPIRED
        return LockLostError(self.key, reason, "no renewal was confirmed in time")


class Claim:
    """One acquire and its share of each hold. The application's threads use `check`, `listen` and the flags.

    They set a flag and then look for a loss. The I/O thread sets the loss and then reads the flag. So without a
    mutex, at least one side sees what the other did.
    """

    def __init__(self, request: Request, chain: Chain | None) -> None:
        self.request, self.chain = request, chain
        self.delivered = False  # the application has the handle
        self.scoped = False  # a block runs under it
        self.released = False
        self.reentered = False
        self.session: Session | None = None
        self.holds: list[Hold] = []
        self.loss: LockLostError | None = None
        self._listed: dict[str, list[Claim]] = {}
        self._listeners: deque[Callable[[], object]] = deque()

    def check(self) -> LockLostError | None:
        """Reads the clock. A loss is final, even if a late pong extends the hold."""
        if self.session and not self.loss:
            now, session_until = clock(), self.session.validity.until
            first = min(self.holds, key=lambda hold: hold.validity.until)
            if now >= min(first.validity.until, session_until):
                ended = LockLostError(first.key, LossReason.SESSION_CLOSED, NO_HEARTBEAT)
                loss = first.expiry() if first.validity.until <= session_until else ended
                self.loss = self.loss or loss
        return self.loss

    def listen(self, listener: Callable[[], object]) -> None:
        """Calls the listener once the claim is lost or released, usually on the I/O thread."""
        self._listeners.append(listener)
        if self.loss or self.released:
            self.notify()

    def notify(self) -> None:
        while True:
            try:
                listener = self._listeners.popleft()
            except IndexError:
                return
            listener()

    def join_chain(self, client: object) -> None:
        if self.chain:
            self._listed = self.chain.claims.setdefault(client, {})
            for key in self.request.keys:
                self._listed.setdefault(key, []).append(self)

    def leave_chain(self) -> None:
        listed, self._listed, self.chain = self._listed, {}, None
        for key in self.request.keys if listed else ():
            listed[key].remove(self)
            if not listed[key]:
                del listed[key]


class HoldTable:
    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self.by_id: dict[str, Hold] = {}
        self.by_owner: dict[tuple[str, str], Hold] = {}  # and key
        #: Holds that expired on this clock while the daemon may still renew them. They await a `lost_ack`.
        self.overdue: dict[str, Hold] = {}

    def claims(self) -> list[Claim]:
        holds = (*self.by_id.values(), *self.overdue.values())
        return list({claim: None for hold in holds for claim in hold.claims})

    def has_lost(self, owner: str, keys: Sequence[str]) -> bool:
        holds = (*(self.by_owner.get((owner, key)) for key in keys), *self.overdue.values())
        return any(hold and hold.loss and hold.owner == owner and hold.key in keys for hold in holds)

    def grant(
        self, request: Request, grants: Sequence[Grant], default_lease: float, sent: float, now: float
    ) -> Iterator[Hold]:
        for grant in grants:
            if hold := self.by_id.get(grant.hold_id) or self.overdue.get(grant.hold_id):
                hold.validity.regrant(sent, now, grant)
            else:
                hold = Hold(grant, request.limit, HoldValidity(sent, now, grant))
                self.by_id[hold.id] = self.by_owner[hold.owner, hold.key] = hold
            hold.lease = max(hold.lease, seconds(request.message.lease) or default_lease)
            hold.feed = hold.feed or seconds(request.message.feed)
            hold.grants += 1
            yield hold

    def returned(self, hold: Hold) -> None:
        hold.returning -= 1
        if not hold.returning and not hold.claims:
            self.forget(hold)

    def forget(self, hold: Hold) -> None:
        if self.by_id.get(hold.id) is hold:
            del self.by_id[hold.id]
        if self.by_owner.get((hold.owner, hold.key)) is hold:
            del self.by_owner[hold.owner, hold.key]

    def lose(self, hold: Hold | None, reason: LossReason, detail: str = "", *, quiet: bool = False) -> None:
        if not hold or hold.loss:
            return
        hold.loss = LockLostError(hold.key, reason, detail)
        for claim in hold.claims:
            if not claim.released:
                claim.loss = claim.loss or hold.loss
                claim.notify()
        if not quiet and not all(claim.released for claim in hold.claims):
            self._warn(str(hold.loss))

    def encode(self, resume: SessionResume) -> None:
        """Includes lost holds that have not expired, under which work may still run."""
        for hold in self.by_id.values():
            known = resume.holds.add(namespace=hold.namespace, key=hold.key, owner=hold.owner, hold_id=hold.id)
            known.mode, known.limit = hold.mode, hold.limit
            set_seconds(known.lease, hold.lease)
            set_seconds(known.feed, hold.feed)

    def limits(self) -> tuple[float, float]:
        """The next expiry, and the shortest lease of the live holds."""
        expiry = lease = math.inf
        for hold in self.by_id.values():
            if hold.claims:
                expiry = min(expiry, hold.validity.until)
                lease = lease if hold.loss else min(lease, hold.validity.first_lease)
        return expiry, lease
