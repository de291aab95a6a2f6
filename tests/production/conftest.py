# SPDX-License-Identifier: Apache-2.0
"""Fixtures: zones, stores as their manuals deploy them, and a table of figures at the end of the run."""

from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.stores import STORES, Setup
from framework.waiting import FIRST_START_TIMEOUT
from framework.zones import Zones


@pytest.fixture
def zones(stack):
    return stack.enter_context(closing(Zones()))


@pytest.fixture
def start_store(stack, folder, zones):
    """Starts the store of that name over the three zones, and waits until a failover would lose nothing."""
    def start(name):
        store = STORES[name](stack, folder, Setup(production=True, zones=zones))
        store.settle()
        return store

    return start


@pytest.fixture
def start_daemon(stack):
    """start_daemon(store, link) returns the address of a daemon with default settings."""
    return lambda store, link: stack.enter_context(Daemon(store.url, env=link.env, within=FIRST_START_TIMEOUT)).address


@pytest.fixture
def report(record_property):
    """report(subject, **figures) adds a line to the table, also if the case then fails."""
    return lambda subject, **figures: record_property(subject, figures)


def pytest_terminal_summary(terminalreporter):
    results = [result for outcome in ("passed", "failed") for result in terminalreporter.stats.get(outcome, ())]
    terminalreporter.section("figures")
    for result in sorted(results, key=lambda result: result.nodeid):
        if result.user_properties:
            terminalreporter.line(result.head_line)
        for subject, figures in result.user_properties:
            terminalreporter.line(f"  {subject:<12}" + ", ".join(f"{name.replace('_', ' ')}: {value}" for name, value in figures.items()))
