# SPDX-License-Identifier: Apache-2.0
"""The Java library beside Redisson, with many callers on one key and a distant Redis. Prints the median calls a second as a
Markdown table, and then the rows that miss their aim. Exit code 1: a call failed."""

import argparse
import itertools
import statistics
import sys
from contextlib import ExitStack, closing

import programs
from compare import Peer
from libraries import start_servers

# The loads of java/BusyKey.java, each with its title and the ratio that is aimed at.
LOADS = {"MUTEX": ("Mutex", 1), "FIFO": ("FIFO mutex", 1), "READERS": ("Readers", 1), "PERMITS": ("Permits", 2),
         "TRIES": ("Try-acquires", 2)}
CALLERS = (50, 500)
DISTANCES_MS = (1, 5)
SERVERS = {"holdfast": "holdfast", "redisson": "redis"}  # that each library connects to


def rates(peers: dict[str, Peer], addresses: dict[str, str], load: str, callers: int, seconds: float) -> list[float]:
    """One round: Holdfast's figure, and then Redisson's."""
    figures = []
    for library, peer in peers.items():
        if not (answer := peer.ask(f"{load} {addresses[SERVERS[library]]} {callers}", seconds)):
            sys.exit(f"{library} did not finish {load} with {callers} callers")
        figures.append(answer[0])
    return figures


def print_table(stack: ExitStack, options: argparse.Namespace) -> None:
    places = {distance: start_servers(stack, distance / 1000)[0] for distance in (0, *DISTANCES_MS)}
    command = programs.java_source("BusyKey.java")
    peers = {library: stack.enter_context(closing(Peer([*command, library]))) for library in SERVERS}
    for load in LOADS:  # the JVM compiles, which it does soonest with Redis on loopback
        rates(peers, places[0], load, CALLERS[0], 3 * options.seconds)
    print("| Load | Callers |", *(f"{distance} ms: Holdfast | Redisson | Ratio |" for distance in DISTANCES_MS))
    print("| --- " * (2 + 3 * len(DISTANCES_MS)) + "|")
    missed = []
    for load, callers in itertools.product(options.only, CALLERS):
        title, aim = LOADS[load]
        cells = []
        for distance in DISTANCES_MS:
            rounds = [rates(peers, places[distance], load, callers, options.seconds) for _ in range(options.rounds)]
            ours, theirs = map(statistics.median, zip(*rounds, strict=True))
            cells += [f"{ours:,.0f}", f"{theirs:,.0f}", f"{ours / theirs:.2f}" if theirs else "-"]
            if ours < aim * theirs:
                missed.append(f"Below a ratio of {aim}: {title}, {callers} callers, {distance} ms")
        print(f"| {title} | {callers} | {' | '.join(cells)} |", flush=True)
    print("", *missed, sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=LOADS, default=[*LOADS])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=0.7, help="that each figure is measured for in a round")
    options = parser.parse_args()
    with ExitStack() as stack:
        try:
            print_table(stack, options)
        except programs.Missing as why:
            print(f"left out: the busy key, because {why}", file=sys.stderr)


if __name__ == "__main__":
    main()
