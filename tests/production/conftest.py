# SPDX-License-Identifier: Apache-2.0
"""Fixtures: zones, stores as their manuals deploy them, and a table of figures at the end of the run."""

from collections.abc import Callable
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.stores import STORES, Setup
from framework.waiting import FIRST_START_TIMEOUT, TIMEOUT, boot_now, boot_to, until
from framework.zones import Zones
from orders import Figures, Orders

MAX_LEASE = 60
RENEWAL = 10
SHORT_PAUSE = 10  # beyond the plain lock's: twice the aim, for a busy machine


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


@pytest.fixture
def compare(report):
    """Runs the order services on Holdfast and on the plain lock through `operation()`. Returns the figures of both."""
    def run(ours, plain, operation):
        def await_orders():
            since = boot_now()
            until(lambda: ours.has_order_since(since) and plain.has_order_since(since), MAX_LEASE + TIMEOUT, "orders are handled again")

        until(lambda: ours.runs_every_job() and plain.runs_every_job(), TIMEOUT, "the jobs run")

        operation()
        await_orders()
        boot_to(boot_now() + RENEWAL + 5)  # by then, each holder has found out whether it still holds
        await_orders()  # the pause may have begun after the operation returned
        until(lambda: ours.runs_every_job() and plain.runs_every_job(), TIMEOUT, "the jobs run again")

        for name, service in (("Holdfast", ours), ("plain lock", plain)):
            service.stop()
            report(name, **service.figures()._asdict())
        assert ours.tokens_increase()
        return ours.figures(), plain.figures()

    return run


@pytest.fixture
def check_routine(compare: Callable[..., tuple[Figures, Figures]]) -> Callable[..., None]:
    """Holdfast keeps every lock through `operation()`, and pauses little longer than the plain lock, apart from a `full_grace` period."""
    def run(service: Orders, plain_service: Orders, operation: Callable[[], None], full_grace: bool = False, keeps_locks: bool = True) -> None:
        ours, plain = compare(service, plain_service, operation)
        assert ours.overlaps == 0
        assert ours.lost_locks == 0 or not keeps_locks
        assert ours.seconds_without_grants <= plain.seconds_without_grants + SHORT_PAUSE + (MAX_LEASE if full_grace else 0)

    return run


def pytest_terminal_summary(terminalreporter):
    results = [result for outcome in ("passed", "failed") for result in terminalreporter.stats.get(outcome, ())]
    terminalreporter.section("figures")
    for result in sorted(results, key=lambda result: result.nodeid):
        if result.user_properties:
            terminalreporter.line(result.head_line)
        for subject, figures in result.user_properties:
            terminalreporter.line(f"  {subject:<12}" + ", ".join(f"{name.replace('_', ' ')}: {value}" for name, value in figures.items()))
