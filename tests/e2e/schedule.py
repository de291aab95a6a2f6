# SPDX-License-Identifier: Apache-2.0
"""Pytest hooks that sort the end-to-end cases into the runs of CMakeLists.txt, and into groups that share a worker."""

import os
import pathlib
import re

import pytest
from mutation.mutants import MUTANTS

HERE = pathlib.Path(__file__).resolve().parent
# A case is extended if this occurs in its file's name, its own name or its parameters.
EXTENDED = re.compile("postgres|pgbouncer|etcd|zookeeper|consensus", re.IGNORECASE)
# `make test` must catch every mutant, so these files are in it whole.
MUTANT_SUITES = {HERE / file for _, (program, file), *_ in MUTANTS if program == "e2e"}
QUICK = re.compile(r"(cli_commands|cli_run|contention|drain|modes|nesting|ownership|retry)_test:"
                   r"|resume_test:.*(costs_nothing|at_another_daemon|keeps_waiting|not_named).*(memory|redis)")
STORE = re.compile(r"\[.*?(standalone|sentinel|cluster|redlock|postgres|etcd|zookeeper)", re.IGNORECASE)


@pytest.hookimpl(tryfirst=True)  # before -m selects, and before xdist reads the groups
def pytest_collection_modifyitems(items):
    for item in items:
        if not item.path.is_relative_to(HERE):
            continue
        name = f"{item.path.stem}:{item.name}"
        if EXTENDED.search(name) and item.path not in MUTANT_SUITES:
            item.add_marker("extended")
        elif QUICK.match(name):
            item.add_marker("quick")
        # A worker runs a file's cases on one store in a row. They reuse its module's fixtures, and a file that keeps
        # a core busy does so only once.
        store = STORE.search(item.name)
        item.add_marker(pytest.mark.xdist_group(f"{item.path.stem}-{store[1].lower()}" if store else item.path.stem))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers():
    """Most cases wait, so there are more workers than cores. JOBS is the Makefile's, by default seven for each core."""
    return max(1, int(os.environ.get("JOBS", 7 * len(os.sched_getaffinity(0)))) // 2)
