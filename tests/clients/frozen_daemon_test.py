# SPDX-License-Identifier: Apache-2.0
"""Rules 12 and 15 of docs/internals/library-contract.md, with a daemon that keeps its connections but does not respond."""

import contextlib

import pytest

from daemon_calls import await_waiter, state
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.waiting import TIMEOUT, stays, until
from holding_relay import HoldingRelay

HOUR_MS = 3_600_000


@contextlib.contextmanager
def frozen(daemon):
    daemon.program.stop()
    try:
        yield
    finally:
        daemon.program.go_on()


def hold_counts(daemon, key):
    return [holder.hold_count for holder in state(daemon, key).holders]


@pytest.mark.parametrize("queued", [False, True])
@pytest.mark.rows("acquire with a wait")
def test_a_waiting_acquire_leaves_a_frozen_daemon(connect, two_daemons, queued):
    first, second = two_daemons
    client, holder = connect(first.address, second.address), connect(second.address)
    holder.call("acquire_sessionless", "k", lease_ms=60_000)
    assert client.error("acquire_sessionless", "k", wait_ms=50) == "busy"  # connects to the first
    if queued:
        waiter = client.start("acquire_sessionless", "k", wait_ms=HOUR_MS)
        await_waiter(first, "k")
    with frozen(first):
        if not queued:
            waiter = client.start("acquire_sessionless", "k", wait_ms=HOUR_MS)
        holder.call("release", "k")
        assert "tokens" in waiter.result(25)
    stays(lambda: hold_counts(first, "k") == [1], 0.5, "the late copy neither adds to the hold nor ends it")
    client.call("renew", "k")
    client.call("release", "k")


def test_calls_without_a_wait_probe_their_daemon_and_leave_it(connect, stack, two_daemons):
    first, second = two_daemons
    relays = [stack.enter_context(contextlib.closing(HoldingRelay(first.address))) for _ in range(3)]
    acquirer, releaser, inspector = clients = [connect(relay.address, second.address) for relay in relays]
    for number, client in enumerate(clients):
        client.call("acquire_sessionless", f"held{number}", lease_ms=60_000)
    for relay in relays:
        relay.unary_methods.clear()
    with frozen(first):
        calls = [acquirer.start("acquire_sessionless", "k", mode="permit", limit=2, lease_ms=60_000),
                 releaser.start("release", "held1"), inspector.start("inspect", "held2")]
        granted, released, inspected = (call.result(25) for call in calls)
    assert all("WhoAmI" in relay.unary_methods for relay in relays)
    assert "error" not in released and state(second, "held1").free and inspected["locked"]
    stays(lambda: [([holder.fencing_token], holder.hold_count) for holder in state(first, "k").holders] == [(granted["tokens"], 1)],
          0.5, "the late copy neither adds a hold nor ends this one")


def test_a_thawed_daemon_does_not_undo_a_grant_that_another_has_returned(connect, stack, folder):
    redis = stack.enter_context(RedisServer(folder))
    link = stack.enter_context(contextlib.closing(Relay(f"{folder}/link", redis.socket)))
    first, second = (stack.enter_context(Daemon(url, "--no-grace")) for url in (f"redis+unix://{link.path}", redis.url))
    client = connect(first.address, second.address)
    client.call("acquire_sessionless", "connects")
    with contextlib.ExitStack() as freeze:
        with link.delaying_answers():
            call = client.start("acquire_sessionless", "k", lease_ms=60_000)
            (holder,) = until(lambda: state(second, "k").holders, TIMEOUT, "the store has the first daemon's grant")
            freeze.enter_context(frozen(first))
        tokens = call.result(25)["tokens"]
    assert tokens >= [holder.fencing_token]
    stays(lambda: [holder.fencing_token for holder in state(first, "k").holders] == tokens, 0.5, "the cancelled call leaves the hold alone")


@pytest.mark.rows("acquire with a wait")
def test_a_waiter_keeps_its_queue_entry_at_a_healthy_daemon(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire_sessionless", "k", lease_ms=60_000)
    waiter = client.start("acquire_sessionless", "k", lock="b", wait_ms=HOUR_MS)
    until(lambda: any(entry.waiting_for.seconds >= 6 for entry in state(daemon, "k").waiters), 25, "one request outlasts the probes")
    client.call("release", "k")
    assert "tokens" in waiter.result(TIMEOUT)


@pytest.mark.parametrize("mode", [{}, {"mode": "shared"}, {"mode": "permit", "limit": 2}], ids=["exclusive", "shared", "permit"])
def test_a_retry_at_another_daemon_gets_the_same_hold(connect, stack, two_daemons, mode):
    first, second = two_daemons
    relay = stack.enter_context(contextlib.closing(HoldingRelay(first.address)))
    relay.lose_response_to.append("Acquire")
    client = connect(relay.address, second.address)
    client.call("acquire_sessionless", "k", **mode)
    assert not relay.lose_response_to and hold_counts(second, "k") == [1]
    client.call("release", "k")
    assert state(second, "k").free


def test_a_grant_behind_a_silent_connection_is_fetched(connect, stack, folder, two_daemons):
    first, second = two_daemons
    proxy = stack.enter_context(contextlib.closing(Relay(f"{folder}/proxy", ("127.0.0.1", int(first.address.rpartition(":")[2])))))
    client = connect(f"unix://{proxy.path}", second.address)
    client.call("acquire_sessionless", "connects", wait_ms=HOUR_MS)
    proxy.lose_answers()
    waiter = client.start("acquire_sessionless", "k", mode="permit", limit=2, lease_ms=60_000, wait_ms=HOUR_MS)
    (holder,) = until(lambda: state(second, "k").holders, TIMEOUT, "the first daemon has granted it")
    assert waiter.result(25).get("tokens") == [holder.fencing_token] and hold_counts(second, "k") == [1]
    client.call("release", "k")
    assert state(second, "k").free


@pytest.mark.parametrize("restored", [False, True])
@pytest.mark.rows("`renew`")
def test_a_renewal_leaves_a_frozen_daemon_within_the_lease(connect, two_daemons, restored):
    first, second = two_daemons
    client = connect(first.address, second.address)
    handle = client.call("acquire_sessionless", "k", lease_ms=9000)["handle"]
    if restored:  # it knows no validity, and has yet to connect
        client = connect(first.address, second.address)
        client.call("restore", "k", handle=handle)
    with frozen(first):
        client.call("renew", "k", lease_ms=60_000)
        assert client.call("check", "k")["held"] and state(second, "k").holders[0].expires_in.seconds > 9


@pytest.mark.rows("`renew`")
def test_a_renewal_outlasts_a_stall_of_its_only_daemon(connect, daemon):
    client = connect(daemon.address, connect_timeout_ms=1000)
    client.call("restore", "k", handle=connect(daemon.address).call("acquire_sessionless", "k", lease_ms=60_000)["handle"])
    until(lambda: client.error("inspect", "k") is None, TIMEOUT, "the client has connected")
    with frozen(daemon):
        renewal = client.start("renew", "k")
        stays(lambda: not renewal.done(), 3, "the renewal goes on after its first attempts")
    assert "error" not in renewal.result(TIMEOUT)


def test_close_signals_before_it_flushes(connect, daemon):
    client = connect(daemon.address, background_release=True, ttl_ms=60_000)
    connect(daemon.address, ttl_ms=60_000).call("acquire", "taken")
    client.call("enter", "running")
    owner = client.call("acquire", "k")["owner"]
    calls = [client.start("acquire", "taken", wait_ms=HOUR_MS)]
    await_waiter(daemon, "taken")
    with frozen(daemon):
        client.call("release", "k")
        # These two wait for the release's response.
        calls += [client.start("acquire", "k", lock="b", owner=owner), client.start("acquire_sessionless", "k", lock="c")]
        stays(lambda: not any(call.done() for call in calls), 0.3, "the calls wait")
        closed = client.start("close")
        # The release is given up after 10 s.
        assert client.start("await_loss", "running").result(6).get("reason") == "SESSION_CLOSED"
        calls.append(client.start("acquire", "k", lock="d", owner=owner))
        for call in calls:
            assert "closed" in call.result(6).get("message", "")
        assert not closed.done()
    closed.result(TIMEOUT)
    assert state(daemon, "k").free and not state(daemon, "running").free
    assert client.error("release", "running") == "lost"
