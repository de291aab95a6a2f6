# SPDX-License-Identifier: Apache-2.0
"""Prints the README's table: the Python library on two daemons beside redis-py's lock, with Redis 1 ms away and default timers.
docs/performance.md has the method. Exit code 1: Holdfast had an overlap, or a measurement failed."""

import argparse
import itertools
import json
import multiprocessing
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing
from functools import partial

from clients import Library, RedisPy, alone, use
from libraries import start_servers
from production.orders import JOBS, SERVICE, Figures, Orders

from framework import ROOT
from framework.daemon import Daemon
from framework.process import Program
from framework.redis_server import evict_volatile_keys
from framework.sentinel_group import NAME
from framework.stores import Redis, Sentinel, Setup
from framework.waiting import TIMEOUT, boot_now, until
from framework.zones import Zones

# All times are in seconds.
DISTANCE = 0.001
RENEWAL = 10
MAX_LEASE = 60
RESTART = 2
SPLIT_BRAIN = MAX_LEASE + RENEWAL  # it outlasts the grace period, so Holdfast grants while there are two primaries
ELECTION_TIMEOUT = 360 + 2 * TIMEOUT  # Sentinel repeats a split vote after 6 minutes
SPEED_ROUNDS = 7

Instance = tuple[tuple[object, ...], dict[str, str]]  # the arguments and the environment of an order service


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def medians(load: Callable[..., tuple[float, int]], seconds: float, *locks: Callable[[], object]) -> list[float]:
    """The locks take turns, after one round to warm up."""
    rounds = [[load(lock, seconds)[0] for lock in locks] for _ in range(SPEED_ROUNDS + 1)]
    return [statistics.median(figures) for figures in zip(*rounds[1:], strict=True)]


def print_speed(stack: ExitStack, addresses: dict[str, str]) -> None:
    second = stack.enter_context(Daemon(f"redis://{addresses['redis']}/0", "--no-grace"))
    daemons = itertools.cycle([addresses["holdfast"], second.address])
    locks = (lambda: Library(next(daemons)), partial(RedisPy, addresses["redis"]))
    print_row("One acquire and release", *(f"{micros / 1000:.1f} ms" for micros in medians(alone, 1, *locks)))
    ours, plain, eager = medians(use, 3, *locks, partial(RedisPy, addresses["redis"], 0.001))
    print_row("Eight callers on one key: time that it is in use", f"{ours:.0f}%", f"{plain:.0f}%, or {eager:.0f}% if it polls every 1 ms")


class Site:
    """A store, and for each lock the instances to start in zones 0 and 1. The primary is in zone 0."""

    def __init__(self, stack: ExitStack, kind: type[Redis | Sentinel]) -> None:
        self.zones = stack.enter_context(closing(Zones()))
        self.store = kind(stack, stack.enter_context(tempfile.TemporaryDirectory()), Setup(production=True, zones=self.zones))
        self.store.settle()
        links = [self.zones.link(zone, DISTANCE).env for zone in (0, 1)]
        # --no-grace skips only the grace period of a new store.
        daemons = [stack.enter_context(Daemon(self.store.url, "--no-grace", env=link)) for link in links]
        plain = ("redis-py", NAME, *self.store.sentinels) if kind is Sentinel else ("redis-py-direct", self.store.leader())
        self.locks: list[list[Instance]] = [[(("holdfast", daemon.address), {}) for daemon in daemons], [(plain, link) for link in links]]

    def restart(self) -> None:
        (node,) = self.store.primaries()
        node.client.config_set("save", "3600 1")  # as by default, Redis then saves when it stops
        node.program.signal(signal.SIGTERM)
        node.program.wait()
        time.sleep(RESTART)
        node.start()

    def crash(self) -> None:
        self.store.fail_over()

    def partition(self) -> None:
        former = self.store.leader()
        self.zones.cut_off(0)
        deadline = boot_now() + ELECTION_TIMEOUT
        while self.store.leader() == former:
            assert boot_now() < deadline, "the other sentinels promote a replica"
            time.sleep(1)
        time.sleep(SPLIT_BRAIN)
        self.zones.heal()

    def evict(self) -> None:
        evict_volatile_keys(self.store.primaries()[0].client)


FAULTS = {
    f"Redis restarts, and is down for {RESTART} s": (Redis, Site.restart),
    "Failover: Sentinel's primary crashes": (Sentinel, Site.crash),
    "Partition: the primary and one client are cut off": (Sentinel, Site.partition),
    "Eviction: Redis runs out of memory": (Redis, Site.evict),
}


def run_fault(title: str) -> list[Figures]:
    """Both locks go through one fault together, on the same servers."""
    kind, fault = FAULTS[title]
    with ExitStack() as stack:
        site = Site(stack, kind)
        services = [Orders(stack, instances) for instances in site.locks]

        def await_work() -> None:
            since = boot_now()
            until(lambda: all(one.has_order_since(since) and one.runs_every_job() for one in services), MAX_LEASE + TIMEOUT,
                  f"both services work ({title})")

        await_work()
        fault(site)
        time.sleep(RENEWAL + 5)  # by then, each holder knows whether it still holds
        await_work()
        for service in services:
            service.stop()
        return [service.figures() for service in services]


def takeover_seconds(stack: ExitStack, instances: list[Instance]) -> float:
    """From the kill of the instance that runs every job until the other one runs them all."""
    def start(words: tuple[object, ...], env: dict[str, str]) -> Program:
        library = {"PYTHONPATH": str(ROOT / "client/python/src")}
        return stack.enter_context(Program([sys.executable, "-B", SERVICE, *words], env=env | library, stdin=subprocess.PIPE))

    def job_starts(program: Program) -> list[float]:
        return [json.loads(program.out.wait_for(f"job:{number}"))["start"] for number in range(JOBS)]

    holder = start(*instances[0])
    job_starts(holder)
    waiter = start(*instances[1])
    waiter.out.wait_for("order:")
    time.sleep(RENEWAL)  # by then, it waits for every job
    killed_at = boot_now()
    holder.kill()
    starts = job_starts(waiter)
    assert min(starts) > killed_at, "the holder kept its jobs until it was killed"
    return max(starts) - killed_at


def run_kill() -> list[float]:
    with ExitStack() as stack:
        return [takeover_seconds(stack, instances) for instances in Site(stack, Redis).locks]


def span(figures: Iterable[float], style: str = ".0f") -> str:
    ordered = sorted(figures)
    least, most = format(ordered[0], style), format(ordered[-1], style)
    return least if least == most else f"{least}–{most}"


def fault_cell(runs: Iterable[Figures]) -> str:
    pauses, lost, overlaps = zip(*runs, strict=True)
    return f"{span(overlaps)} overlaps, {span(pauses)} s pause, {span(lost)} locks lost"


def print_faults(runs: int, jobs: int) -> int:
    """Returns the number of Holdfast's overlaps."""
    overlaps = 0
    with ProcessPoolExecutor(jobs, multiprocessing.get_context("spawn")) as pool:  # gRPC does not survive a fork
        faults = {title: [pool.submit(run_fault, title) for _ in range(runs)] for title in FAULTS}
        kills = [pool.submit(run_kill) for _ in range(runs)]
        sides = zip(*(kill.result() for kill in kills), strict=True)
        print_row("A holder is killed: time until its keys are free", *(f"{span(side, '.2f' if max(side) < 1 else '.0f')} s" for side in sides))
        for title, results in faults.items():
            ours, plain = zip(*(result.result() for result in results), strict=True)
            print_row(title, fault_cell(ours), fault_cell(plain))
            overlaps += sum(figures.overlaps for figures in ours)
    return overlaps


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=("speed", "faults"))
    parser.add_argument("--runs", type=int, default=3, help="of each fault")
    parser.add_argument("--jobs", type=int, default=6, help="runs at the same time")
    options = parser.parse_args()
    if min(options.runs, options.jobs) < 1:
        parser.error("--runs and --jobs must be at least 1")
    with ExitStack() as stack:
        addresses = None if options.only == "faults" else start_servers(stack, DISTANCE)[0]  # it prints the measured distance
        print("| | Holdfast | redis-py |\n| --- | --- | --- |")
        if addresses:
            print_speed(stack, addresses)
    if options.only != "speed" and print_faults(options.runs, options.jobs):
        sys.exit("Holdfast had an overlap")


if __name__ == "__main__":
    main()
