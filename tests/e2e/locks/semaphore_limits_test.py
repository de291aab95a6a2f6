# SPDX-License-Identifier: Apache-2.0
"""--semaphore-limit=per-request: a semaphore's limit changes while it is in use."""

import json

import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.doctor import assert_names
from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until

PER_REQUEST = "--semaphore-limit=per-request"


def permit(limit, **fields):
    return {"key": "pool", "mode": "MODE_PERMIT", "limit": limit, **fields}


def two_daemons(stack, url, *options):
    return [stack.enter_context(Daemon(url, "--no-grace", PER_REQUEST, *options)) for _ in range(2)]


def test_the_default_refuses_another_limit_and_names_the_option(client):
    client.acquire(**permit(3))
    with pytest.raises(Refused, match=PER_REQUEST):
        client.acquire(**permit(5))


def test_a_limit_rises_and_falls_in_queue_order_without_a_failure(shared_store, stack):
    old, new = (stack.enter_context(UnaryClient(daemon.address)) for daemon in two_daemons(stack, shared_store))
    held = [old.acquire(**permit(2)) for _ in range(2)] + [new.acquire(**permit(4)) for _ in range(2)]
    assert [outcome(old.try_acquire(**permit(2))), outcome(new.try_acquire(**permit(4)))] == ["BUSY", "BUSY"]
    small = old.begin_acquire(**permit(2, wait=TIMEOUT))
    new.wait_queue("pool", 1)
    large = new.begin_acquire(**permit(4, wait=TIMEOUT))
    old.wait_queue("pool", 2)
    for grant in held[:2]:
        old.release(grant)
    stays(lambda: not small.done() and not large.done(), 1.5, "two permits are taken, and the first waiter's limit is 2")
    old.release(held[2])
    assert outcome(small.result()) == outcome(large.result()) == "ACQUIRED"
    assert (old.inspect("pool").holder_count, old.inspect("pool").limit) == (3, 4)


def test_permits_with_different_limits_are_all_reclaimed(stack, redis_server):
    daemons = two_daemons(stack, redis_server.url, "--max-lease=6s", "--session-lease=6s")
    sessions = [stack.enter_context(RawSession(daemon.address)) for daemon in daemons]
    held = [sessions[0].acquire(**permit(1)), sessions[1].acquire(**permit(3)), sessions[1].acquire(**permit(3))]
    redis_server.restart()
    for daemon in daemons:
        daemon.log.wait_for("may have lost data")
        daemon.wait_serving()
    with UnaryClient(daemons[0].address) as client:
        assert client.inspect("pool").holder_count == 3 and all(hold.is_valid() for hold in held)
        assert outcome(client.try_acquire(**permit(3))) == "BUSY"


def test_inspect_and_doctor_show_different_limits_and_settings(stack, redis_server):
    first, second = two_daemons(stack, redis_server.url)
    stack.enter_context(RawSession(first.address)).acquire(**permit(3))
    assert "differ" not in holdfast(first.address, "inspect", "pool").stdout
    stack.enter_context(RawSession(second.address)).acquire(**permit(5))
    until(lambda: "limits differ (also 3)" in holdfast(second.address, "inspect", "pool").stdout, TIMEOUT, "inspect shows it")
    assert json.loads(holdfast(first.address, "--json", "inspect", "pool").stdout)["other_limit"] == 3
    assert_names(first, "warning", "key-limits", "the latest grant had 5, and another request has 3", "pool")
    stack.enter_context(Daemon(redis_server.url, "--no-grace"))
    assert_names(first, "warning", "daemon-settings", "--semaphore-limit differs")
