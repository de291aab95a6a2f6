# SPDX-License-Identifier: Apache-2.0
"""The instances of order_service.py that use one kind of lock, and what they have done."""

import itertools
import json
import pathlib
import subprocess
import sys
from contextlib import ExitStack
from typing import NamedTuple

from framework import ROOT
from framework.daemon import Daemon
from framework.process import Program
from framework.sentinel_group import NAME
from framework.waiting import FIRST_START_TIMEOUT, boot_now
from framework.zones import Zones

SERVICE = pathlib.Path(__file__).with_name("order_service.py")
JOBS = 5
# Of the store from each zone, in seconds for a round trip.
DISTANCES = (0.001, 0.0015, 0.002)


class Figures(NamedTuple):
    seconds_without_grants: float  # the longest time in which no instance could begin an order
    lost_locks: int
    overlaps: int  # pairs of holders that worked on one key at the same time


class Orders:
    @classmethod
    def on_holdfast(cls, stack, zones, url, *flags):
        """An instance and its daemon in each zone, with default settings apart from `flags`."""
        daemons = [stack.enter_context(Daemon(url, *flags, env=zones.link(zone, distance).env, within=FIRST_START_TIMEOUT))
                   for zone, distance in enumerate(DISTANCES)]
        return cls(stack, [(("holdfast", daemon.address), {}) for daemon in daemons])

    @classmethod
    def on_redis_py(cls, stack, zones, sentinels=(), servers=()):
        """Takes the ports of the sentinels, or of the servers that can be the primary."""
        words = ("redis-py", NAME, *sentinels) if sentinels else ("redis-py-direct", *servers)
        return cls.in_each_zone(stack, zones, *words)

    @classmethod
    def in_each_zone(cls, stack: ExitStack, zones: Zones, *words: object) -> Orders:
        """`words` are the service's arguments."""
        return cls(stack, [(words, zones.link(zone, distance).env) for zone, distance in enumerate(DISTANCES)])

    def __init__(self, stack, instances):
        library = {"PYTHONPATH": str(ROOT / "client/python/src")}
        self._programs = [stack.enter_context(Program([sys.executable, "-B", SERVICE, *words], env=env | library, stdin=subprocess.PIPE))
                          for words, env in instances]
        self._read = [0] * len(instances)
        self._work = {}  # by key and start: the latest event
        self._stopped_at = None

    def has_order_since(self, moment):
        return any(start > moment for start in self._order_starts())

    def runs_every_job(self):
        return len({work["key"] for work in self._all_work() if work["key"].startswith("job:") and "end" not in work}) == JOBS

    def stop(self):
        self._stopped_at = boot_now()
        for program in self._programs:
            program.process.stdin.close()
        for program in self._programs:
            assert program.wait() == 0 and "Traceback" not in program.err.wait_end(), program.err.text()
            program.out.wait_end()

    def figures(self):
        """After stop()."""
        gaps = [later - earlier for earlier, later in itertools.pairwise(sorted([*self._order_starts(), self._stopped_at]))]
        overlaps = sum(later["start"] < earlier["end"] for work in self._work_by_key() for earlier, later in itertools.combinations(work, 2))
        return Figures(round(max(gaps), 1), sum(work["lost"] for work in self._all_work()), overlaps)

    def tokens_increase(self):
        return all(earlier["token"] < later["token"] for work in self._work_by_key() for earlier, later in itertools.pairwise(work))

    def _order_starts(self):
        return (work["start"] for work in self._all_work() if work["key"].startswith("order:"))

    def _work_by_key(self):
        ordered = sorted(self._all_work(), key=lambda work: (work["key"], work["start"]))
        return [list(work) for _, work in itertools.groupby(ordered, key=lambda work: work["key"])]

    def _all_work(self):
        for number, program in enumerate(self._programs):
            lines = program.out.all()[self._read[number]:]
            self._read[number] += len(lines)
            self._work |= {(work["key"], work["start"]): work for work in map(json.loads, lines)}
        return self._work.values()
