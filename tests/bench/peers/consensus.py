# SPDX-License-Identifier: Apache-2.0
"""Holdfast on ZooKeeper and on etcd beside the locks of kazoo and of etcd itself: how long a key is nobody's between two clients, and
how many locks are taken and given back in a second. Medians of rounds that take turns. Exit code 0 whatever the figures are."""

import argparse
import pathlib
import statistics
import sys
import tempfile

_ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(_ROOT / "tests"), str(_ROOT / "build/python")]

from locks import EtcdLock, Holdfast, HoldfastCalls, Kazoo, all_at_once, etcd_messages
from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.waiting import boot_now
from framework.zookeeper_group import ZooKeeperGroup

CONTENDERS = 16
AT_ONCE = 64
_ROW = "{:<58} {:>12} {:>12} {:>6}  {:<10} {}"


def handoff(make, seconds, _shared):
    """The median time from the beginning of a release to the next client's having the key, in milliseconds."""
    clients = [make() for _ in range(CONTENDERS)]
    gaps, given, end = [], [None], boot_now() + seconds

    def work(client, _):
        while boot_now() < end:
            grant = client.acquire("one")
            if given[0] is not None:
                gaps.append(1000 * (boot_now() - given[0]))
            given[0] = boot_now()
            client.release("one", grant)
    all_at_once(clients, CONTENDERS, work)
    return statistics.median(gaps)


def pairs(make, seconds, shared):
    """Keys that nobody else wants, taken and given back in a second by one program. A session is made for that; the others are faster
    with a connection for each thread."""
    clients = [make() for _ in range(1 if shared else AT_ONCE)]
    done, end = [0] * AT_ONCE, boot_now() + seconds

    def work(client, number):
        while boot_now() < end:
            client.release(f"own-{number}", client.acquire(f"own-{number}"))
            done[number] += 1
    all_at_once(clients, AT_ONCE, work)
    return sum(done) / seconds


def compare(name, ours, theirs, options):
    """`ours`: sessions, which the verdicts are about, and a call for each request, for who has no session. One client for both rows: the
    better one for each would say what nobody gets."""
    for client, make in zip(("sessions", "calls"), ours):
        judged = client == "sessions"
        for what, measure, unit, wanted, passes in (
                (f"handoff among {CONTENDERS} clients, p50", handoff, "ms", "<= 1.3", lambda ratio: ratio <= 1.3),
                (f"pairs/s, {AT_ONCE} keys at once", pairs, "/s", ">= 1", lambda ratio: ratio >= 1)):
            rounds = [(measure(make, options.seconds, judged), measure(theirs, options.seconds, False)) for _ in range(options.rounds)]
            one, other = (statistics.median(side) for side in zip(*rounds))
            ratio = statistics.median(left / right for left, right in rounds)
            verdict = (wanted, "pass" if passes(ratio) else "short") if judged else ("", "")
            print(_ROW.format(f"{name}, {client}: {what}", f"{one:.1f} {unit}", f"{other:.1f} {unit}", f"{ratio:.2f}", *verdict).rstrip(),
                  flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3, help="that each figure is measured for in a round")
    options = parser.parse_args()
    print(_ROW.format("figure", "Holdfast", "their own", "ratio", "wanted", "verdict"))
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as folder:
        with ZooKeeperGroup(folder) as group, Daemon(group.url) as daemon:
            server = f"127.0.0.1:{group.members[0]}"
            compare("ZooKeeper", (lambda: Holdfast(daemon.address), lambda: HoldfastCalls(daemon.address)),
                    lambda: Kazoo(server), options)
        messages = etcd_messages(folder)
        with EtcdGroup(folder) as group, Daemon(group.url) as daemon:
            server = f"127.0.0.1:{group.members[0]}"
            compare("etcd", (lambda: Holdfast(daemon.address), lambda: HoldfastCalls(daemon.address)),
                    lambda: EtcdLock(server, messages), options)


if __name__ == "__main__":
    main()
