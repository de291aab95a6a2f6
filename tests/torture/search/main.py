# SPDX-License-Identifier: Apache-2.0
"""Runs random sequences of operations on real servers and daemons, and looks for two holders. See README.md."""
import argparse
import multiprocessing
import os
import pathlib
import subprocess
import sys
import traceback
from collections import Counter
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(ROOT / "tests"), str(ROOT / "build/python")]

import network
import trial
from load import KINDS

from schedule import Step, sequence_of

SHRINK_ATTEMPTS = 2  # for each shorter sequence, because real servers do not repeat their timing


class Case(NamedTuple):
    topology: str
    seed: int
    steps: list
    sticky: bool
    only: str | None
    light: bool
    lease: int | None
    older: str | None


def run_case(case):
    try:
        return case, trial.run(case.topology, case.seed, case.steps, sticky=case.sticky, only=case.only, light=case.light,
                               lease=case.lease, older=case.older)
    except Exception:  # noqa: BLE001 - it is reported as that case's failure
        return case, trial.Result(faults=[("harness", 0, traceback.format_exc())])


def shrink(pool, case, result):
    """Drops steps for as long as the same kind of fault remains."""
    steps = case.steps
    shorter = [case._replace(steps=steps[:n] + steps[n + 1:]) for n in range(len(steps))] if len(steps) > 1 else []
    for candidate, outcome in pool.map(run_case, shorter * SHRINK_ATTEMPTS, chunksize=1):
        if outcome.kinds & result.kinds:
            return shrink(pool, candidate, outcome)
    return case, result


def report(case, result, folder):
    topology, seed, steps, sticky, only, light, lease, older = case
    flags = " --sticky" * sticky + (f" --only={only}" if only else "") + " --light" * light + f" --lease={lease}" * bool(lease)
    flags += f" --older={older}" * bool(older)
    shown = Counter()
    lines = list(result.events)
    for kind, moment, text in sorted(result.faults, key=lambda fault: fault[1]):
        shown[kind] += 1
        if shown[kind] <= 3:
            lines.append((moment, f"{kind.upper()}: {text}"))
    logs = folder / f"{topology}-{seed}"
    logs.mkdir(parents=True, exist_ok=True)
    for name, text in result.logs.items():
        (logs / f"{name.replace(' ', '-')}.log").write_text(text)
    print(*(f"  {moment:6.1f}  {text}" for moment, text in sorted(lines)), f"  logs: {logs}",
          f"  replay: tests/torture/search/run {topology} --seeds={seed} --steps={','.join(map(str, steps))}{flags}",
          sep="\n", flush=True)


def parse_seeds(text):
    spans = [[int(end) for end in span.split("-")] for span in text.split(",")]
    return [seed for span in spans for seed in range(span[0], span[-1] + 1)]


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("topologies", nargs="+", choices=trial.TOPOLOGIES)
    parser.add_argument("--seeds", type=parse_seeds, default="1-10", help="such as 7 or 1-50,90")
    parser.add_argument("--steps", type=lambda text: [Step.parse(step) for step in text.split(",")],
                        help="OPERATION[:CHOICE[:GAP]],... in place of the seed's sequence")
    parser.add_argument("--sticky", action="store_true", help="clients do not move their locks between running daemons")
    parser.add_argument("--only", choices=sorted(set(KINDS)), help="take only this kind of lock")
    parser.add_argument("--light", action="store_true", help="a quarter of the keys and requests, for more --jobs")
    parser.add_argument("--lease", type=int, help="of all locks and --max-lease, in seconds")
    parser.add_argument("--older", metavar="FOLDER", help="mix in the holdfastd of an older release, and leave out the hazards")
    parser.add_argument("--fast-network", action="store_true", help="no delays and outages between daemons and store")
    parser.add_argument("--jobs", type=int, help="sequences at a time; by default one for each core, or two on Redis")
    parser.add_argument("--no-shrink", action="store_true")
    parser.add_argument("--verbose", action="store_true", help="report the sequences that pass, too")
    parser.add_argument("--logs", type=pathlib.Path, default=ROOT / "build/torture")
    options = parser.parse_args()
    # A sequence on Redis mostly waits. The other stores need most of a core, and lose locks without it.
    busy = any(issubclass(trial.TOPOLOGIES[name], (trial.Postgres, trial.Etcd, trial.ZooKeeper)) for name in options.topologies)
    options.jobs = options.jobs or (1 if busy else 2) * os.cpu_count()
    for topology in options.topologies:
        for step in options.steps or []:
            if step.operation not in trial.operations_of(topology):
                parser.error(f"{topology} has no operation {step.operation}; choose from {', '.join(trial.operations_of(topology))}")
    return options


def steps_of(topology, seed, options):
    on_network = () if options.fast_network else network.OPERATIONS
    steps = sequence_of(seed, trial.weights_of(topology), on_network, {} if options.older else trial.hazards_of(topology))
    if options.older:
        steps.insert(seed % len(steps), Step.parse(f"daemon-joins:0:{(0, 0.5, 3)[seed // 2 % 3]}"))
    return steps


def main():
    options = parse_options()
    if "valkey" in options.topologies:
        os.environ["PATH"] += os.pathsep + subprocess.check_output([ROOT / "scripts/install-tool", "valkey-9"], text=True).strip()
    cases = [Case(topology, seed, options.steps or steps_of(topology, seed, options),
                  options.sticky, options.only, options.light, options.lease, options.older)
             for topology in options.topologies for seed in options.seeds]
    failed = []
    # A process for each sequence, so that none inherits another's threads or sockets.
    with multiprocessing.get_context("fork").Pool(options.jobs, maxtasksperchild=1) as pool:
        for case, result in pool.imap_unordered(run_case, cases):
            verdict = f"FAILED ({', '.join(sorted(result.kinds))})" if result.faults else "ok"
            print(f"{case.topology} {case.seed}: {verdict}, {result.grants} grants, {result.losses} losses, longest pause "
                  f"{result.longest_pause:.1f} s{'' if result.recovered else ', the store did not recover'}: "
                  f"{' '.join(map(str, case.steps))}", flush=True)
            if result.faults:
                failed.append((case, result))
            if result.faults or options.verbose:
                report(case, result, options.logs)
        for case, result in [] if options.no_shrink else failed:
            print(f"{case.topology} {case.seed}, shrunk:", flush=True)
            report(*shrink(pool, case, result), options.logs)
    print(f"{len(cases) - len(failed)} passed, {len(failed)} failed")
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
