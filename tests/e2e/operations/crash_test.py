# SPDX-License-Identifier: Apache-2.0
"""A crash leaves a trace that names functions. `make check-release` runs this on the stripped release, with HOLDFAST_SYMBOLS."""

import os
import signal
import subprocess

import pytest

from framework import ROOT
from framework.daemon import BIN, Daemon


@pytest.mark.parametrize("name", ["SIGSEGV", "SIGABRT"])
def test_a_crash_logs_the_signal_the_version_and_a_stack_trace(folder, name):
    with Daemon(f"memory:{folder}/state", wrapper=("prlimit", "--core=0"), env={"ASAN_OPTIONS": "handle_segv=0"}) as daemon:
        daemon.program.signal(signal.Signals[name])
        assert daemon.program.wait() == -signal.Signals[name]
        log = daemon.log.wait_end()
    assert f"*** {name} received" in log
    assert f"{subprocess.check_output([f'{BIN}/holdfastd', '--version'], text=True).strip()} has crashed" in log
    symbols = os.environ.get("HOLDFAST_SYMBOLS", f"{BIN}/holdfastd")
    assert "\nmain at " in subprocess.check_output([ROOT / "scripts/symbolize", symbols], input=log, text=True)
