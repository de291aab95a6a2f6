# SPDX-License-Identifier: Apache-2.0
"""Says where the processors' time goes under each load: microseconds for a pair, a grant or a renewal.

Samples the whole machine with perf, which takes root or kernel.perf_event_paranoid=0. A sample counts for the function
that it falls in, not for who called that. Figures are microseconds per pair, grant or renewal.
"""

import argparse
import collections
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

ONE_LOAD = pathlib.Path(__file__).resolve().parents[3] / "build/bin/bench/one_load"
LOADS = """stream:1 stream:1:relay stream:1:echo stream:64 stream:64:relay stream:512 stream:64:embedded stream:512:embedded
    stream:512:echo unary:64 unary:64:embedded unary:64:echo handoff:16 use sessions:10 sessions:10000 sessions:10:echo
    sessions:10000:echo held:1000000""".split()
SAMPLE_US = 503  # a prime: in step with no timer
# Of the server, by "function (file)"; the first that fits. What none does counts as ours.
LAYERS = {
    "kernel": r"\(\[(kernel|vdso)",
    "libc": r"/lib(c|stdc\+\+|jemalloc)\.so",
    "gRPC": r"^(?!holdfast::).*(grpc|gpr|protobuf|Mutex|synchronization)|^holdfast::v1::|^\w+(\.\S+)? \(.*/holdfastd\)",
}
COLUMNS = ["client", "Redis", "server", *LAYERS, "ours", "idle"]
SAMPLE = re.compile(r"\s*(?P<program>.*?)\s+(?P<pid>\d+)\s+[0-9a-f]+ (?P<function>.*)")


def output_of(*command):
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        sys.exit(f"where: {' '.join(command[:2])} failed:\n{done.stderr}")
    return done.stdout


def profile(load, seconds):
    """How much was done in a second, and the microseconds for each by (who, function)."""
    with tempfile.TemporaryDirectory() as folder:
        data = f"{folder}/perf.data"
        record = ["perf", "record", "-aN", "-e", "cpu-clock", "-c", f"{SAMPLE_US}000", "-k", "boottime", "-o", data]
        run = json.loads(output_of(*record, ONE_LOAD, *load.split(":"), f"--seconds={seconds}"))
        span = f"{run['begin']:.6f},{run['end']:.6f}"
        samples = output_of("perf", "script", "-i", data, "--time", span, "-F", "comm,pid,ip,sym,dso")
    names = {str(run["client"]): "client", str(run["server"]): "server", "redis-server": "Redis"}
    spent = collections.Counter()
    for sample in filter(None, map(SAMPLE.match, samples.splitlines())):
        if who := names.get(sample["pid"]) or names.get(sample["program"]):
            spent[who, sample["function"]] += SAMPLE_US / run["count"]
    return run["count"] / (run["end"] - run["begin"]), spent


def layer_of(function):
    return next((layer for layer, pattern in LAYERS.items() if re.search(pattern, function)), "ours")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("loads", nargs="*", default=LOADS, metavar="LOAD[:SIZE[:SERVER]]", help="see one_load --help")
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--functions", type=int, default=0, help="also list so many of the dearest functions")
    parser.add_argument("--of", choices=COLUMNS[:3], default="server", help="whose")
    arguments = parser.parse_args()
    print(f"{'load':22}{'a second':>9}" + "".join(f"{column:>9}" for column in COLUMNS))
    for load in arguments.loads:
        rate, spent = profile(load, arguments.seconds)
        row = collections.Counter(idle=os.cpu_count() * 1e6 / rate - spent.total())
        for (who, function), micros in spent.items():
            row[who] += micros
            if who == "server":
                row[layer_of(function)] += micros
        print(f"{load:22}{rate:9.0f}" + "".join(f"{row[column]:9.1f}" for column in COLUMNS), flush=True)
        dearest = [(micros, function) for (who, function), micros in spent.most_common() if who == arguments.of]
        for micros, function in dearest[: arguments.functions]:
            name, _, file = function.rpartition(" (")
            print(f"{micros:9.3f}  {name[:100]} ({os.path.basename(file)}")


if __name__ == "__main__":
    main()
