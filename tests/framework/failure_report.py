# SPDX-License-Identifier: Apache-2.0
"""A pytest plugin that keeps the report of a failure short, and writes the rest and the programs' output to files."""

import faulthandler
import os
import pathlib
import shlex
import tempfile

import pytest

from framework.process import Program

_LINES_SHOWN = 30
_COLUMNS_SHOWN = 300
_UNCAPTURED_STDERR = pytest.StashKey[int]()


def pytest_configure(config):
    if config.option.tbstyle == "auto":
        config.option.tbstyle = "short"
    if _hang_timeout(config):
        config.stash[_UNCAPTURED_STDERR] = os.dup(2)
        config.option.maxworkerrestart = "0"  # a new worker would begin the same case again


def pytest_exception_interact(node: pytest.Item | pytest.Collector) -> None:
    """At a failure pytest cancels its timeout, but the teardown can still hang."""
    if isinstance(node, pytest.Item) and (seconds := _hang_timeout(node.config)):
        faulthandler.dump_traceback_later(seconds, file=node.config.stash[_UNCAPTURED_STDERR], exit=True)


def pytest_runtest_logstart():
    # A shared fixture may keep a program of an earlier test running.
    Program.started = [program for program in Program.started or () if program.process.returncode is None]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if not report.failed:
        return
    folder = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-logs-"))
    captured = "".join(f"\n--- {title}\n{text}" for title, text in report.sections)
    (folder / "failure.txt").write_text(f"{item.nodeid}\n{report.longreprtext}\n{captured}")
    for program in Program.started:
        (folder / f"{_name_of(program)}.{program.pid}.log").write_text(
            f"{shlex.join(program.process.args)}\n--- stdout\n{program.out.text()}\n--- stderr\n{program.err.text()}\n")

    for entry in getattr(getattr(report.longrepr, "reprtraceback", None), "reprentries", ()):
        entry.lines = _abridged(entry.lines)
    report.sections = [(title, "\n".join(_abridged(text.splitlines()))) for title, text in report.sections]
    report.sections.append(("Logs", f"The whole failure and the programs' output are in {folder}"))


def _hang_timeout(config: pytest.Config) -> float:
    return float(config.getini("faulthandler_timeout"))


def _name_of(program):
    words = [str(word) for word in program.process.args]
    command = words[words.index("--") + 1] if words[0] == "setpriv" and "--" in words else words[0]
    return pathlib.PurePath(command).name


def _abridged(lines):
    if len(lines) > _LINES_SHOWN:
        half = _LINES_SHOWN // 2
        lines = [*lines[:half], f"[{len(lines) - _LINES_SHOWN} more lines]", *lines[-half:]]
    return [line if len(line) <= _COLUMNS_SHOWN else f"{line[:_COLUMNS_SHOWN]} [...]" for line in lines]
