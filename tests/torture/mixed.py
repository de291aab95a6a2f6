# SPDX-License-Identifier: Apache-2.0
"""Mixes store faults with daemon kills, drains and resumes, and checks the clients' history. See README.md."""
import argparse
import itertools
import pathlib
import random
import signal
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from framework.daemon import Daemon
from framework.process import LASTING_THREAD
from framework.waiting import boot_now, boot_to, until
from history import is_legal, lock_types
from movers import DefaultMover, Ledger, Mover
from topologies import KEYS, TOPOLOGIES

LEASE = 5
CLIENTS = 10
ROW = "{:<10} {:>12} {:>13} {:>13} {:>14} {:>7} {:>7} {:>12} {:>12}"


def restart_daemons(daemons, stop):
    """Kills or drains one daemon after another. Returns how many."""
    restarts = 0
    while not stop.wait(random.uniform(2, 8)):
        daemon = random.choice(daemons)
        daemon.program.signal(random.choice([signal.SIGKILL, signal.SIGTERM, signal.SIGTERM]))
        daemon.program.wait(30)
        daemon.restart(ready=False)
        restarts += 1
    return restarts


def wait_for_grants(ledger, workers):
    wanted = len(ledger.history) + 10
    until(lambda: len(ledger.history) >= wanted or any(worker.done() for worker in workers), 120, "locks are granted")
    for worker in workers:
        if worker.done():
            worker.result()  # raises what ended it
    boot_to(boot_now() + 1)


def run(topology, faults, histories):
    """Prints one row, and returns whether the locks were safe."""
    ledger, stop = Ledger(), threading.Event()
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-"))
        url, fault = stack.enter_context(TOPOLOGIES[topology](folder))
        daemons = [stack.enter_context(Daemon(url, f"--max-lease={LEASE}s", "--drain-limit=1s",
                                              listen=f"unix://{folder}/{n}.sock"))
                   for n in range(1 if topology == "embedded" else 3)]
        addresses = [daemon.address for daemon in daemons]
        keys = dict(zip(KEYS, itertools.cycle(lock_types(topology).values())))
        movers = [kind(addresses, keys, LEASE, ledger, stop) for kind in [Mover, DefaultMover] * (CLIENTS // 2)]
        pool = stack.enter_context(ThreadPoolExecutor(CLIENTS + 1, LASTING_THREAD))
        stack.callback(stop.set)
        running = [pool.submit(mover.run) for mover in movers]
        restarts = pool.submit(restart_daemons, daemons, stop)
        wait_for_grants(ledger, [*running, restarts])
        for number in range(faults):
            fault(number)
            wait_for_grants(ledger, [*running, restarts])
    for client in running:
        client.result()
    legal = is_legal(ledger.history, topology, histories / f"{topology}.json")
    kept = [sum(mover.kept for mover in movers if type(mover) is kind) for kind in (Mover, DefaultMover)]
    print(ROW.format(topology, faults, restarts.result(), *kept, len(ledger.history),
                     ledger.writes, ledger.lost_updates(), "yes" if legal else "NO"), flush=True)
    return legal and ledger.lost_updates() == 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=12, help="store faults on each topology")
    parser.add_argument("--topology", action="append", choices=TOPOLOGIES, help="repeatable; default: all")
    parser.add_argument("--histories", type=pathlib.Path, default="build/torture", help="where histories are written")
    options = parser.parse_args()
    print(ROW.format("", "store faults", "daemon faults", "resumed holds", "detached holds", "grants", "writes",
                     "lost updates", "linearizable"))
    unsafe = [name for name in options.topology or TOPOLOGIES if not run(name, options.faults, options.histories)]
    sys.exit(f"unsafe: {', '.join(unsafe)}" if unsafe else 0)


if __name__ == "__main__":
    main()
