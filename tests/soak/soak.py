# SPDX-License-Identifier: Apache-2.0
"""Locks ever-new keys on each store, and fails if a resource grows with their number."""

import argparse
import multiprocessing
import sys
import tempfile

from holdfast.v1 import lock_pb2

import gauges
from framework.daemon import Daemon
from framework.measured_daemon import ALLOCATOR
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, boot_to
from stores import STORES
from workload import Workload, warm_up

ROUND_SECONDS = 0.5
SAMPLES = 60


def report(name, workload, samples, daemons):
    """Prints the results of one store, and returns whether it passed."""
    watched = workload.events[lock_pb2.WATCH_EVENT_KIND_GRANTED]
    lines = [f"{name}: {workload.keys} keys, {watched} grants watched, {workload.events[lock_pb2.WATCH_EVENT_KIND_GAP]} gaps"]
    passed = watched >= workload.keys and not workload.watch_error
    if not passed:
        lines.append(f"  THE WATCHER MISSED EVENTS: {workload.watch_error}")
    for gauge in samples[0]:
        values = [sample[gauge] for sample in samples]
        before, after, flat = gauges.trend(gauge, values, workload.keys)
        lines.append(f"  {gauge:38} {before:12,.0f} {after:12,.0f}  {'flat' if flat else f'GROWS: {values[::3]}'}")
        passed = passed and flat
    if not passed:
        lines += [f"  log: {line}" for daemon in daemons for line in daemon.log.all()[-10:]]
    print("\n".join(lines), flush=True)
    return passed


def soak(name, folder, minutes, rate, abandoned):
    """Runs in its own process, whose end also ends the servers."""
    store = STORES[name](folder)
    daemons = [Daemon(store.url, "--no-grace", env=ALLOCATOR, ready=False) for _ in range(1 if name == "embedded" else 2)]
    for daemon in daemons:
        daemon.wait_serving(60)
    warm_up(daemons[0].address, store.redis_primaries)
    workload = Workload(daemons[0].address, daemons[-1].address, abandoned)
    samples = []
    start = boot_now()
    while len(samples) < SAMPLES:
        next_round = boot_now() + ROUND_SECONDS
        workload.round(max(1, round(rate * ROUND_SECONDS)))
        if boot_now() - start >= (len(samples) + 1) * minutes * 60 / SAMPLES:
            samples.append({**gauges.of_daemons(daemons), **store.gauges()})
        boot_to(next_round)

    passed = report(name, workload, samples, daemons)
    for daemon in daemons:
        daemon.kill()
    store.restart()
    with Daemon(store.url, "--no-grace", ready=False) as daemon, UnaryClient(daemon.address) as client:
        daemon.wait_serving(90)
        client.acquire("after-restart", wait=90, timeout=100)
    print(f"{name}: restarted, and grants locks", flush=True)
    sys.exit(not passed)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--rate", type=float, default=40, help="new keys a second on each store")
    parser.add_argument("--abandoned", type=int, choices=range(1, 8), default=1, help="of ten locks, how many are left to expire")
    parser.add_argument("--store", action="append", choices=STORES, help="repeatable (default: all)")
    options = parser.parse_args()
    if options.minutes < 2:
        parser.error("--minutes must be at least 2: caches and event logs need a minute to fill")
    print(f"soaking for {options.minutes:g} minutes; columns are the medians of the third and the last quarter", flush=True)
    spawn = multiprocessing.get_context("spawn")
    with tempfile.TemporaryDirectory(prefix="holdfast-") as root:
        runs = {name: spawn.Process(target=soak, args=(name, tempfile.mkdtemp(dir=root), options.minutes, options.rate, options.abandoned))
                for name in options.store or STORES}
        for run in runs.values():
            run.start()
        for run in runs.values():
            run.join()
    failed = [name for name, run in runs.items() if run.exitcode != 0]
    sys.exit(f"soak: failed on {', '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
