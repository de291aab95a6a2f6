# SPDX-License-Identifier: Apache-2.0
"""Prints how long a scrape takes while a daemon holds 100,000 locks in 64 namespaces."""

import statistics
import tempfile

from framework.admin_http import ADMIN, Metrics, fetch
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.waiting import boot_now

HOLDS = 100_000
BATCH = 1000
NAMESPACES = 64
SCRAPES = 100


def main():
    with tempfile.TemporaryDirectory() as folder, Daemon(f"memory:{folder}/state", ADMIN, "--max-lease=10m") as daemon, \
            RawSession(daemon.address, pings=False, ttl=0, lease=600) as session:
        for first in range(0, HOLDS, BATCH):
            with session.batched():
                pending = [session.begin_acquire(f"k{n}", namespace=f"n{n % NAMESPACES}", max_hold=0)
                           for n in range(first, first + BATCH)]
            for future in pending:
                future.result(60)
        times = []
        for _ in range(SCRAPES):
            began = boot_now()
            fetch(f"{daemon.admin}/metrics")
            times.append(1000 * (boot_now() - began))
        metrics = Metrics(daemon)
        print(f"{metrics('holdfast_holds'):.0f} holds, {len(metrics.series)} series: a scrape takes "
              f"{statistics.median(times):.1f} ms (median of {SCRAPES}), at most {max(times):.1f} ms")


if __name__ == "__main__":
    main()
