# SPDX-License-Identifier: Apache-2.0
"""Compares what the hot paths cost, in machine instructions, with what they cost when instructions.txt was written.

Runs each program of build/bin/bench that counts them; a line of theirs is a name and a number. Ends with 1 where one is
more than 5 % above the baseline, or is not in it. `--write` makes what is counted now the baseline.
"""

import argparse
import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).resolve().parent
BASELINE = HERE / "instructions.txt"
PROGRAMS = HERE.parents[1] / "build/bin/bench"
TOLERANCE = 0.05
LINE = re.compile(r"^(\S.*?)\s+(\d+)$")


def figures_of(text):
    figures = {}
    for found in filter(None, map(LINE.match, text.splitlines())):
        if found[1] in figures:
            sys.exit(f"instructions: '{found[1]}' is there twice")
        figures[found[1]] = int(found[2])
    return figures


def count(programs):
    figures = {}
    for program in programs:
        done = subprocess.run([program], stdout=subprocess.PIPE, text=True, check=False)
        counted = figures_of(done.stdout)
        if done.returncode or not counted:
            sys.exit(f"instructions: {program.name} did not count (exit code {done.returncode})")
        for name in counted.keys() & figures.keys():
            sys.exit(f"instructions: two programs count '{name}'")
        figures.update(counted)
    return figures


def verdict_of(was, now):
    if was is None:
        return "not in the baseline"
    if now is None:
        return "not counted any more"
    if now > was * (1 + TOLERANCE):
        return "DEARER"
    return "cheaper" if now < was * (1 - TOLERANCE) else ""


def compare(baseline, figures):
    """Prints a table. Answers the verdicts."""
    verdicts = []
    print(f"{'instructions':<48} {'baseline':>9} {'now':>9} {'change':>7}")
    for name in [*figures, *(n for n in baseline if n not in figures)]:
        was, now = baseline.get(name), figures.get(name)
        change = f"{100 * (now - was) / was:+.1f} %" if was and now is not None else "-"
        verdicts.append(verdict_of(was, now))
        print(f"{name:<48} {was or '-':>9} {'-' if now is None else now:>9} {change:>7}  {verdicts[-1]}".rstrip())
    return set(verdicts) - {""}


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--write", action="store_true", help="make what is counted now the baseline")
    parser.add_argument("programs", nargs="*", type=pathlib.Path, help="instead of all that count")
    arguments = parser.parse_args()
    programs = arguments.programs or sorted(PROGRAMS.glob("*instructions_bench"))
    if not programs:
        sys.exit(f"instructions: nothing in {PROGRAMS} counts them; make bench-instructions builds it")
    figures = count(programs)
    if arguments.write:
        BASELINE.write_text("".join(f"{name:<48} {number:8}\n" for name, number in figures.items()))
        return
    found = compare(figures_of(BASELINE.read_text()), figures)
    if "cheaper" in found or "not counted any more" in found:
        print("The baseline wants renewing: tests/bench/instructions.py --write")
    if found & {"DEARER", "not in the baseline"}:
        sys.exit("instructions: some cost more than 5 % above the baseline, or are not in it")


if __name__ == "__main__":
    main()
