# SPDX-License-Identifier: Apache-2.0
"""What a session holds. Only the I/O thread changes it, except where `Claim` says otherwise."""

import math
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence

from ._chain import CallSite, Chain
from ._pb.session_pb2 import KnownHold, SessionOpened, SessionResume
from ._pb.types_pb2 import MODE_EXCLUSIVE, MODE_SHARED, Grant
from ._request import Request
from ._validity import HoldValidity, SessionValidity, clock, seconds, set_seconds
from ._warnings import Warnings
from .errors import LockLostError, LossReason

NO_HEARTBEAT = "no heartbeat was confirmed within the session's TTL"

#: A client's unreleased claims, by call chain and key.
Chains = dict[Chain, dict[str, list["Claim"]]]


class Hold:
    """One owner's share of one key. It copies the grant's fields, because a grant keeps its whole batch alive."""

    def __init__(self, grant: Grant, request: Request, validity: HoldValidity, now: float) -> None:
        self.id, self.namespace, self.key = grant.hold_id, grant.namespace, grant.key
        self.owner, self.mode, self.token = grant.owner, grant.mode, grant.fencing_token
        self.limit, self.note, self.validity = request.limit, request.message.note, validity
        self.granted_at, self.min_hold_until = now, 0.0
        self.warn_at = math.inf  # that the default max hold is near
        self.lease = self.feed = 0.0  # the longest lease requested, and the first progress heartbeat
        self.claims: dict[Claim, None] = {}
        self.grants = 0  # not yet released; local re-entry makes more claims than that
        self.returning = 0  # unanswered releases and acknowledgements
        self.used = False  # whether a released claim had reached the application
        self.loss: LockLostError | None = None

    @property
    def keep_until(self) -> float:
        """When the store would have freed it after its expiry, had the daemon died."""
        return self.validity.until + self.lease

    def covers(self, request: Request) -> bool:
        same = (self.mode, self.limit) == (request.mode, request.limit)
        return same or (self.mode, request.mode) == (MODE_EXCLUSIVE, MODE_SHARED)

    def lasts_for(self, request: Request) -> bool:
        return seconds(request.message.lease) <= self.lease and bool(self.feed or not seconds(request.message.feed))

    def expiry(self) -> LockLostError:
        if self.validity.at_max_hold:
            return LockLostError(self.key, LossReason.MAX_HOLD)
        return LockLostError(self.key, LossReason.LEASE_EXPIRED, "no renewal was confirmed in time")

    def encode(self, known: KnownHold, releases: int, now: float) -> None:
        """`releases` is how many are unanswered."""
        known.namespace, known.key, known.owner, known.hold_id = self.namespace, self.key, self.owner, self.id
        known.mode, known.limit, known.count = self.mode, self.limit, self.grants + releases
        set_seconds(known.lease, self.lease)
        set_seconds(known.feed, self.feed)
        if self.grants and not self.loss and now < self.validity.until:
            known.valid.fencing_token, known.valid.note = self.token, self.note
            set_seconds(known.valid.held_for, max(now - self.granted_at, 0))
            if self.validity.hard_until < math.inf:
                set_seconds(known.valid.max_hold_remaining, self.validity.hard_until - now)
            if self.min_hold_until > now:
                set_seconds(known.valid.min_hold_remaining, self.min_hold_until - now)


class Claim:
    """One acquire and its share of each hold. The application's threads use `check`, `listen` and the flags.

    They set a flag and then look for a loss. The I/O thread sets the loss and then reads the flag. So without a
    mutex, at least one side sees what the other did.
    """

    def __init__(self, request: Request, chain: Chain | None) -> None:
        self.request, self.chain = request, chain
        self.site: CallSite | None = None  # of a reentrant acquire
        self.delivered = False  # the application has the handle
        self.scoped = False  # a block runs under it
        self.released = False
        self.reentered = False
        self.give_up_at = math.inf  # set when the first key of a plain handle expires
        self.session_validity: SessionValidity | None = None  # once it has holds
        self.holds: list[Hold] = []
        self.loss: LockLostError | None = None
        self._listed_in: Chains | None = None
        self._listeners: deque[Callable[[], object]] = deque()

    def check(self) -> LockLostError | None:
        """Reads the clock. A loss is final, even if a late pong extends the hold."""
        if self.session_validity and not self.loss:
            now, session_until = clock(), self.session_validity.until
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

    def sharers(self) -> list[Claim]:
        """The other unreleased claims of its holds."""
        return [
            claim for hold in self.holds for claim in hold.claims.copy() if claim is not self and not claim.released
        ]

    def join_chain(self, chains: Chains) -> None:
        if self.chain:
            self._listed_in, listed = chains, chains.setdefault(self.chain, {})
            for key in self.request.keys:
                listed.setdefault(key, []).append(self)

    def leave_chain(self) -> None:
        chain, self.chain = self.chain, None
        if chain and self._listed_in:
            listed = self._listed_in[chain]
            for key in self.request.keys:
                listed[key].remove(self)
                if not listed[key]:
                    del listed[key]
            if not listed:
                del self._listed_in[chain]


class HoldTable:
    def __init__(self, warnings: Warnings) -> None:
        self._warnings = warnings
        self._default_lease = self._default_max_hold = 0.0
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

    def opened(self, opened: SessionOpened, sent: float, now: float) -> None:
        self._default_lease, self._default_max_hold = seconds(opened.lease), seconds(opened.default_max_hold)
        self.drop_overdue()  # a resume has released them
        for kept in opened.kept:
            if (hold := self.by_id.get(kept.hold_id)) and not hold.loss:
                hold.validity.regrant(sent, now, kept)
        self.lose_listed(opened)

    def lose_listed(self, opened: SessionOpened) -> None:
        for lost in opened.lost:
            self.lose(self.by_id.get(lost.hold_id), LossReason(lost.reason))

    def grant(self, request: Request, grants: Sequence[Grant], sent: float, now: float) -> Iterator[Hold]:
        lease = seconds(request.message.lease)
        for grant in grants:
            if hold := self.by_id.get(grant.hold_id) or self.overdue.get(grant.hold_id):
                hold.validity.regrant(sent, now, grant)
            else:
                hold = Hold(grant, request, HoldValidity(sent, now, grant), now)
                self.by_id[hold.id] = self.by_owner[hold.owner, hold.key] = hold
                if self._default_max_hold and grant.hold_count == 1 and not request.message.HasField("max_hold"):
                    hold.warn_at = hold.validity.hard_until - self._default_max_hold / 5
                    if lease > self._default_max_hold:
                        self._warnings.long_lease(hold.key, lease, self._default_max_hold)
            hold.lease = max(hold.lease, lease or self._default_lease)
            hold.min_hold_until = max(hold.min_hold_until, now + seconds(request.message.min_hold))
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

    def drop_overdue(self, now: float = math.inf) -> None:
        """Forgets those that are past their max hold, unless a block still runs under them."""
        for hold in list(self.overdue.values()):
            if not hold.claims and now >= hold.validity.hard_until:
                del self.overdue[hold.id]

    def lose(self, hold: Hold | None, reason: LossReason, detail: str = "", *, quiet: bool = False) -> None:
        if not hold or hold.loss:
            return
        hold.loss = LockLostError(hold.key, reason, detail)
        for claim in hold.claims:
            if not claim.released:
                claim.loss = claim.loss or hold.loss
                claim.notify()
        if not quiet and not all(claim.released for claim in hold.claims):
            self._warnings.log(str(hold.loss))

    def encode(self, resume: SessionResume, releases: Counter[Hold], now: float) -> None:
        """Includes lost holds that have not expired, under which work may still run."""
        for hold in self.by_id.values():
            hold.encode(resume.holds.add(), releases[hold], now)

    def last_lease_end(self) -> float:
        return max((hold.validity.lease_until for hold in self.by_id.values() if not hold.loss), default=0)

    def tick(self, now: float) -> tuple[float, float]:
        """Warns of the max hold. Returns the next expiry, and the shortest lease of the live holds."""
        expiry = lease = math.inf
        for hold in self.by_id.values():
            if hold.claims and now < (until := hold.validity.until):
                expiry = min(expiry, until)
                if not hold.loss:
                    lease = min(lease, hold.validity.first_lease)
                    if now >= hold.warn_at:
                        hold.warn_at = math.inf
                        self._warnings.near_max_hold(hold.key)
        return expiry, lease
