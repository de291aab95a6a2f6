# SPDX-License-Identifier: Apache-2.0
"""Who wants keys under those faults: clients of Holdfast, and those of the lock that most programs have."""

from plain_workers import PlainWorkers
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.unary_client import UnaryClient
from framework.wall_clock import WallClock
from framework.witness import Witness
from framework.workers import Workers

KEYS = [f"job-{n}" for n in range(20)]  # for each one client of each daemon
STEADY = 25  # sessions on each daemon that hold one key for good
REST = 2  # so that keys are free when the writes begin to be lost


class HoldfastSide:
    """Clients of two daemons, which know the store by one URL each, and those who hold all the time, with a lease of at least
    `steady_lease`. A full grace period lasts as long as their lease."""

    has_tokens = True

    def __init__(self, urls, folder, lease, *options, steady_lease=0):
        self._lease = lease
        longest = max(lease, steady_lease)
        self._clock = WallClock(folder)
        self._daemons = [Daemon(url, "--no-grace", f"--max-lease={longest}s", *options, env=self._clock.env) for url in urls]
        self.witness = Witness()
        self._workers = [Workers(daemon.address, [key], 1, lease, 0.8 * lease, REST, self.witness)
                         for daemon in self._daemons for key in KEYS]
        self._steady = [RawSession(daemon.address, lease=longest) for daemon in self._daemons for _ in range(STEADY)]
        self._held = [session.acquire(f"steady-{n}", max_hold=0) for n, session in enumerate(self._steady)]

    def jump_clock(self, by):
        self._clock.jump(by)

    def granted_at(self):
        return [at for workers in self._workers for at in workers.granted_at]

    def kept(self):
        """The share of those who held all the time and still do."""
        return sum(hold.is_valid() for hold in self._held) / len(self._held)

    def stuck(self):
        """Keys that nobody holds any more, and nobody gets."""
        for workers in self._workers:
            workers.stop()
        with UnaryClient(self._daemons[1].address) as client:
            waiting = [client.begin_acquire(key, wait=3 * self._lease, timeout=4 * self._lease) for key in KEYS]
            return sum(not call.result().HasField("grant") for call in waiting)

    def stop(self):
        for workers in self._workers:
            workers.stop()
        for session in self._steady:
            session.close()
        for daemon in self._daemons:
            daemon.close()


class PlainSide:
    has_tokens = False

    def __init__(self, group, lease):
        self.witness = Witness()
        self._workers = PlainWorkers(group.sentinels, KEYS, lease, 0.8 * lease, REST, self.witness)
        self.granted_at = lambda: list(self._workers.granted_at)
        self.stop = self._workers.stop

    def jump_clock(self, by):
        """Its clients are this program."""

    def kept(self):
        return None

    def stuck(self):
        return 0
