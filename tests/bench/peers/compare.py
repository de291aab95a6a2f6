# SPDX-License-Identifier: Apache-2.0
"""Holdfast on Redis beside the locks that people use there, beside loops that poll, and beside those of etcd and ZooKeeper, each with its
own client library. All take turns in each round; the table has medians, and ratios are medians of the rounds' ratios. Exit code 0 whatever
the figures are."""

import argparse
import contextlib
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import threading

_ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(_ROOT / "tests"))

import programs
from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.ports import free_ports
from framework.redis_server import RedisServer
from framework.zookeeper_group import ZooKeeperGroup

# Name, server, what makes its command line. Where it says 1 ms, that is all that differs: how often it asks for a lock that is taken.
PEERS = [
    ("Holdfast", "holdfast", programs.holdfast),
    ("Holdfast for Python", "holdfast", lambda: programs.python("holdfast")),
    ("redis-py", "redis", lambda: programs.python("redis-py")),
    ("redis-py, 1 ms", "redis", lambda: programs.python("redis-py", "1")),
    ("a loop, 50 ms", "redis", lambda: programs.python("loop", "50")),
    ("a loop, 1 ms", "redis", lambda: programs.python("loop", "1")),
    ("Holdfast for Node", "holdfast", lambda: programs.node("holdfast")),
    ("node redlock", "redis", lambda: programs.node("redlock")),
    ("node redlock, 1 ms", "redis", lambda: programs.node("redlock", "1")),
    ("redis-semaphore", "redis", lambda: programs.node("redis-semaphore")),
    ("redis-semaphore, 1 ms", "redis", lambda: programs.node("redis-semaphore", "1")),
    ("Holdfast for Go", "holdfast", programs.go_library),
    ("redsync", "redis", programs.go),
    ("redsync, 1 ms", "redis", lambda: programs.go("1")),
    ("Holdfast for Java", "holdfast", lambda: programs.java("holdfast")),
    ("Redisson RLock", "redis", lambda: programs.java("RLock")),
    ("Redisson RFairLock", "redis", lambda: programs.java("RFairLock")),
    ("etcd's lock", "etcd", lambda: programs.python("etcd")),
    ("ZooKeeper, kazoo", "zookeeper", lambda: programs.python("kazoo")),
]
LOADS = [("alone", "alone, us"), ("pairs", "pairs/s"), ("handoff", "handoffs/s"), ("use", "use, %"), ("cpu", "Redis us")]

# What of Holdfast's is divided by what of whose, and what is wanted.
_POLLERS = [name for name, *_ in PEERS if name.endswith(", 1 ms")]
WANTED = [
    ("handoffs/s beside a loop that asks every 50 ms", "handoff", ["a loop, 50 ms"], 30),
    ("handoffs/s beside the best that asks every 1 ms", "handoff", _POLLERS, 6),
    ("handoffs/s beside etcd's lock", "handoff", ["etcd's lock"], 20),
    ("handoffs/s beside ZooKeeper's", "handoff", ["ZooKeeper, kazoo"], 12),
    ("handoffs/s beside the better of Redisson's", "handoff", ["Redisson RLock", "Redisson RFairLock"], 1),
    ("Redis' CPU for a grant of 10 ms beside the best that asks every 1 ms", "cpu", _POLLERS, -0.2),
]
# Each library and its peer in the same language.
LIBRARIES = {"Holdfast for Python": "redis-py", "Holdfast for Node": "redis-semaphore", "Holdfast for Go": "redsync",
             "Holdfast for Java": "Redisson RLock"}
TARGETS = [("Holdfast", *target) for target in WANTED] + [
    (library, f"{library}: {dict(LOADS)[load]} beside {peer}", load, [peer], factor)
    for library, peer in LIBRARIES.items() for load, factor in (("pairs", 1), ("handoff", 3))]


class Peer:
    """A program that is told what to do, line by line."""

    def __init__(self, command):
        self._program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.pid = self._program.pid

    def ask(self, load, seconds, timeout=None):
        """The figure and how many grants there were; None if the program does not answer."""
        limit = threading.Timer(timeout or seconds + 60, self._program.kill)
        limit.start()
        with contextlib.suppress(BrokenPipeError):
            print(load, seconds, file=self._program.stdin, flush=True)
        answer = self._program.stdout.readline().split()
        limit.cancel()
        return [float(word) for word in answer] or None

    def close(self):
        self._program.kill()
        self._program.wait()


def redis_cpu(redis):
    info = redis.client.info("cpu")
    return info["used_cpu_user"] + info["used_cpu_sys"]


def measure(peers, redis, options):
    """By name and load: a figure for each round."""
    for name, peer in peers.items():
        peer.ask("pairs", 20 if "Java" in name or "Redisson" in name else 0.3)  # the first time is slow, in Java above all
    figures = {name: {load: [] for load, _ in LOADS} for name in peers}
    for number in range(options.rounds):
        print(f"round {number + 1} of {options.rounds}", file=sys.stderr, flush=True)
        for load, _ in LOADS[:4]:
            for name in [*peers]:
                if name in _POLLERS and load in ("alone", "pairs") and name != "a loop, 1 ms":
                    continue  # nobody waits there
                before = redis_cpu(redis)
                answer = peers[name].ask(load, options.seconds)
                if not answer:
                    print(f"left out from here on: {name} does not answer", file=sys.stderr)
                    peers.pop(name).close()
                    continue
                figures[name][load].append(answer[0])
                if load == "use":
                    figures[name]["cpu"].append(1e6 * (redis_cpu(redis) - before) / max(answer[1], 1))
    return {name: of for name, of in figures.items() if name in peers}


def print_table(figures):
    print(f"{'':24}" + "".join(f"{title:>12}" for _, title in LOADS))
    for name, of in figures.items():
        cells = [f"{statistics.median(of[load]):.0f}" if of[load] else "" for load, _ in LOADS]
        if not name.startswith(("etcd", "ZooKeeper")):
            print(f"{name:24}" + "".join(f"{cell:>12}" for cell in cells))
        else:  # Redis has nothing to do with it
            print(f"{name:24}" + "".join(f"{cell:>12}" for cell in cells[:4]))


def print_ratios(figures):
    ratios = []
    for subject, title, load, others, wanted in TARGETS:
        others = [figures[name][load] for name in others if name in figures]
        if not others or subject not in figures:
            continue
        best = min if wanted < 0 else max
        ratio = statistics.median(ours / max(best(theirs), 1e-9) for ours, *theirs in zip(figures[subject][load], *others))
        passes = ratio <= -wanted if wanted < 0 else ratio >= wanted
        ratios.append({"name": title, "ratio": ratio, "verdict": "pass" if passes else "short"})
        print(f"{title:70} {ratio:8.2f}  {'<=' if wanted < 0 else '>='} {abs(wanted):<5} {ratios[-1]['verdict']}")
    return ratios


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1, help="that each figure is measured for in a round")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="only those whose names begin so")
    parser.add_argument("--json", metavar="FILE", help="that gets each round's figures")
    parser.add_argument("--libraries", action="store_true", help="only the client libraries and their same-language peers")
    parser.add_argument("--memory", action="store_true", help="also measure each library's memory growth over a million pairs")
    options = parser.parse_args()
    wanted = [peer for peer in PEERS if not options.only or peer[0].startswith(tuple(options.only))]
    if options.libraries:
        wanted = [peer for peer in wanted if peer[0] in (*LIBRARIES, *LIBRARIES.values())]
    with contextlib.ExitStack() as stack:
        port = free_ports(1)[0]
        redis = stack.enter_context(RedisServer(stack.enter_context(tempfile.TemporaryDirectory()), "--port", str(port)))
        addresses = {"redis": f"127.0.0.1:{port}"}
        addresses["holdfast"] = stack.enter_context(Daemon(f"redis://127.0.0.1:{port}/0", "--no-grace")).address
        for name, group in (("etcd", EtcdGroup), ("zookeeper", ZooKeeperGroup)):
            if any(server == name for _, server, _ in wanted):
                members = stack.enter_context(group(stack.enter_context(tempfile.TemporaryDirectory()))).members
                addresses[name] = f"127.0.0.1:{[*members][0]}"
        peers = {}
        for name, server, make in wanted:
            try:
                peers[name] = Peer(make()(addresses[server]))
            except programs.Missing as why:
                print(f"left out: {name}, because {why}", file=sys.stderr)
        stack.callback(lambda: [peer.close() for peer in peers.values()])
        figures = measure(peers, redis, options)
        for name in LIBRARIES:
            if options.memory and name in peers:
                answer = peers[name].ask("memory", 1_000_000, timeout=900)
                figures[name]["memory"] = answer[:1] if answer else []
                print(f"{name}: memory growth over a million pairs:", f"{answer[0]:.0f} KiB" if answer else "no response", flush=True)
    print_table(figures)
    ratios = print_ratios(figures)
    if options.json:
        pathlib.Path(options.json).write_text(json.dumps({"rounds": options.rounds, "figures": figures, "ratios": ratios}, indent=2) + "\n",
                                              encoding="utf-8")


if __name__ == "__main__":
    main()
