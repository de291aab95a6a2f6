# SPDX-License-Identifier: Apache-2.0
"""Calls without a session leave a daemon that has lost its store ("Choosing a daemon" in docs/internals/library-contract.md)."""

import contextlib

import pytest

from daemon_calls import await_waiter, state
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.waiting import TIMEOUT, stays

HOUR_MS = 3_600_000


@pytest.fixture
def fleet(stack, folder):
    """Two daemons, and the link between the first and their store."""
    redis = stack.enter_context(RedisServer(folder))
    link = stack.enter_context(contextlib.closing(Relay(f"{folder}/link", redis.socket)))
    first, second = (stack.enter_context(Daemon(url, "--no-grace")) for url in (f"redis+unix://{link.path}", redis.url))
    return first, second, link


def partition(link):
    link.refusing = True
    link.cut()


def test_a_waiting_acquire_leaves_a_daemon_without_its_store(connect, fleet):
    first, second, link = fleet
    client, holder = connect(first.address, second.address), connect(second.address)
    holder.call("acquire_sessionless", "k", lease_ms=60_000)
    waiter = client.start("acquire_sessionless", "k", wait_ms=HOUR_MS)
    await_waiter(first, "k")
    partition(link)
    holder.call("release", "k")
    assert "tokens" in waiter.result(TIMEOUT)
    assert [each.hold_count for each in state(second, "k").holders] == [1]


def test_a_waiting_acquire_stays_if_no_daemon_is_better(connect, fleet):
    first, second, link = fleet
    sent = bytearray()

    def record(data):
        sent.extend(data)
        return data

    target = ("127.0.0.1", int(first.address.rpartition(":")[2]))
    with contextlib.closing(Relay(f"{link.path}.front", target, requests=record)) as front:
        connect(second.address).call("acquire_sessionless", "contended", lease_ms=60_000)
        connect(f"unix://{front.path}", second.address, connect_timeout_ms=5000).start("acquire_sessionless", "contended", wait_ms=HOUR_MS)
        await_waiter(first, "contended")
        second.kill()
        partition(link)
        stays(lambda: sent.count(b"contended") == 1, 6, "the request is not repeated")


def test_an_observer_leaves_a_daemon_without_its_store(connect, fleet):
    first, second, link = fleet
    leader, observer = connect(second.address), connect(first.address, second.address)
    leader.call("campaign", "e", value="a")
    observed = observer.start("observe", "e", until="b")
    observer.call("observe", "e", until="a")
    partition(link)
    leader.call("release", "e")
    leader.call("campaign", "e", value="b")
    assert observed.result(20)["values"][-1] == "b"  # before its watch is replaced anyway
