# SPDX-License-Identifier: Apache-2.0
"""Rule 12 of docs/internals/library-contract.md."""

import contextlib
import signal

import pytest

from daemon_calls import await_free, cli, state
from drivers import Client, Driver
from framework.waiting import TIMEOUT, stays, until

# No session expires while the relay holds its pings back.
BACKGROUND = {"background_release": True, "ttl_ms": 60_000}


def waits(call):
    stays(lambda: not call.done(), 0.5, "the call waits for the release")


def test_a_release_waits_by_default(connect, relay):
    client = connect(relay.address, ttl_ms=60_000)
    client.call("acquire", "k")
    with relay.holding_releases():
        release = client.start("release", "k")
        waits(release)
    assert "error" not in release.result(TIMEOUT)


@pytest.mark.parametrize("op", ["acquire", "enter"])
def test_a_background_release_returns_before_it_arrives(connect, daemon, relay, op):
    client = connect(relay.address, **BACKGROUND)
    client.call(op, "k")
    with relay.holding_releases():
        client.call("release", "k")
        assert relay.holding.wait(TIMEOUT)
        assert not client.call("check", "k")["held"] and not state(daemon, "k").free
    await_free(daemon, "k")


def test_a_known_loss_is_still_reported(connect, daemon):
    client = connect(daemon.address, **BACKGROUND)
    client.call("acquire", "k")
    cli(daemon, "force-release", "k")
    client.call("await_loss", "k")
    assert client.start("release", "k").result(TIMEOUT).get("reason") == "FORCED"
    await_free(daemon, "k")


@pytest.mark.parametrize("op", ["acquire", "acquire_sessionless", "inspect"])
def test_a_later_call_finds_the_key_free(connect, relay, op):
    client = connect(relay.address, **BACKGROUND)
    client.call("acquire", "j", "k")
    with relay.holding_releases():
        client.call("release", "j")
        later = client.start(op, "k")
        waits(later)
    response = later.result(TIMEOUT)
    assert "error" not in response and not response.get("locked")


def test_a_later_observer_does_not_see_the_resigned_leader(connect, relay):
    client = connect(relay.address, **BACKGROUND)
    client.call("campaign", "e", value="a")
    with relay.holding_releases():
        client.call("release", "e")
        observed = client.start("observe", "e", until="b")
        waits(observed)
    client.call("campaign", "e", value="b")
    assert observed.result(TIMEOUT)["values"] == ["b"]


def test_the_next_acquire_does_not_wait_for_the_response(connect, daemon, proxy):
    client = connect(f"unix://{proxy.path}", **BACKGROUND)
    first = client.call("acquire", "k")["tokens"]
    with proxy.delaying_answers():
        client.call("release", "k")
        second = client.start("acquire", "k", lock="b")
        until(lambda: [state(daemon, "k").fencing_token] > first, 6, "the daemon has granted the key again")
    assert second.result(TIMEOUT)["tokens"] > first


def test_the_same_owner_gets_a_new_hold(connect, daemon, relay):
    client = connect(relay.address, **BACKGROUND)
    first = client.call("acquire", "k", mode="shared")
    with relay.holding_releases():
        client.call("release", "k")
        second = client.start("acquire", "k", lock="b", owner=first["owner"])
        waits(second)
    assert second.result(TIMEOUT).get("tokens", []) > first["tokens"] and client.call("check", "b")["held"]
    client.call("release", "b")
    await_free(daemon, "k")


def test_the_order_survives_a_move(connect, daemon):
    client = connect(daemon.address, **BACKGROUND)
    for key in "abc":
        client.call("acquire", key, lease_ms=60_000)
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait(8) == 0
    for key in "abc":
        client.call("release", key)
    later = [client.start("acquire", "a"), client.start("acquire_sessionless", "b"), client.start("inspect", "c")]
    daemon.start()
    responses = [call.result(TIMEOUT) for call in later]
    assert not any("error" in response or response.get("locked") for response in responses), responses


@pytest.mark.parametrize("arrived", [False, True])
def test_the_order_survives_a_reconnect(connect, daemon, proxy, relay, arrived):
    proxy.lead_to(("127.0.0.1", int(relay.address.rpartition(":")[2])))
    client = connect(f"unix://{proxy.path}", reconnect_grace_ms=60_000, **BACKGROUND)
    first = client.call("acquire", "k")["tokens"]
    with contextlib.nullcontext() if arrived else relay.holding_releases():
        proxy.lose_answers()
        client.call("release", "k")
        if arrived:
            await_free(daemon, "k")
        second = client.start("acquire", "k", lock="b")
        waits(second)
        proxy.lead_to(daemon.address.removeprefix("unix://"))
        proxy.cut()
        tokens = second.result(TIMEOUT).get("tokens", [])
    assert tokens > first and [state(daemon, "k").fencing_token] == tokens and client.call("check", "b")["held"]


def test_unanswered_releases_are_bounded(connect, daemon, relay):
    client = connect(relay.address, **BACKGROUND)
    with relay.holding_releases():
        client.call("burst", prefix="a", count=1024)
    client.call("inspect", "a1023")
    relay.holding.clear()
    with relay.holding_releases():
        burst = client.start("burst", prefix="b", count=1025)
        assert relay.holding.wait(TIMEOUT)
        stays(lambda: not burst.done(), 1.5, "the last release waits")
    assert burst.result(TIMEOUT).get("acquired") == 1025
    await_free(daemon, "b0", "b1024")


def test_close_waits_for_the_release(connect, daemon, relay):
    client = connect(relay.address, reconnect_grace_ms=60_000, **BACKGROUND)
    client.call("acquire", "k")
    with relay.holding_releases():
        client.call("release", "k")
        closed = client.start("close")
        stays(lambda: not closed.done(), 3, "close waits for the release")
    closed.result(TIMEOUT)
    assert state(daemon, "k").free


def test_a_normal_exit_waits_for_the_release(driver, stack, daemon, relay):
    program = stack.enter_context(contextlib.closing(Driver(driver.language)))
    client = Client(program)
    client.call("connect", addresses=[relay.address], reconnect_grace_ms=60_000, connect_timeout_ms=30_000, **BACKGROUND)
    client.call("acquire", "k")
    with relay.holding_releases():
        client.start("exit", "k")
        assert relay.holding.wait(TIMEOUT)
        stays(lambda: program.process.poll() is None, 1, "the process waits for the release")
    assert program.process.wait(TIMEOUT) == 0
    assert state(daemon, "k").free


def test_a_normal_exit_gives_up_if_no_daemon_returns(driver, stack, daemon, capfd):
    program = stack.enter_context(contextlib.closing(Driver(driver.language)))
    client = Client(program)
    client.call("connect", addresses=[daemon.address], reconnect_grace_ms=600_000, **BACKGROUND)
    client.call("acquire", "k", lease_ms=60_000)
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait(TIMEOUT) == 0
    client.start("exit", "k")
    assert program.process.wait(TIMEOUT) == 0  # far less than the grace
    if driver.language != "java":  # its logging has shut down by then
        assert "background release" in capfd.readouterr().err
