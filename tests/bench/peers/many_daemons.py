# SPDX-License-Identifier: Apache-2.0
"""Starts 1,000 idle daemons on one store. Prints how long it takes to list them, and what their heartbeats cost the store.
With --sidecars, they run on Sentinel and also hold locks, campaign and observe."""

import argparse
import asyncio
import json
import pathlib
import resource
import statistics
import subprocess
import sys
import tempfile
from contextlib import ExitStack, closing

import fleet_cost

from framework.cli import holdfast
from framework.daemon import BIN, Daemon
from framework.etcd_group import EtcdGroup
from framework.redis_server import RedisServer
from framework.waiting import boot_now, boot_to, until
from framework.zookeeper_group import ZooKeeperGroup

STORES = {"redis": RedisServer, "etcd": EtcdGroup, "zookeeper": ZooKeeperGroup}
LISTING_LIMIT = 1.0
SAMPLE_SECONDS = 10
STARTED_AT_ONCE = 20


def count_running(daemon: Daemon) -> int:
    return sum(json.loads(line)["state"] == "running" for line in holdfast(daemon.address, "--json", "daemons").stdout.splitlines())


def listing_seconds(daemon: Daemon) -> float:
    """The median time of the whole command."""
    times = []
    for _ in range(5):
        began = boot_now()
        holdfast(daemon.address, "daemons").check_returncode()
        times.append(boot_now() - began)
    return statistics.median(times)


def redis_commands_per_second(server: RedisServer) -> float:
    """Includes those that scripts run."""
    before = server.client.info("stats")["total_commands_processed"]
    boot_to(boot_now() + SAMPLE_SECONDS)
    return (server.client.info("stats")["total_commands_processed"] - before) / SAMPLE_SECONDS


def measure(name: str, sizes: list[int]) -> bool:
    with ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-")))
        store = stack.enter_context(closing(STORES[name](folder)))
        asked = stack.enter_context(Daemon(store.url, "--no-grace"))
        started = 1
        for size in sizes:
            while started < size:
                command = [f"{BIN}/holdfastd", f"--store={store.url}", f"--listen=unix://{folder}/{started}", "--exit-on-stdin-close"]
                stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
                started += 1
                if started % STARTED_AT_ONCE == 0 or started == size:
                    until(lambda wanted=started: count_running(asked) == wanted, 60, f"{started} daemons are listed")
            seconds = listing_seconds(asked)
            cost = f", {redis_commands_per_second(store) / size:.2f} commands a second for each" if name == "redis" else ""
            print(f"{name}: {size} daemons are listed in {seconds:.2f} s{cost}", flush=True)
    return seconds < LISTING_LIMIT


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--store", action="append", choices=STORES, help="repeatable (default: redis)")
    parser.add_argument("--daemons", type=int, default=1000)
    parser.add_argument("--sidecars", action="store_true", help="measure what working sidecars cost Redis")
    parser.add_argument("--baseline", metavar="DIR", help="with --sidecars: also measure the holdfastd in this directory")
    parser.add_argument("--seconds", type=float, default=30, help="with --sidecars: the length of a sample; use a multiple of 10")
    options = parser.parse_args()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    if options.sidecars:
        asyncio.run(fleet_cost.compare(BIN, options.baseline, options.daemons, options.seconds))
        return
    results = [measure(name, [options.daemons // 10, options.daemons]) for name in options.store or ["redis"]]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
