# SPDX-License-Identifier: Apache-2.0
"""Fixtures: a fresh daemon and counter for each test."""

import contextlib

import pytest

from harness import Counter
from support.daemon import Daemon

pytest_plugins = ["support.fixtures"]


@pytest.fixture
def daemon(stack, folder):
    return stack.enter_context(Daemon(f"memory:{folder}/state"))


@pytest.fixture
def counter(stack):
    return stack.enter_context(contextlib.closing(Counter()))
