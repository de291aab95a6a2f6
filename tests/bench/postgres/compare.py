# SPDX-License-Identifier: Apache-2.0
"""Holdfast on PostgreSQL beside ShedLock's JDBC provider and a plain lease table, on one durable server. Figures are medians of
rounds that take turns. Exit code 0 whatever they are."""

import argparse
import pathlib
import statistics
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path += [str(ROOT / "tests"), str(ROOT / "build/python")]

from framework.daemon import Daemon
from framework.postgres_server import PostgresServer
from framework.raw_session import RawSession
from framework.waiting import boot_now, boot_to

TABLES = """
    CREATE TABLE shedlock (name varchar(64) PRIMARY KEY, lock_until timestamp NOT NULL, locked_at timestamp NOT NULL,
                           locked_by varchar(255) NOT NULL);
    CREATE TABLE leases (name text PRIMARY KEY, owner text NOT NULL, until timestamptz NOT NULL);
    INSERT INTO leases VALUES ('commit', '', now())"""
DEFAULT_SETTINGS = ("fsync = on", "shared_buffers = 128MB", "wal_keep_size = 0")  # PostgreSQL's own, which the tests change
LOADS = ("holdfast", "shedlock", "leases", "commit", "local-handoff", "handoff")
MOST_WARM_UPS = 20
SLOWER_COMMIT_US = 4000  # as with a network disk, or a synchronous standby in another zone
HELD = 1000
RENEWAL_INTERVAL = 10  # a third of the default lease


def row(figure, value, wanted="", passes=None):
    print(f"{figure:<58} {value:>10}  {wanted:<8} {'' if passes is None else 'pass' if passes else 'short'}".rstrip(), flush=True)


def classpath():
    jars = ROOT / ".deps/peers/postgres"
    subprocess.run(["mvn", "-q", "-B", f"-Dmaven.repo.local={ROOT / '.cache/maven'}", f"-DoutputDirectory={jars}",
                    "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"], cwd=HERE, check=True)
    subprocess.run([ROOT / "tests/clients/java/task", "build"], check=True)
    return f"{jars}/*:{(ROOT / 'build/clients/java/classpath').read_text().strip()}"


def warm_up(measure):
    """Runs all loads until the JIT compiler rests. On two cores it takes up to a third of the machine until then."""
    for _ in range(MOST_WARM_UPS):
        before = measure("compiler")
        for load in LOADS:
            measure(load, 2 if load in LOADS[:3] else 0.2)
        if measure("compiler") - before < 0.3:
            return
    print("the JIT compiler is still busy, which lowers the figures", flush=True)


def report_handoffs(commit, rounds):
    row(f"{commit}, p50", f"{statistics.median(one['commit'] for one in rounds):.2f} ms")
    for name, load in (("within a daemon", "local-handoff"), ("between two daemons", "handoff")):
        millis = statistics.median(one[load] for one in rounds)
        ratio = statistics.median(one[load] / one["commit"] for one in rounds)
        row(f"a handoff {name} ({millis:.2f} ms), in commits", f"{ratio:.2f}", "<= 3", ratio <= 3)


def sidecar(server, name):
    """A daemon that its client reaches on a Unix socket, as in a pod. It reaches the server over TCP, as the peers do."""
    return Daemon(server.url, listen=f"unix://{server.folder}/{name}.sock")


def compare(server, daemon, options):
    server.sql(TABLES)
    url = f"jdbc:postgresql://127.0.0.1:{server.port}/postgres?user=holdfast"
    client = ["java", "-cp", classpath(), HERE / "Peers.java", url, daemon.address]
    with sidecar(server, "other") as other, subprocess.Popen([*client, other.address], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                             text=True) as java:
        def measure(load, seconds=options.seconds):
            print(load, seconds, file=java.stdin, flush=True)
            return float(java.stdout.readline())

        warm_up(measure)
        rounds = [{load: measure(load) for load in LOADS} for _ in range(options.rounds)]
        server.set("commit_siblings", "0")
        server.set("commit_delay", str(SLOWER_COMMIT_US))
        delayed = [{load: measure(load) for load in LOADS[3:]} for _ in range(options.rounds)]
    figures = {load: statistics.median(one[load] for one in rounds) for load in LOADS}
    for name, load in (("Holdfast", "holdfast"), ("ShedLock", "shedlock"), ("a lease table", "leases")):
        row(f"pairs/s with 64 in flight, {name}", f"{figures[load]:,.0f}")
    ratio = statistics.median(one["holdfast"] / max(one["shedlock"], one["leases"]) for one in rounds)
    row("Holdfast over the better of the two", f"{ratio:.2f}", ">= 1.5", ratio >= 1.5)
    report_handoffs("a commit", rounds)
    report_handoffs("a delayed commit", delayed)


def cpu_seconds(server):
    """Of the server's processes that are still running."""
    pids = [server.program.pid, *(pid for pid, in server.sql("SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid()"))]
    return sum(int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0]) for pid in pids) / 1e9


def renewals(server, daemon):
    """The locks are acquired one by one over a renewal interval, which is the case with the smallest batches."""
    with RawSession(daemon.address) as session:
        began, holds = boot_now(), []
        for number in range(HELD):
            boot_to(began + number * RENEWAL_INTERVAL / HELD)
            holds.append(session.acquire(f"held-{number}", max_hold=0))
        before, began = cpu_seconds(server), boot_now()
        boot_to(began + 3 * RENEWAL_INTERVAL)
        percent = 100 * (cpu_seconds(server) - before) / (boot_now() - began)
        assert all(hold.is_valid() for hold in holds)
    row(f"renewing {HELD:,} locks, the server's share of a core", f"{percent:.1f} %", "< 5", percent < 5)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=float, default=2, help="for each figure in each round")
    options = parser.parse_args()
    with PostgresServer(*DEFAULT_SETTINGS, wal_segment_mb=16) as server, sidecar(server, "first") as daemon:
        renewals(server, daemon)
        compare(server, daemon, options)


if __name__ == "__main__":
    main()
