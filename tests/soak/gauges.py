# SPDX-License-Identifier: Apache-2.0
"""The daemon's gauges, and how much any gauge may grow."""

import os
import pathlib
import re
import statistics

# By unit: noise, and growth for each key used. The rarest kind of key in the workload is one in ten, so a leak of one
# object for each such key exceeds the allowance for counts. Allocators and databases grow in steps, hence that for bytes.
ALLOWANCES = {"connections": (2, 0), "threads": (2, 0), "bytes": (512 << 10, 16)}
COUNT_ALLOWANCE = (20, 0.02)
# A daemon with a watcher remembers the last 100,000 holds to drop duplicate events (kRememberedEnds). Until that cache
# is full it grows by so much a key, and once by a doubling of its table.
WATCH_CACHE_KEYS, WATCH_CACHE_BYTES_PER_KEY, WATCH_CACHE_TABLE_BYTES = 100_000, 128, 1 << 20


def of_daemons(daemons):
    """The last daemon has the watcher. The embedded store has no other."""
    gauges = {}
    for role, daemon in zip(("watching daemon", "locking daemon"), reversed(daemons), strict=False):
        status = pathlib.Path(f"/proc/{daemon.program.pid}/status").read_text()
        numbers = {name: int(number) for name, number in re.findall(r"^(\w+):\s+(\d+)", status, re.MULTILINE)}
        gauges[f"{role} heap bytes"] = numbers["RssAnon"] << 10
        gauges[f"{role} threads"] = numbers["Threads"]
        gauges[f"{role} files and connections"] = len(os.listdir(f"/proc/{daemon.program.pid}/fd"))
    return gauges


def trend(name, values, keys):
    """The medians of the last two quarters of `values`, and whether the gauge is flat over `keys` keys in all."""
    quarter = len(values) // 4
    before, after = statistics.median(values[-2 * quarter:-quarter]), statistics.median(values[-quarter:])
    noise, per_key = ALLOWANCES.get(name.split()[-1], COUNT_ALLOWANCE)
    if name == "watching daemon heap bytes" and keys / 2 < WATCH_CACHE_KEYS:
        noise, per_key = noise + WATCH_CACHE_TABLE_BYTES, per_key + WATCH_CACHE_BYTES_PER_KEY
    return before, after, after - before <= noise + per_key * keys / 4
