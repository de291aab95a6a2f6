# SPDX-License-Identifier: Apache-2.0
"""Chooses the daemon that a session goes to next, and when (docs/internals/library-contract.md, "Choosing a daemon").

A stream is never dropped on suspicion. While it has a problem, probes ask the candidates in turn, and the first good
enough response names its successor. Probes change nothing at a daemon, so several can be open at once.

It does no I/O and reads no clock. Its driver keeps a connection for each of `Selector.attempts`, and for no other.
"""

import enum
import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from ._candidates import Candidate
from ._pb.session_pb2 import HEALTH_STATUS_IMPAIRED, HEALTH_STATUS_PENDING, HEALTH_STATUS_SERVING, SessionResponse

_MAX_PROBES = 8  # the oldest has had several seconds, which is enough for a slow handshake
_MAX_DOUBLINGS = 3  # of a resume's timeouts
_FIRST_PAUSE, _MAX_DIAL_PAUSE = 0.05, 0.5
_PROGRESS_TIMEOUT = 1  # a daemon reports on a resume every 500 ms
_MAX_STORE_TIME = 5
_STABLE = 1  # a stream that ends sooner counts as a failed attempt


class Problem(enum.Enum):
    SILENT = "is silent"
    GOING_AWAY = "is going away"
    IMPAIRED = "has lost its store or renews late"


class Situation(NamedTuple):
    time_left: float  #: Until the session or its first hold expires.
    problem: Problem | None  #: Of the session's open stream. The selector itself judges a resume.
    legacy_timeout: float  #: For a resume at a daemon that is too old to report progress.

    @property
    def dial_timeout(self) -> float:
        """Another attempt therefore starts within the first quarter of whatever time an outage leaves."""
        return min(max(self.time_left / 4, 0.1), 1)


@dataclass(eq=False)
class Attempt:
    """One stream on a connection of its own, and what its daemon has said."""

    candidate: Candidate
    started: float  # as a probe, or else as the session's stream
    responded: float | None = None  # for the first time
    heard: float = -math.inf  # for the last time
    status: int = HEALTH_STATUS_PENDING
    daemon_id: str = ""
    opened: bool = False
    going_away: bool = False
    legacy: bool = False  # its daemon is too old for probes


class _Backoff:
    def __init__(self, random: Callable[[], float]) -> None:
        self._random, self._ceiling = random, _FIRST_PAUSE

    def reset(self) -> None:
        self._ceiling = _FIRST_PAUSE

    def pause(self, longest: float) -> float:
        ceiling = min(self._ceiling, longest)
        self._ceiling = 2 * ceiling
        return ceiling * self._random()


class Selector:
    """Call `tick` after any other method. `now` must not advance while the client itself is stalled."""

    def __init__(
        self, first: Candidate, after: Callable[[Candidate], Candidate], random: Callable[[], float], now: float
    ) -> None:
        self.current: Attempt | None = Attempt(first, now)  #: Carries the session, or its resume.
        self.probes: list[Attempt] = []  #: The oldest first.
        self.problem: Problem | None = None  #: Of `current`.
        self.successor: Attempt | None = None  #: The probe that is ready for `switch`.
        self._after = after
        self._last = self.current  # the cycle continues from its candidate
        self._repeats = False  # with that candidate itself
        self._dial_backoff, self._probe_backoff = _Backoff(random), _Backoff(random)
        self._due = self._due_if_unanswered = now  # the next attempt
        self._session_start = math.inf
        self._own_daemon: str | None = None  # of the latest `opened`
        self._replaced = 0  # resumes, since then
        self._tried_legacy = False  # in this outage; if it has no store either, the session comes back and stays

    @property
    def attempts(self) -> list[Attempt]:
        return [self.current, *self.probes] if self.current else []

    def receive(self, attempt: Attempt, response: SessionResponse, now: float) -> None:
        for event in () if attempt.opened else response.events:
            if event.HasField("health"):
                attempt.status, attempt.daemon_id, attempt.heard = event.health.status, event.health.daemon_id, now
                attempt.responded = now if attempt.responded is None else attempt.responded
            elif event.HasField("opened") and attempt is self.current:
                attempt.opened, self._own_daemon, self._replaced = True, event.opened.daemon_id, 0
                self._session_start = min(self._session_start, now)
                self._continue_from(attempt)

    def probe_ended(self, probe: Attempt, *, legacy: bool) -> None:
        """`legacy` says that the daemon does not know probes. It is alive, but cannot say whether it has its store."""
        if legacy:
            probe.legacy = True
        else:
            self.probes.remove(probe)

    def stream_ended(self, situation: Situation, now: float, *, try_again: bool = False) -> None:
        """`try_again` makes the same candidate the first."""
        assert self.current
        ended, self.current, self._due = self.current, None, now
        self._continue_from(ended, repeat=try_again)  # not from the last probe, which could skip one in every round
        if ended.opened and now - ended.started >= _STABLE:
            self._dial_backoff.reset()
        elif self._own_daemon is not None:  # a new session tries each candidate only once
            self._due += self._dial_backoff.pause(min(situation.dial_timeout, _MAX_DIAL_PAUSE))

    def switch(self, now: float) -> None:
        """Makes the successor the current attempt. A daemon that refused the probe needs a new stream."""
        assert self.current and self.successor
        self._replaced += not self.current.opened
        if self.successor.legacy:
            self._tried_legacy = True
            self.current = Attempt(self.successor.candidate, now, legacy=True)
        else:
            self.current = self.successor
            self.current.started, self.current.status = now, HEALTH_STATUS_PENDING
        self._continue_from(self.current)

    def tick(self, situation: Situation, now: float) -> float:
        """Starts and drops attempts, and names a successor. Returns the time until the next tick."""
        if not self.current:
            if now < self._due:
                return self._due - now
            self.current = self._dial(now)
        problem, silent_at = self._diagnose(self.current, situation, now)
        if not problem and self.current.opened and now - self.current.started >= _STABLE:
            self._tried_legacy = False
        if problem is not self.problem:
            self.problem, self.successor = problem, None
            # An earlier response may have come from the very daemon that is now silent.
            self.probes = [probe for probe in self.probes if problem and probe.responded is None]
            self._probe_backoff.reset()
            self._due = self._due_if_unanswered = now
        due = self._search(self.current, situation, now) if problem else math.inf
        return min(due, silent_at if silent_at > now else math.inf) - now

    def _diagnose(self, current: Attempt, situation: Situation, now: float) -> tuple[Problem | None, float]:
        """Also returns when a resume counts as silent."""
        if current.opened or self._own_daemon is None:
            return situation.problem, math.inf
        if current.legacy:
            timeout = situation.legacy_timeout
        else:
            timeout = situation.dial_timeout if current.responded is None else _PROGRESS_TIMEOUT
        silent_at = max(current.started, current.heard) + timeout * 2 ** min(self._replaced, _MAX_DOUBLINGS)
        if now >= silent_at:
            return Problem.SILENT, silent_at
        return Problem.IMPAIRED if current.status == HEALTH_STATUS_IMPAIRED else None, silent_at

    def _search(self, current: Attempt, situation: Situation, now: float) -> float:
        """Returns when to look again."""
        # A resume takes two round trips to the store, so a slower daemon could not finish it.
        resume_age = math.inf if current.opened else now - current.started
        store_time = min(situation.time_left / 3, resume_age / 3, _MAX_STORE_TIME)
        ready = {probe: self._ready_at(probe, current, situation, store_time) for probe in self.probes}
        self.probes = [probe for probe in ready if ready[probe] < math.inf or _is_awaited(probe, now - store_time)]
        if (ready_at := min(ready.values(), default=math.inf)) <= now:
            self.successor = min(ready, key=ready.__getitem__)
            return now
        self.successor = None
        if ready_at < math.inf:
            return ready_at
        if now < (due := self._due_if_unanswered if self._last in self.probes else self._due):
            return due
        self.probes = [*self.probes, self._dial(now)][-_MAX_PROBES:]
        if self.problem is Problem.SILENT:
            longest = min(situation.dial_timeout, _MAX_DIAL_PAUSE)
        else:  # a stream that works is in no hurry, and all clients search at once when the store is down
            longest = min(max(situation.time_left / 2, 1), 5)
        self._due = now + self._probe_backoff.pause(longest)
        self._due_if_unanswered = max(self._due, now + situation.dial_timeout)
        return self._due_if_unanswered

    def _ready_at(self, probe: Attempt, current: Attempt, situation: Situation, store_time: float) -> float:
        """When the probe can replace the current stream, going by what it has been told so far."""
        if probe.responded is None:
            is_spent = self._tried_legacy and self.problem is Problem.IMPAIRED
            return -math.inf if probe.legacy and not is_spent else math.inf
        is_own = probe.daemon_id == self._own_daemon  # which resumes the session without the store
        in_time = probe.status == HEALTH_STATUS_SERVING and probe.heard - probe.responded <= store_time
        match self.problem:
            case Problem.SILENT if is_own or probe.status != HEALTH_STATUS_IMPAIRED:
                return probe.heard
            case Problem.GOING_AWAY if (is_own or in_time) and not probe.going_away:
                return probe.heard
            case Problem.IMPAIRED if in_time and not current.opened:
                return probe.heard
            case Problem.IMPAIRED if in_time and not is_own:
                # If the store has just come back for all daemons, the current one is about to say so.
                return probe.heard + min(situation.dial_timeout, probe.heard - self._session_start)
        return math.inf

    def _dial(self, now: float) -> Attempt:
        candidate = self._last.candidate if self._repeats else self._after(self._last.candidate)
        self._last, self._repeats = Attempt(candidate, now), False
        return self._last

    def _continue_from(self, attempt: Attempt, *, repeat: bool = False) -> None:
        """Ends the search."""
        self._last, self._repeats = attempt, repeat
        self.probes, self.problem, self.successor = [], None, None


def _is_awaited(probe: Attempt, responded_after: float) -> bool:
    """Whether a response that would count may still come."""
    if probe.responded is None:
        return not probe.legacy
    return probe.status == HEALTH_STATUS_PENDING and probe.responded >= responded_after
