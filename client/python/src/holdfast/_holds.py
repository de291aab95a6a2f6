# SPDX-License-Identifier: Apache-2.0
"""What a session holds. The client's mutex guards everything here."""

import math
from collections.abc import Callable, Sequence

from ._pb.session_pb2 import SessionResume
from ._pb.types_pb2 import Grant
from ._request import Request
from ._validity import HoldValidity, seconds, set_seconds
from .errors import LockLostError, LossReason


class Hold:
    """One owner's share of one key. It copies the grant's fields, because a grant keeps its whole batch alive."""

    def __init__(self, request: Request, grant: Grant, validity: HoldValidity) -> None:
        self.id, self.namespace, self.key = grant.hold_id, grant.namespace, grant.key
        self.owner, self.mode, self.token = grant.owner, grant.mode, grant.fencing_token
        self.request, self.validity = request, validity
        self.lease = 0.0  # the longest requested
        self.claims: list[Claim] = []
        self.returning = 0  # unanswered releases and acknowledgements
        self.loss: LockLostError | None = None


class Claim:
    """One successful acquire: a count on each of its holds, shared by reentered handles."""

    def __init__(self, request: Request) -> None:
        self.request = request
        self.holds: list[Hold] = []
        self.listeners: list[Callable[[], None]] = []  # one per handle, called on loss
        self.loss: LockLostError | None = None


class HoldTable:
    def __init__(self) -> None:
        self.by_id: dict[str, Hold] = {}
        self.unlogged: list[LockLostError] = []

    def grant(self, request: Request, grants: Sequence[Grant], default_lease: float, sent: float, now: float) -> Claim:
        claim = Claim(request)
        for grant in grants:
            if hold := self.by_id.get(grant.hold_id):
                hold.validity.regrant(sent, now, grant)
            else:
                hold = self.by_id[grant.hold_id] = Hold(request, grant, HoldValidity(sent, now, grant))
            hold.lease = max(hold.lease, seconds(request.message.lease) or default_lease)
            hold.claims.append(claim)
            claim.holds.append(hold)
            claim.loss = claim.loss or hold.loss
        return claim

    def returned(self, hold: Hold) -> None:
        hold.returning -= 1
        if not hold.returning and not hold.claims:
            del self.by_id[hold.id]

    def lose(self, hold: Hold | None, reason: LossReason, detail: str = "") -> None:
        if not hold or hold.loss:
            return
        hold.loss = LockLostError(hold.key, reason, detail)
        for claim in hold.claims:
            if not claim.loss:
                claim.loss = hold.loss
                self.unlogged.append(hold.loss)
                for listener in claim.listeners:
                    listener()

    def check(self, hold: Hold, now: float) -> None:
        if now >= hold.validity.until and hold.claims:
            reason = LossReason.MAX_HOLD if hold.validity.at_max_hold else LossReason.LEASE_EXPIRED
            self.lose(hold, reason, "no renewal was confirmed in time")

    def expire(self, now: float) -> tuple[float, float]:
        """Checks all holds, and returns the next expiry and the shortest lease of the live ones."""
        expiry = lease = math.inf
        for hold in self.by_id.values():
            self.check(hold, now)
            if hold.claims and not hold.loss:
                expiry, lease = min(expiry, hold.validity.until), min(lease, hold.validity.first_lease)
        return expiry, lease

    def encode(self, resume: SessionResume) -> None:
        """Includes lost holds, under which work may still run."""
        for hold in self.by_id.values():
            known = resume.holds.add(namespace=hold.namespace, key=hold.key, owner=hold.owner, hold_id=hold.id)
            known.mode, known.limit = hold.mode, hold.request.limit
            set_seconds(known.lease, hold.lease)
            known.feed.CopyFrom(hold.request.message.feed)
