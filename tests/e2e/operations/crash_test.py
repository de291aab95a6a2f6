# SPDX-License-Identifier: Apache-2.0
"""A crash leaves a trace that names functions. `make check-release` runs this on the stripped release, with HOLDFAST_SYMBOLS."""

import contextlib
import os
import pathlib
import signal
import subprocess

import pytest

from framework import ROOT
from framework.daemon import BIN, Daemon
from framework.waiting import TIMEOUT, until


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
    mismatch = subprocess.run([ROOT / "scripts/symbolize", f"{BIN}/holdfast"], input=log, text=True, capture_output=True, check=False)
    assert mismatch.returncode == 65
    assert "does not have the symbols of the build that crashed" in mismatch.stderr


def test_process_1_does_not_survive_its_crash_report(folder):
    with Daemon(f"memory:{folder}/state", wrapper=("unshare", "--map-root-user", "--pid", "--kill-child")) as daemon:
        parent = daemon.program.process.pid
        os.kill(int(pathlib.Path(f"/proc/{parent}/task/{parent}/children").read_text()), signal.SIGABRT)
        assert daemon.program.wait() == 128 + signal.SIGABRT
        assert "has crashed" in daemon.log.wait_end()


def test_a_fault_in_any_of_our_threads_can_be_reported(folder):
    with Daemon(f"memory:{folder}/state") as daemon:
        def masks():
            for status in pathlib.Path(f"/proc/{daemon.program.process.pid}/task").glob("*/status"):
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    if "jemalloc" not in (text := status.read_text()):
                        yield int(text.split("SigBlk:")[1].split()[0], 16)

        # A thread blocks all signals while it starts another.
        until(lambda: {mask >> (signal.SIGSEGV - 1) & 1 for mask in masks()} == {0}, TIMEOUT, "no thread blocks SIGSEGV")
