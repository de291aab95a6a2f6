# SPDX-License-Identifier: Apache-2.0
"""What each library costs its caller, divided by what the same language's peer does: the median of the rounds' ratios, with the median
figures in parentheses. A second line has each process's CPU time for a pair. Exit code 0 whatever the figures are."""

import argparse
import collections
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2]))

import programs
from compare import LIBRARIES, PEERS, Peer

from framework.daemon import Daemon
from framework.ports import free_ports
from framework.redis_client import redis_client
from framework.redis_server import RedisServer

LANGUAGES = {name.split()[-1].lower(): (name, peer) for name, peer in LIBRARIES.items()} | {"cpp": ("Holdfast for C++", "hiredis")}
PROGRAMS = [*PEERS, ("Holdfast for C++", "holdfast", lambda: programs.cpp("holdfast")), ("hiredis", "redis", lambda: programs.cpp("redis"))]
# C# has no peer that installs without NuGet. Its aim is to be level with the Java library under the same load.
LANGUAGES["dotnet"] = ("Holdfast for C#", "Holdfast for Java")
PROGRAMS.append(("Holdfast for C#", "holdfast", programs.dotnet))
# Title, where Redis is, Holdfast's load, the peer's load, and the range that the ratio should be in.
ROWS = [
    ("one pair, background release, us", "distant", "background", "alone", (0, 0.85)),
    ("one pair, default release, us", "distant", "alone", "alone", (0, 1.3)),
    ("pairs/s, 64 in flight, on loopback", "near", "pairs", "pairs", (1.2, float("inf"))),
]
LEVEL_ROWS = [(title, place, load, load, (1, most) if least else (0, 1)) for title, place, load, _, (least, most) in ROWS]
Sample = collections.namedtuple("Sample", "figure pairs cpu")


def round_trip(port):
    times = []
    with contextlib.closing(redis_client(port)) as client:
        for _ in range(300):
            begin = time.monotonic()
            client.ping()
            times.append(time.monotonic() - begin)
    return statistics.median(times)


def start_relay(stack, port, delay):
    command = [sys.executable, pathlib.Path(__file__).with_name("distant.py"), str(port), str(delay)]
    return int(stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)).stdout.readline())


def start_servers(stack, distance):
    """Returns the addresses and pids of a Redis and its daemon. The relay's own hops and late wake-ups count toward the distance."""
    port = direct = free_ports(1)[0]
    server = stack.enter_context(RedisServer(stack.enter_context(tempfile.TemporaryDirectory()), "--port", str(port)))
    if distance:
        with contextlib.ExitStack() as trial:
            excess = round_trip(start_relay(trial, direct, distance)) - round_trip(direct) - distance
        port = start_relay(stack, direct, max(distance - excess, 0))
        print(f"The relay adds {1000 * (round_trip(port) - round_trip(direct)):.2f} ms to a round trip to Redis.", flush=True)
    daemon = stack.enter_context(Daemon(f"redis://127.0.0.1:{port}/0", "--no-grace"))
    pids = {"daemon": daemon.program.pid, "Redis": server.client.info("server")["process_id"]}
    return {"redis": f"127.0.0.1:{port}", "holdfast": daemon.address}, pids


def cpu_seconds(pid):
    user, system = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def figure(peer, load, seconds, server_pids):
    """Returns the load's figure, its number of pairs, and the CPU seconds of each process."""
    pids = {"client": peer.pid, **server_pids}
    before = {name: cpu_seconds(pid) for name, pid in pids.items()}
    if not (answer := peer.ask(load, seconds)):
        raise programs.Missing(f"a program did not answer `{load}`")
    return Sample(*answer, {name: cpu_seconds(pid) - before[name] for name, pid in pids.items()})


def cpu_text(samples):
    pairs = sum(sample.pairs for sample in samples)
    return ", ".join(f"{name} {1e6 * sum(sample.cpu[name] for sample in samples) / pairs:.0f}" for name in samples[0].cpu)


def measure(language, places, options):
    commands = [(server, make()) for wanted in LANGUAGES[language] for name, server, make in PROGRAMS if name == wanted]
    warm_up = options.seconds * (10 if language in ("java", "dotnet") else 2)
    with contextlib.ExitStack() as stack:
        peers = {place: [stack.enter_context(contextlib.closing(Peer(command(addresses[server])))) for server, command in commands]
                 for place, (addresses, _) in places.items()}
        for pair in peers.values():
            for peer in pair:
                figure(peer, "pairs", warm_up, {})
        for title, place, our_load, their_load, (least, most) in LEVEL_ROWS if language == "dotnet" else ROWS:
            (ours, theirs), (_, pids) = peers[place], places[place]
            rounds = [(figure(ours, our_load, options.seconds, pids), figure(theirs, their_load, options.seconds, pids))
                      for _ in range(options.rounds + 1)][1:]
            ratio = statistics.median(our.figure / their.figure for our, their in rounds)
            sides = list(zip(*rounds, strict=True))
            our, their = (statistics.median(sample.figure for sample in side) for side in sides)
            target = f">= {least}" if least else f"<= {most}"
            print(f"{language:7}{title:36}{ratio:5.2f}  {target:8}{'pass ' if least <= ratio <= most else 'short'}"
                  f"  ({our:.0f}; {LANGUAGES[language][1]} {their:.0f})")
            print(f"{'':9}CPU, us: {cpu_text(sides[0])}; {LANGUAGES[language][1]}: {cpu_text(sides[1])}", flush=True)
        if options.memory and language != "cpp":
            answer = peers["near"][0].ask("memory", 1_000_000, timeout=900)
            print(f"{language:7}memory growth over a million keys:", f"{answer[0]:.0f} KiB" if answer else "no response", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=LANGUAGES, default=[*LANGUAGES])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=0.7, help="that each figure is measured for in a round")
    parser.add_argument("--distance-ms", type=float, default=0.5, help="added to each round trip to Redis")
    parser.add_argument("--memory", action="store_true", help="also measure memory growth over a million keys, except in C++")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        places = {"distant": start_servers(stack, options.distance_ms / 1000), "near": start_servers(stack, 0)}
        for language in options.only:
            try:
                measure(language, places, options)
            except programs.Missing as why:
                print(f"left out: {language}, because {why}", file=sys.stderr)


if __name__ == "__main__":
    main()
