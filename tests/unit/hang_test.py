# SPDX-License-Identifier: Apache-2.0
"""A case that hangs ends its run of pytest, and the output says where it waited."""

import pathlib
import subprocess
import sys

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
CASES = """
import threading

import pytest

def wait_forever():
    threading.Event().wait()

@pytest.fixture
def hangs_at_the_end():
    yield
    wait_forever()

def test_call():
    wait_forever()

def test_teardown_after_a_failure(hangs_at_the_end):
    assert False
"""


@pytest.mark.parametrize("case", ["test_call", "test_teardown_after_a_failure"])
def test_a_hang_fails_with_its_stack(tmp_path, case):
    (tmp_path / "cases_test.py").write_text(CASES)
    done = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", f"--config-file={ROOT}/pytest.ini", f"--rootdir={tmp_path}", "-p", "framework.failure_report",
         "-o", "faulthandler_timeout=5", "--numprocesses=1", "--dist=loadgroup", f"cases_test.py::{case}"],
        cwd=tmp_path, env={"PYTHONPATH": ROOT / "tests", "TMPDIR": tmp_path}, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert done.stderr.count("in wait_forever") == 1
    assert f"crashed while running 'cases_test.py::{case}'" in done.stdout
