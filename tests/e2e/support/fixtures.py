# SPDX-License-Identifier: Apache-2.0
"""The pytest fixtures that the suites of the clients and the hosts share."""

import contextlib
import tempfile

import pytest

pytest_plugins = ["support.failure_report"]


@pytest.fixture
def stack():
    with contextlib.ExitStack() as exits:
        yield exits


@pytest.fixture
def folder(stack):
    return stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-"))
