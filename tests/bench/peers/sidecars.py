# SPDX-License-Identifier: Apache-2.0
"""Holdfast as it is deployed: one daemon for each client, and on Cluster and Redlock. Each row sets two figures of one run
side by side. Exits with 1 if a lock is lost or a value is impossible; a row that is merely short does not fail."""

import argparse
import math
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import programs
from compare import Peer, redis_cpu
from counted_redis import CountedRedis, instructions_per_handoff

from framework.daemon import Daemon
from framework.ports import free_ports
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer
from framework.sentinel_group import SentinelGroup
from framework.waiting import boot_now, stays, until

ROOT = pathlib.Path(__file__).resolve().parents[3]


class Run:
    """The servers and programs of one group of rows."""

    def __init__(self, stack, options):
        self.stack, self.options = stack, options

    def folder(self):
        return self.stack.enter_context(tempfile.TemporaryDirectory())

    def redis(self):
        """A server and its TCP address."""
        (port,) = free_ports(1)
        return self.stack.enter_context(RedisServer(self.folder(), "--port", str(port), "--bind", "127.0.0.1")), f"127.0.0.1:{port}"

    def daemons(self, url, count):
        return [self.stack.enter_context(Daemon(url, "--no-grace")) for _ in range(count)]

    def peer(self, make, addresses):
        return self.stack.enter_context(closing(Peer(make(",".join(addresses)))))

    def measure(self, *loads):
        """The median figure of each (peer, load). They take turns, after one round to warm up."""
        rounds = [[self._figure(peer, load) for peer, load in loads] for _ in range(self.options.rounds + 1)]
        return [statistics.median(figures) if all(map(math.isfinite, figures)) else math.nan for figures in zip(*rounds[1:], strict=True)]

    def _figure(self, peer, load):
        peer.ask(load, self.options.seconds / 2)  # or else the program before, such as a JVM that still compiles, slows this one
        return (peer.ask(load, self.options.seconds) or [math.nan])[0]


def row(title, value, baseline=1, at_least=0, at_most=math.inf):
    """Prints a row. Returns whether it is valid."""
    valid = all(math.isfinite(figure) and figure > 0 for figure in (value, baseline))
    ratio = value / baseline if valid else math.nan
    wanted = f">= {at_least}" if at_least else f"<= {at_most}" if at_most < math.inf else ""
    verdict = "INVALID" if not valid else "" if not wanted else "pass" if at_least <= ratio <= at_most else "short"
    figures = f"{value:,.0f} / {baseline:,.0f}" if baseline != 1 else ""
    print(f"{title:<72}{figures:>22}{ratio:>10.2f}  {wanted:<7}{verdict}", flush=True)
    return valid


def handoffs(run):
    server, address = run.redis()
    sidecars = [daemon.address for daemon in run.daemons(f"redis://{address}", 16)]
    stubs, library = run.peer(programs.holdfast(), sidecars), run.peer(programs.go_library(), sidecars)
    redisson = [run.peer(programs.java(kind), [address]) for kind in ("RLock", "RFairLock")]
    for peer in redisson:
        peer.ask("handoff", 10)  # the JVM compiles
    redsync = run.peer(programs.go(), [address])
    barging, fifo, go, go_pair, redsync_pair, *others = run.measure(
        (stubs, "handoff"), (stubs, "fifo"), (library, "handoff"), (library, "alone"), (redsync, "alone"),
        *((peer, "handoff") for peer in redisson))
    yield row("handoffs/s: 16 clients on 16 daemons / the better of Redisson's locks", barging, max(others), at_least=2)
    yield row("the same through the Go library", go, max(others), at_least=2)
    yield row("time between handoffs across daemons, us: FIFO / barging", 1e6 / fifo, 1e6 / barging, at_most=1.3)
    yield row("a lone pair, us: Go library / redsync", go_pair, redsync_pair)
    before = redis_cpu(server)
    _, grants = library.ask("handoff", run.options.seconds) or (0, math.nan)
    yield row("Redis CPU for a contended grant, us", 1e6 * (redis_cpu(server) - before) / grants)


def instructions(run):
    server = run.stack.enter_context(closing(CountedRedis(run.folder())))
    addresses = [daemon.address for daemon in run.daemons(server.url, 16)]
    local = instructions_per_handoff(server, addresses[:1] * 16, 1000)
    sixteen = instructions_per_handoff(server, addresses, 1000)
    yield row("Redis instructions for a handoff: across 16 daemons / within one", sixteen, local, at_most=2.5)
    # A server under valgrind is too slow for the heartbeats of many more.
    addresses += [daemon.address for daemon in run.daemons(server.url, 48)]
    yield row("the same: 64 daemons / 16", instructions_per_handoff(server, addresses, 1000), sixteen, at_most=1.3)


def modes(_):
    report = subprocess.check_output([ROOT / "build/bin/bench/instructions_bench"], text=True)
    counts = {name: int(count) for name, count in re.findall(r"^(\S.*?) +(\d+)$", report, re.MULTILINE)}
    exclusive = counts["acquire of a free key"] + counts["its release"]
    for name in ("reader", "permit"):
        yield row(f"Redis instructions for a pair: a {name} / exclusive", counts[f"acquire and release of a lone {name}"], exclusive, at_most=2.5)
        yield row("the same beside two other holders", counts[f"acquire and release of a {name}"], exclusive, at_most=2.5)
    yield row("Redis instructions for a pair: a re-entry / exclusive", counts["a re-entry and its release, nobody waiting"], exclusive, at_most=2.5)
    yield row("the same 200 deep, while others wait", counts["a re-entry"] + counts["release of a re-entry"], exclusive)


def cluster(run):
    servers = run.stack.enter_context(closing(RedisCluster(run.folder())))
    (daemon,) = run.daemons(servers.url, 1)
    with RawSession(daemon.address) as session:  # a shard grants once its replica has the daemon's registry entry
        for port in servers.primaries():
            session.release(session.acquire(servers.key_at(port), wait=30, within=40))
    # Holdfast locks ever-new keys, in all slots. The plain scripts keep nothing for a free key or a slot, so they can reuse theirs.
    keys = [f"bench:pair:{i}" for i in range(64)]
    placed = [f"{servers.owner_of(servers.slot_of(key))}=holdfast:default:{key}" for key in keys]
    figures = run.measure((run.peer(programs.holdfast(), [daemon.address]), "pairs"), (run.peer(programs.holdfast(), placed), "plain"))
    yield row("Cluster pairs/s: Holdfast / plain scripts, pipelined", *figures, at_least=0.6)


def redlock(run):
    addresses = [run.redis()[1] for _ in range(5)]
    (daemon,) = run.daemons("redlock:" + ",".join(f"redis://{address}" for address in addresses), 1)
    figures = run.measure((run.peer(programs.go_library(), [daemon.address]), "pairs"), (run.peer(programs.go(), addresses), "pairs"))
    yield row("Redlock pairs/s on five servers: Go library / redsync", *figures, at_least=1)


def failover(run):
    group = run.stack.enter_context(closing(SentinelGroup(run.folder(), down_after_ms=2000)))
    primary = group.primary()
    replica = group.clients[next(port for port in group.servers if port != primary)]
    daemons = run.daemons(group.url, run.options.fleet)
    sessions = [run.stack.enter_context(RawSession(daemon.address)) for daemon in daemons]
    holds = [session.acquire(f"{number}-{i}", max_hold=0) for number, session in enumerate(sessions) for i in range(50)]

    def all_held():
        return all(session.lost.empty() for session in sessions) and all(hold.is_valid() for hold in holds[::50])

    def usage():
        info = group.clients[primary].info("cpu")
        return info["used_cpu_user"] + info["used_cpu_sys"], time.monotonic()

    before, began = usage()
    stays(all_held, 20, "the locks are renewed")
    after, ended = usage()
    yield row(f"{len(daemons)} daemons with 50 locks each: Redis CPU, % of a core", 100 * (after - before) / (ended - began))
    yield row("Redis connections for each daemon", group.clients[primary].info("clients")["connected_clients"] / len(daemons))
    status = pathlib.Path(f"/proc/{daemons[0].program.pid}/status").read_text()
    yield row("private memory of a daemon, MiB", int(re.search(r"RssAnon:\s*(\d+)", status)[1]) / 1024)

    group.kill(primary)
    until(lambda: replica.info("replication")["role"] == "master", 60, "the replica is promoted")
    promoted = boot_now()
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: sessions[number].acquire(f"after-{number}", wait=120, within=130), range(0, len(sessions), 25)))
    yield row("a Sentinel failover under them: seconds from promotion to grants", boot_now() - promoted, at_most=3)
    stays(all_held, 35, "no lock is lost within a lease of the failover")
    yield row("locks kept / locks held", sum(hold.is_valid() for hold in holds), len(holds), at_least=1)


GROUPS = {group.__name__: group for group in (handoffs, instructions, modes, cluster, redlock, failover)}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=GROUPS, default=list(GROUPS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1, help="of each figure in a round")
    parser.add_argument("--fleet", type=int, default=200, help="daemons in the failover")
    options = parser.parse_args()
    valid = []
    for name in options.only:
        with ExitStack() as stack:
            try:
                valid += GROUPS[name](Run(stack, options))
            except (AssertionError, programs.Missing) as failure:
                print(f"{name}: FAILED: {failure}", flush=True)
                valid.append(False)
    return 0 if all(valid) else 1


if __name__ == "__main__":
    sys.exit(main())
