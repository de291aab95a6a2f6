# SPDX-License-Identifier: Apache-2.0
"""Cases for Windows only. tests/platforms/windows runs them in a network namespace, where the default address is free."""

import pytest

from daemon_calls import await_waiter, state
from drivers import WINDOWS, Client
from framework.daemon import Daemon
from framework.waiting import TIMEOUT, stays, until

pytestmark = [pytest.mark.windows, pytest.mark.skipif(not WINDOWS, reason="needs tests/platforms/windows")]

DEFAULT_ADDRESS = "127.0.0.1:7420"


def test_the_default_address(driver, stack, folder):
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", listen=DEFAULT_ADDRESS))
    client = Client(driver)
    client.call("connect", connect_timeout_ms=30_000)
    stack.callback(client.call, "close")
    assert client.call("acquire", "k")["tokens"] == [state(daemon, "k").fencing_token]


def test_a_host_name(connect, daemon):
    assert connect(daemon.address.replace("127.0.0.1", "localhost")).call("acquire", "k")["tokens"] == [state(daemon, "k").fencing_token]


def test_no_daemon_at_the_default_address_says_how_to_start_one(driver, stack):
    client = Client(driver)
    client.call("connect", connect_timeout_ms=3000)
    stack.callback(client.call, "close")
    response = client.start("acquire", "k").result(TIMEOUT)
    assert response["error"] == "unavailable"
    assert all(word in response["message"] for word in (DEFAULT_ADDRESS, "holdfastd", "HOLDFAST_ADDRESS")), response
    assert "unknown error" not in response["message"].lower()


def test_a_release_passes_the_lock_to_a_waiter(connect, daemon):
    holder = connect(daemon.address)
    first = holder.call("acquire", "k")["tokens"]
    waiter = connect(daemon.address).start("acquire", "k", wait_ms=1000 * TIMEOUT)
    await_waiter(daemon, "k")
    assert not waiter.done()
    holder.call("release", "k")
    assert waiter.result(TIMEOUT)["tokens"] > first


@pytest.mark.parametrize("options", [{"ttl_ms": 120_000, "release_on_disconnect": True}, {"ttl_ms": 8000}], ids=["at once", "after the ttl"])
def test_a_killed_daemon_is_a_loss(connect, daemon, options):
    client = connect(daemon.address, **options)
    client.call("acquire", "k", lease_ms=60_000)
    daemon.kill()
    assert client.call("await_loss", "k")["reason"] == "SESSION_CLOSED"
    assert not client.call("check", "k")["held"]
    assert client.error("release", "k") == "lost"


def test_a_killed_holder_is_freed_after_its_ttl(own_driver, daemon):
    """A connection from Windows is never direct, so the daemon cannot know that the process has ended."""
    own_driver.connect(daemon.address, ttl_ms=120_000).call("acquire", "long")
    own_driver.connect(daemon.address, ttl_ms=120_000, release_on_disconnect=True).call("acquire", "at once")
    own_driver.connect(daemon.address, ttl_ms=5000).call("acquire", "short")
    own_driver.close()
    until(lambda: state(daemon, "at once").free and state(daemon, "short").free, 20, "the keys are free before their leases end")
    stays(lambda: not state(daemon, "long").free, 0.5, "the key waits for the TTL")
