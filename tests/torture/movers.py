# SPDX-License-Identifier: Apache-2.0
"""Clients that resume their sessions at any daemon while they increment counters under locks."""
import random
import threading
from collections import Counter
from contextlib import suppress

from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.waiting import boot_now
from history import Acquire


class Ledger:
    """Counters that only the locks protect, and the history for checker/."""

    def __init__(self):
        self.mutex = threading.Lock()
        self.counters = Counter()
        self.history = []
        self.writes = 0

    def lost_updates(self):
        return self.writes - self.counters.total()


class Mover:
    """Has a reconnect grace, and moves on drain and at random."""

    WRITES = (1, 1, 5, 5, 60)  # under one lock

    def __init__(self, addresses, keys, lease, ledger, stop):
        """`keys` has the modes to choose from for each key."""
        self._addresses, self._keys, self._lease, self._ledger, self._stop = addresses, keys, lease, ledger, stop
        self._session = None
        self._away_until = 0
        self.kept = 0  # holds that a resume kept

    def run(self):
        while not self._stop.wait(0.02):
            with suppress(Refused, TimeoutError):
                self._stay_connected()
                if not self._session.ended.done():
                    self._lock_once()
        self._session.close()

    def _stay_connected(self):
        session = self._session
        if session and not session.ended.done() and self._leave(session):
            session.ended.result(10)
            self._away_until = boot_now() + random.choice([0, 0, self._lease / 2])
        if session and (not session.ended.done() or boot_now() < self._away_until):
            return
        resumes = session if session and boot_now() < session.clock.until else None
        if resumes:
            resumes.unanswered().clear()  # this client has given those commands up
        self._session = self._open(resumes)
        self.kept += len(self._session.opened.kept)
        if session:
            session.close()
        if random.random() < 0.7:
            self._session.ping()
        if resumes and random.random() < 0.3:
            self._open(resumes, pings=False).close()  # an abandoned attempt, arriving late

    def _leave(self, session):
        """Returns whether it has begun to leave its stream."""
        leaves = session.draining.done() or random.random() < 0.02
        if leaves:
            session.break_off()
        return leaves

    def _open(self, resumes, **options):
        return RawSession(random.choice(self._addresses), resumes=resumes, within=10, acks=False, ttl=3, lease=self._lease,
                          **self._survival(), **options)

    def _survival(self):
        return {"reconnect_grace": self._lease}

    def _lock_once(self):
        key, modes = random.choice(list(self._keys.items()))
        mode = random.choice(modes)
        limit = 2 if mode == "MODE_PERMIT" else 0
        called = boot_now()
        response = self._session.try_acquire(key, within=30, wait=1, mode=mode, limit=limit)
        if outcome(response) != "ACQUIRED":
            return
        hold = self._session.holds[response.grant.hold_id]
        if hold.is_valid(granted := boot_now()):
            record = Acquire(key, mode, limit, "ACQUIRED", hold.token, called, granted, used=granted)
            self._ledger.history.append(record)
            self._work(hold, record)
        hold = self._session.holds.get(hold.hold_id, hold)
        self._session.release(hold, within=30)

    def _work(self, hold, record):
        """Relies on the lock for a while. An exclusive holder reads, waits and writes."""
        for _ in range(random.choice(self.WRITES)):
            value = self._ledger.counters[hold.key]
            self._stop.wait(0.03)
            with suppress(Refused, TimeoutError):
                self._stay_connected()
            with self._ledger.mutex:
                if not hold.is_valid(now := boot_now()) or hold.hold_id not in self._session.holds:
                    break
                if record.mode == "MODE_EXCLUSIVE":
                    self._ledger.counters[hold.key] = value + 1
                    self._ledger.writes += 1
            hold, record.used = self._session.holds[hold.hold_id], now


class DefaultMover(Mover):
    """Has the libraries' defaults: it moves only on drain, and any other end of its stream loses its locks."""

    WRITES = (1, 60, 100)  # long enough to meet a drain

    def _leave(self, session):
        if session.draining.done():
            session.detach()
        return session.draining.done()

    def _survival(self):
        return {"features": ["detach"]}
