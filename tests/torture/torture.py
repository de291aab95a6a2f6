# SPDX-License-Identifier: Apache-2.0
"""Breaks a Redis behind Sentinel, a ZooKeeper or an etcd again and again, and counts keys that two hold at once: with Holdfast, and
on Redis with the plain lock that most programs have, under the same faults.

See README.md. Exit code 1: a line of the table is not what docs/guarantees.md promises of it, or in many failovers the plain lock gave
no key to two, so that nothing was provoked.
"""

import argparse
import pathlib
import statistics
import sys
import tempfile

_ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path += [str(_ROOT / "tests"), str(_ROOT / "build/python")]

from faults import Failovers, LeaderDeaths, Partitions
from sides import HoldfastSide, PlainSide
from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.sentinel_group import SentinelGroup
from framework.zookeeper_group import ZooKeeperGroup
from framework.waiting import boot_now, boot_to, until

LEASE = 5
# A lock survives an outage of a little over half its lease. The sentinels need 2.5 to 3.5 s for a failover, and 2 to 3 s
# more after each split vote.
LEASE_STEADY = 15
LEASE_ACKED = 30  # a dead server must also become a replica again: the sentinels wait 10 s
LEASE_CONSENSUS = 15  # the other members must notice a stopped leader
CONSENSUS = {"zookeeper": ZooKeeperGroup, "etcd": EtcdGroup}
ENOUGH = 20  # faults under which what is bound to fail surely does

_ROW = "{:<32} {:>6} {:>7} {:>13} {:>9} {:>12} {:>6} {:>8} {:>8} {:>5}"


class Line:
    """What came of it."""

    def __init__(self, name, side, resumed, kept, stuck):
        faults = side.witness.faults
        self.name, self.kept, self.stuck = name, kept, stuck
        self.double = sum(fault.startswith("two hold") for fault in faults)
        self.tokens = len(faults) - self.double if side.has_tokens else None
        print(_ROW.format(name, len(resumed), side.witness.grants, self.double, f"{1000 * self.double / len(resumed):.0f}",
                          "-" if self.tokens is None else self.tokens, stuck, f"{statistics.median(resumed):.1f} s",
                          f"{max(resumed):.1f} s", "-" if kept is None else f"{kept:.0%}"), flush=True)

    def wrong(self, kept):
        said = [(self.double, "gave a key to two"), (self.tokens, "gave an older token"), (self.stuck, "left a key to nobody"),
                (self.kept < kept, "took keys from their holders")]
        return [f"{self.name}: {what}" for is_so, what in said if is_so]


def sentinels(folder):
    return SentinelGroup(folder, replicas=2, down_after_ms=1000, failover_timeout_ms=1000)


def suffer(name, side_of, fault, times, make_group=sentinels):
    resumed = []
    with tempfile.TemporaryDirectory(prefix="holdfast-torture-") as folder:
        group = make_group(folder)
        side = side_of(group, folder)
        try:
            until(lambda: len(side.granted_at()) > 20, 20, "the clients work")
            for number in range(times):
                since = fault(group, side, number)
                first = until(lambda then=since: min((at for at in side.granted_at() if at > then), default=None), 90,
                              "grants go on")
                resumed.append(first - since)
                boot_to(boot_now() + 1)
            kept = side.kept()
            return Line(name, side, resumed, kept, side.stuck())
        finally:
            side.stop()
            group.close()


def kill_primaries(times, replications, unreplicated):
    fault = Failovers(unreplicated)
    plain = suffer("plain lock", lambda group, _: PlainSide(group, LEASE), fault, times)
    if plain.double == 0 and times >= ENOUGH:
        yield "the plain lock gave no key to two: nothing was provoked"
    for how in replications:
        lease = LEASE if how == "async" else LEASE_ACKED
        yield from suffer(f"Holdfast, {how}", lambda group, folder, r=how, l=lease: HoldfastSide(
            [group.url] * 2, folder, l, f"--replication={r}", steady_lease=LEASE_STEADY), fault, times).wrong(kept=0.99)


def kill_leaders(times, store):
    """Nothing may be left in the store either."""
    left = []

    def make(folder):
        group = CONSENSUS[store](folder, members=3)
        close = group.close

        def look_and_close():
            """What daemons leave behind when they die vanishes by itself in one store, and by others' upkeep in the other."""
            with Daemon(group.url):
                left.extend(group.left_over(within=180))
            close()
        group.close = look_and_close
        return group

    yield from suffer(f"Holdfast, {store}", lambda group, folder: HoldfastSide([group.url] * 2, folder, LEASE_CONSENSUS),
                      LeaderDeaths(), times, make).wrong(kept=0.99)
    if left:
        yield f"{store}: {len(left)} records are left, such as {left[0]}"


def cut_off_primaries(times):
    """Who is on the wrong side loses his keys, as he has to."""
    def side(replication, query="?confirm_primary=false"):
        """The first daemon knows the first sentinel only, the second the others."""
        return lambda group, folder: HoldfastSide([group.url_by(group.sentinels[:1]) + query, group.url_by(group.sentinels[1:]) + query],
                                                  folder, LEASE, f"--replication={replication}")
    yield from suffer("Holdfast, acked:2, cut off", side("acked:2"), Partitions(2 * LEASE), times).wrong(kept=0)
    weak = suffer("Holdfast, acked:1, cut in two", side("acked:1"), Partitions(2 * LEASE, together=True), times)
    if weak.double == 0:
        yield "acked:1 with two replicas gave no key to two: nothing was provoked"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--failovers", type=int, default=50)
    parser.add_argument("--partitions", type=int, default=0)
    parser.add_argument("--leader-deaths", type=int, default=0, help="on each --consensus store")
    parser.add_argument("--consensus", action="append", choices=CONSENSUS, help="repeatable; both are the default")
    parser.add_argument("--unreplicated", type=float, default=0.5, help="seconds of writes that are lost each time")
    parser.add_argument("--replication", action="append", help="async (the default) or acked:N; repeatable")
    options = parser.parse_args()
    print(_ROW.format("", "faults", "grants", "double grants", "per 1,000", "token faults", "stuck", "resumed", "at worst", "kept"))
    wrong = []
    if options.failovers:
        wrong += kill_primaries(options.failovers, options.replication or ["async"], options.unreplicated)
    if options.partitions:
        wrong += cut_off_primaries(options.partitions)
    if options.leader_deaths:
        for store in options.consensus or CONSENSUS:
            wrong += kill_leaders(options.leader_deaths, store)
    sys.exit("; ".join(wrong) or 0)


if __name__ == "__main__":
    main()
