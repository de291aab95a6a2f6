# SPDX-License-Identifier: Apache-2.0
"""An order service on three daemons, beside the same service with redis-py's lock on the same Sentinel servers."""

import pytest

from framework.waiting import TIMEOUT, boot_now, boot_to, until
from orders import Orders

MAX_LEASE = 60
RENEWAL = 10
DOWN_AFTER = 30


@pytest.fixture
def run_orders(stack, zones, start_store, report):
    """Runs both services through the store's fault of that name. Returns the figures of Holdfast and of the plain lock."""
    def run(fault):
        store = start_store("sentinel")
        ours = Orders.on_holdfast(stack, zones, store.url)
        plain = Orders.on_redis_py(stack, zones, store.sentinels)
        until(lambda: ours.runs_every_job() and plain.runs_every_job(), TIMEOUT, "the jobs run")

        getattr(store, fault)()
        over_at = boot_now()
        until(lambda: ours.has_order_since(over_at) and plain.has_order_since(over_at), MAX_LEASE + TIMEOUT, "orders are handled again")
        boot_to(boot_now() + RENEWAL + 5)  # by then, each holder has found out whether it still holds
        until(lambda: ours.runs_every_job() and plain.runs_every_job(), TIMEOUT, "the jobs run again")

        for name, service in (("Holdfast", ours), ("redis-py", plain)):
            service.stop()
            report(name, **service.figures()._asdict())
        assert ours.tokens_increase()
        return ours.figures(), plain.figures()

    return run


def test_a_crash_of_the_primary_gives_no_overlap(run_orders):
    ours, plain = run_orders("fail_over")
    assert ours.overlaps == 0
    assert plain.seconds_without_grants >= DOWN_AFTER - 2, "the sentinels have their default timers"


def test_lost_data_gives_an_overlap_only_with_the_plain_lock(run_orders):
    ours, plain = run_orders("lose_data")
    assert (ours.overlaps, ours.lost_locks) == (0, 0)
    assert plain.overlaps > 0 and plain.lost_locks > 0
