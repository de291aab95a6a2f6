# SPDX-License-Identifier: Apache-2.0
"""Until when a holder may believe that it holds: arithmetic on the boot clock, always from when it sent something."""

import math

from framework.requests import seconds
from framework.waiting import boot_now


class SessionClock:
    """The client counts as alive until the send time of its last answered ping (or `open`) + ttl - margin, and no
    longer than its stream lives. With a reconnect_grace it outlives the stream, and that counts where it is longer."""

    def __init__(self, open_sent, reconnect_grace=0):
        self.ttl = None
        self.until = math.inf
        self._open_sent = open_sent
        self._reconnect_grace = reconnect_grace
        self._detached = False
        self.survives_breaks = False

    def on_opened(self, ttl, margin):
        self.ttl, self._margin = ttl, margin
        if ttl:
            self.until = self._open_sent + self._life - margin

    def on_pong(self, ping_sent):
        if self.ttl:
            self.until = max(self.until, ping_sent + self._life - self._margin)

    @property
    def _life(self):
        return max(self.ttl, self._reconnect_grace)

    def on_detached(self, holds):
        """Nobody releases them any more, so only their leases limit them."""
        self._detached = True
        self.until = max([self.until, *(hold.lease_until for hold in holds if hold.is_valid())])

    def on_end(self):
        """Whoever ended the stream: the daemon may have taken it for the client's death, and have freed all."""
        if self._reconnect_grace or self._detached or self.survives_breaks:
            return
        self.ttl, self.until = None, -math.inf


class Hold:
    """What was granted, and the two limits of each grant."""

    def __init__(self, session_clock, acquire_sent, grant, limit=0):
        self._session_clock = session_clock
        self.key, self.owner, self.hold_id = grant.key, grant.owner, grant.hold_id
        self.namespace, self.token = grant.namespace, grant.fencing_token
        self.mode, self.limit = grant.mode, limit
        self.lost = None  # the daemon's reason
        self.given_back = False
        self._heard = boot_now()
        self._until = self._never_past = -math.inf
        self.on_grant(acquire_sent, grant)

    def on_grant(self, acquire_sent, grant):
        self.count = grant.hold_count
        self.lease = seconds(grant.lease)
        self.margin = seconds(grant.safety_margin)
        granted = acquire_sent + seconds(grant.waited)
        self._until = max(self._until, granted + self.lease - self.margin)
        if not grant.HasField("max_hold_remaining"):
            self._never_past = math.inf
        else:
            self._never_past = max(self._never_past, granted + seconds(grant.max_hold_remaining) - self.margin)

    def on_pong(self, ping_sent, valid_for):
        if self._heard < ping_sent:  # else the pong may have been made before the grant
            self._until = max(self._until, ping_sent + valid_for - self.margin)

    @property
    def lease_until(self):
        return self._until

    @property
    def hard_until(self):
        return self._never_past

    @property
    def valid_until(self):
        return min(self._until, self._never_past, self._session_clock.until)

    def is_valid(self, now=None):
        """Looked at before each use, not only by a timer."""
        over = self.lost or self.given_back
        return not over and (boot_now() if now is None else now) < self.valid_until
