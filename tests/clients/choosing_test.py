# SPDX-License-Identifier: Apache-2.0
"""The section "Choosing a daemon" of docs/internals/library-contract.md. The simulator and unit tests cover its timing."""

import contextlib

import pytest

from daemon_calls import await_free, await_waiter, state
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.waiting import TIMEOUT, stays, until
from holding_relay import HoldingRelay

MINUTE = 60_000


@pytest.fixture
def linked_daemon(stack, folder):
    """Starts a daemon on a shared Redis. Its `link` to that Redis can fail."""
    redis = stack.enter_context(RedisServer(folder))
    links = []

    def start(*options, **settings):
        link = stack.enter_context(contextlib.closing(Relay(f"{folder}/link{len(links)}", redis.socket)))
        links.append(link)
        daemon = stack.enter_context(Daemon(f"redis+unix://{link.path}", "--no-grace", *options, **settings))
        daemon.link = link
        return daemon

    return start


def partition(daemon, kind="cut"):
    if kind == "cut":
        daemon.link.refusing = True
        daemon.link.cut()
    else:
        daemon.link.silent = True


def relay_to(stack, daemon):
    return stack.enter_context(contextlib.closing(HoldingRelay(daemon.address)))


@pytest.mark.parametrize("kind", ["cut", "silent"])
def test_locks_and_waiters_leave_a_daemon_that_has_lost_its_store(connect, linked_daemon, kind):
    first, second = linked_daemon(), linked_daemon()
    client, other = connect(first.address, second.address), connect(second.address)
    tokens = client.call("acquire", "held")["tokens"]
    other.call("acquire", "wanted")
    waiter = client.start("acquire", "wanted", wait_ms=MINUTE)
    await_waiter(first, "wanted")
    partition(first, kind)
    other.call("release", "wanted")
    client.call("acquire", "new", wait_ms=MINUTE)
    assert "tokens" in waiter.result(TIMEOUT)
    assert client.call("check", "held")["held"] and [state(second, "held").fencing_token] == tokens


def test_a_first_acquire_passes_a_daemon_without_a_store(connect, linked_daemon):
    first, second = linked_daemon(), linked_daemon()
    partition(first)
    for options in ({}, {"release_on_disconnect": True}, {"reconnect_grace_ms": MINUTE}):
        client = connect(first.address, second.address, **options)
        client.call("acquire", "k")
        client.call("release", "k")


def test_a_grant_whose_response_was_lost_is_no_rival(connect, linked_daemon):
    first, second = linked_daemon(), linked_daemon()
    client = connect(first.address, second.address)
    client.call("acquire", "keeps-the-session")
    first.link.lose_answers()
    attempt = client.start("acquire", "k")
    until(lambda: state(second, "k").holders, TIMEOUT, "the store has granted")
    partition(first)
    assert "tokens" in attempt.result(TIMEOUT)


@pytest.mark.parametrize("kind", ["cut", "silent"])
def test_a_close_at_a_daemon_that_has_just_lost_its_store_releases_elsewhere(connect, linked_daemon, kind):
    first, second = linked_daemon("--max-lease=10m"), linked_daemon("--max-lease=10m")
    client = connect(first.address, second.address)
    client.call("acquire", "k", lease_ms=10 * MINUTE, max_hold_ms=0)
    partition(first, kind)
    if kind == "cut":
        until(lambda: first.health() != "SERVING", TIMEOUT, "the daemon has noticed")
    client.call("close")
    await_free(second, "k")


def test_a_release_that_missed_the_store_is_delivered_elsewhere(connect, linked_daemon):
    first, second = linked_daemon("--max-lease=10m"), linked_daemon("--max-lease=10m")
    client = connect(first.address, second.address)
    client.call("acquire", "k", lease_ms=10 * MINUTE, max_hold_ms=0)
    partition(first)
    client.call("release", "k")
    await_free(second, "k")


def test_clients_stay_while_no_daemon_has_the_store(connect, stack, linked_daemon):
    daemons = [linked_daemon(), linked_daemon()]
    relays = [relay_to(stack, daemon) for daemon in daemons]
    client = connect(*(relay.address for relay in relays), ttl_ms=MINUTE)
    client.call("acquire", "k", lease_ms=MINUTE)
    for daemon in reversed(daemons):
        partition(daemon)
    stays(lambda: [len(relay.opened) for relay in relays] == [1, 0], 4, "the session keeps its stream")
    assert client.call("check", "k")["held"]


def test_a_proxy_that_shuts_down_keeps_serving_its_stream(connect, daemon, relay):
    client = connect(relay.address, ttl_ms=MINUTE)
    client.call("acquire", "k", lease_ms=MINUTE)
    with relay.shutting_down():
        stays(lambda: client.call("check", "k")["held"], 2, "the library has time to notice the GOAWAY")
        client.call("release", "k")
        assert not state(daemon, "k").holders


def test_a_resume_on_a_slow_store_finishes(connect, linked_daemon):
    first, second, witness = (linked_daemon("--max-lease=10m") for _ in range(3))
    client = connect(first.address, second.address, ttl_ms=10 * MINUTE, connect_timeout_ms=5000)
    client.call("acquire", "k", lease_ms=10 * MINUTE, max_hold_ms=0)
    second.link.delay = 2  # the resume needs two responses, which is more than this address's share of the connect timeout
    first.kill()
    client.call("release", "k")
    until(lambda: state(witness, "k").free, TIMEOUT, "the resume delivers the release")
