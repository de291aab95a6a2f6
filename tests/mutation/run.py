# SPDX-License-Identifier: Apache-2.0
"""Plants the named mutants, or all, one at a time in a copy of the tree. See README.md."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

from mutants import MUTANTS, REMOVED_RULES

ROOT = pathlib.Path(__file__).resolve().parents[2]
COPY = ROOT / "build-mutation"
SEEDS = {"HOLDFAST_SIM_SEEDS": "10000", "HOLDFAST_FAILOVER_SEEDS": "2000"}
SEARCH_ATTEMPTS = 3  # real servers do not repeat their timing


def copy_tree():
    """Unchanged files keep their timestamps, so the build stays incremental. Returns the product's files."""
    names = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True).splitlines()
    for stale in [path for top in ("src", "server", "client", "tests") for path in (COPY / top).rglob("*.*")]:
        if stale.is_file() and not (ROOT / stale.relative_to(COPY)).exists():
            stale.unlink()
    for name in names:
        content, target = (ROOT / name).read_bytes(), COPY / name
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
    if not (COPY / ".deps").exists():
        (COPY / ".deps").symlink_to(ROOT / ".deps")
    return [COPY / name for name in names if name.startswith(("src/", "server/", "client/lib/"))]


def run_test(command: list[pathlib.Path | str]) -> tuple[int, str]:
    """Returns the exit code and the output. A test stops at its first failure, so its servers are killed here."""
    with tempfile.TemporaryFile("w+", errors="replace") as output:  # those servers would keep a pipe open
        test = subprocess.Popen(command, cwd=COPY, env={**os.environ, **SEEDS}, stdin=subprocess.DEVNULL,
                                stdout=output, stderr=subprocess.STDOUT, start_new_session=True)
        try:
            code = test.wait(1800)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(test.pid, signal.SIGKILL)
        output.seek(0)
        return code, output.read()


def build(*targets):
    built = subprocess.run(["ninja", "-C", COPY / "build", *targets], capture_output=True, text=True, check=False)
    if built.returncode:
        sys.exit(built.stdout)


def overlap_in(arguments):
    """Builds the daemon and runs the failover search. Returns the sequences with two holders, or None."""
    build("holdfastd", "holdfast_python_stubs")
    for _ in range(SEARCH_ATTEMPTS):
        _, output = run_test([sys.executable, "-B", COPY / "tests/torture/search/main.py", *arguments, "--no-shrink"])
        if not re.search(r"^\d+ passed", output, re.MULTILINE):
            sys.exit(output)
        if found := re.findall(r"^(\S+ \d+): FAILED \([^)]*(?:overlap|permits)", output, re.MULTILINE):
            return ", ".join(found)
    return None


def seeded_overlap_in(suite: tuple[str, str]) -> str | None:
    """Runs the seeded failover search. Returns the first scenario with two holders, or None."""
    failure = failure_of(suite)
    if failure is not None and "two holders" not in failure:
        sys.exit(f"another violation than two holders: {failure}")
    return failure


def e2e_failure_of(tests: str) -> str | None:
    build("holdfastd", "holdfast", "holdfast_python_stubs")
    code, output = run_test(["env", f"HOLDFAST_BIN={COPY}/build/bin",
                             sys.executable, "-B", "-m", "pytest", "-qx", f"tests/e2e/{tests}"])
    if code == 0:
        return None
    failed = re.search(r"^FAILED \S+?::(\S+)", output, re.MULTILINE)
    return failed[1] if failed else sys.exit(output)


def failure_of(suite):
    """Builds and runs the suite. Returns its first failure, or None if it passes."""
    program, pattern = suite
    if program == "e2e":
        return e2e_failure_of(pattern)
    build(program)
    code, output = run_test([COPY / "build/bin/tests" / program, f"--gtest_filter={pattern}", "--gtest_break_on_failure"])
    if code == 0:
        return None
    return (re.findall(r"^.*; replay with .*|^seed \d+: .*", output, re.MULTILINE) or re.findall(r"RUN +\] (.*)", output))[-1]


@contextlib.contextmanager
def planted(name, edits, files):
    with contextlib.ExitStack() as undo:
        for file, old, new in edits:
            paths = [path for path in files if path.name == file and path.read_text().count(old) == 1]
            if len(paths) != 1:
                sys.exit(f"{name}: {old!r} does not occur exactly once in {file}")
            original = paths[0].read_text()
            undo.callback(paths[0].write_text, original)
            paths[0].write_text(original.replace(old, new))
        yield


def main():
    mutants = [(name, failure_of, suite, [edit]) for name, suite, *edit in MUTANTS]
    mutants += [(name, seeded_overlap_in if search[0] == "failover" else overlap_in, search, edits) for name, search, edits in REMOVED_RULES]
    chosen = [mutant for mutant in mutants if mutant[0] in sys.argv[1:] or len(sys.argv) == 1]
    if len(chosen) < len(sys.argv) - 1:
        sys.exit("unknown mutant; the names are in mutants.py")
    files = copy_tree()
    # A mutant then recompiles one source instead of its folder.
    separate = "|".join(sorted({f"/{file}$" for *_, edits in mutants for file, _, _ in edits}))
    subprocess.run(["cmake", "--preset", "dev", "-DHOLDFAST_WERROR=OFF", "-DCMAKE_CXX_FLAGS_RELWITHDEBINFO=-O1 -DNDEBUG",
                    f"-DHOLDFAST_SEPARATE={separate}"], cwd=COPY, stdout=subprocess.DEVNULL, check=True)
    for check, suite in dict.fromkeys((check, suite) for _, check, suite, _ in chosen):
        if failure := check(suite):
            sys.exit(f"{suite[0]} fails without a mutant: {failure}")
    survivors = []
    for name, check, suite, edits in chosen:
        with planted(name, edits, files):
            failure = check(suite)
        print(f"{name:<26} {suite[0]:<12} {failure or 'SURVIVED'}", flush=True)
        if failure is None:
            survivors.append(name)
    sys.exit(f"survived: {', '.join(survivors)}" if survivors else 0)


if __name__ == "__main__":
    main()
