# SPDX-License-Identifier: Apache-2.0
"""Fixtures: a fresh daemon and counter for each test."""

import contextlib

import pytest

from framework.daemon import Daemon
from harness import Counter


@pytest.fixture
def daemon(stack, folder):
    return stack.enter_context(Daemon(f"memory:{folder}/state"))


@pytest.fixture
def counter(stack):
    return stack.enter_context(contextlib.closing(Counter()))
