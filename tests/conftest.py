# SPDX-License-Identifier: Apache-2.0
"""The fixtures of every Python suite. Some suites run without gRPC and the stores' clients, so this imports neither."""

import contextlib
import tempfile
import threading

import pytest

pytest_plugins = ["framework.failure_report"]


def pytest_sessionstart():
    """On a busy machine, a worker of pytest-xdist may run its tests in another thread than the main one."""
    from framework.process import LASTING_THREAD

    if threading.current_thread() is not threading.main_thread():
        threading.current_thread().name = f"{LASTING_THREAD}-pytest"


@pytest.fixture
def folder():
    # Shorter than tmp_path, because the path of a Unix socket is limited.
    with tempfile.TemporaryDirectory(prefix="holdfast-") as path:
        yield path


@pytest.fixture
def stack(folder):
    """Closes what a test has started, before its folder is removed."""
    with contextlib.ExitStack() as exits:
        yield exits


@pytest.fixture
def redis_server(folder):
    from framework.redis_server import RedisServer

    with RedisServer(folder) as server:
        yield server
