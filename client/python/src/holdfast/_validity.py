# SPDX-License-Identifier: Apache-2.0
"""Until when a client may rely on its session and its holds. What has expired is never extended."""

import functools
import math
import sys
import time
from collections.abc import Callable

from google.protobuf.duration_pb2 import Duration

from ._pb.session_pb2 import Pong
from ._pb.types_pb2 import Grant

DEFAULT_TTL = 10  # also paces the heartbeats of a session without a TTL
_DEFAULT_LEASE = 30

# time.monotonic stops during a suspend on Linux and macOS.
clock: Callable[[], float] = time.monotonic
if sys.platform == "linux":
    clock = functools.partial(time.clock_gettime, time.CLOCK_BOOTTIME)
elif sys.platform == "darwin":
    clock = functools.partial(time.clock_gettime, time.CLOCK_MONOTONIC_RAW)


def seconds(duration: Duration) -> float:
    return duration.seconds + duration.nanos / 1e9


def set_seconds(duration: Duration, value: float) -> None:
    duration.seconds, duration.nanos = divmod(round(value * 1e9), 10**9)


class HoldValidity:
    """`sent` is always the time at which the request left."""

    def __init__(self, sent: float, now: float, grant: Grant) -> None:
        self.first_lease = seconds(grant.lease)
        self._received = now
        self._margin = seconds(grant.safety_margin)
        self._class = grant.lease_class
        start = sent + seconds(grant.waited) - self._margin
        self._lease_end = start + self.first_lease
        self._max_hold_end = (
            start + seconds(grant.max_hold_remaining) if grant.HasField("max_hold_remaining") else math.inf
        )

    @property
    def until(self) -> float:
        return min(self._lease_end, self._max_hold_end)

    @property
    def lease_until(self) -> float:
        return self._lease_end

    @property
    def hard_until(self) -> float:
        return self._max_hold_end

    @property
    def at_max_hold(self) -> bool:
        # The last lease is cut to the max hold but counted from another request, so the two differ slightly.
        return self._max_hold_end <= self._lease_end + self._margin

    def regrant(self, sent: float, now: float, grant: Grant) -> None:
        if now < self.until:
            new = HoldValidity(sent, now, grant)
            self._margin = max(self._margin, new._margin)
            self._lease_end = max(self._lease_end, new._lease_end)
            self._max_hold_end = min(self._max_hold_end, new._max_hold_end)
            self._class = new._class

    def pong(self, sent: float, now: float, pong: Pong) -> None:
        if now >= self.until or sent <= self._received:
            return
        if not self._class and pong.HasField("valid_for"):
            self._lease_end = max(self._lease_end, sent + seconds(pong.valid_for) - self._margin)
        for entry in pong.classes:
            if entry.lease_class == self._class:
                self._lease_end = max(self._lease_end, sent + seconds(entry.valid_for) - seconds(entry.safety_margin))


class SessionValidity:
    def __init__(self) -> None:
        self._span = self.until = math.inf

    def open(self, sent: float, ttl: float, grace: float, margin: float) -> None:
        """Can make it end earlier."""
        self._span = max(ttl, grace) - margin if ttl else math.inf
        self.until = sent + self._span

    def is_resume_late(self, sent: float, now: float) -> bool:
        """Whether `open` would make it end earlier, and leave too little time for a pong."""
        return sent + self._span < self.until and now - sent >= 0.9 * self._span

    def extend(self, now: float, until: float) -> None:
        if now < self.until:
            self.until = max(self.until, until)

    def pong(self, sent: float, now: float) -> None:
        self.extend(now, sent + self._span)


def ping_interval(ttl: float, shortest_lease: float, valid_for: float) -> float:
    """Lets two pings fail, and shrinks while the last pong shows a late renewal."""
    return max(min((ttl or DEFAULT_TTL) / 3, shortest_lease / (10 if valid_for < shortest_lease / 2 else 3)), 0.02)


def silence_limit(ttl: float, shortest_lease: float) -> float:
    """How long a ping may go unanswered. When it is sent, two thirds of the TTL and a third of each lease remain."""
    return min((ttl or math.inf) / 4, (shortest_lease if shortest_lease < math.inf else _DEFAULT_LEASE) / 6)
