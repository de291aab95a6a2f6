# SPDX-License-Identifier: Apache-2.0
"""Redis behind Sentinel: the daemon is where the primary is, and a failover gives no key to two."""

import pathlib
import re

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.sentinel_group import NAME, SentinelGroup
from framework.unary_client import UnaryClient
from framework.waiting import until

MAX_LEASE = 15  # a failover takes a few seconds, on a busy machine more


@pytest.fixture
def group(folder):
    servers = SentinelGroup(folder)
    yield servers
    servers.close()


def started(url):
    return Daemon(url, "--no-grace", f"--max-lease={MAX_LEASE}s")


def check_failover(group, fail):
    """`fail` makes another server the primary. Who has a key keeps it, and nobody else gets it."""
    with started(group.url) as daemon, RawSession(daemon.address, lease=MAX_LEASE) as session, \
            UnaryClient(daemon.address) as other:
        held = session.acquire("held")
        before = group.primary()
        fail(before)
        until(lambda: group.primary() not in (None, before), 20, "another server is the primary")
        other.acquire("free", wait=3 * MAX_LEASE)
        assert not other.inspect("held").free
        assert session.lost.empty()
        session.release(held)
        other.acquire("held")


def test_a_primary_that_dies_is_followed_by_another(group):
    check_failover(group, group.kill)


def test_a_planned_switchover_is_followed(group):
    check_failover(group, lambda _: group.clients[group.sentinels[0]].execute_command("SENTINEL", "FAILOVER", NAME))


def test_one_sentinel_is_enough_to_find_the_primary(group):
    for port in group.sentinels[:2]:
        group.kill(port)
    with started(group.url) as daemon, UnaryClient(daemon.address) as client:
        client.acquire("k")


def test_a_name_that_no_sentinel_knows_is_said(group):
    with Daemon(group.url.replace(NAME, "others"), ready=False) as daemon:
        line = daemon.log.wait_for("monitors no primary")
        assert "'others'" in line


@pytest.fixture
def steady_group(folder):
    """It does not fail over by itself."""
    servers = SentinelGroup(folder, down_after_ms=600_000)
    yield servers
    servers.close()


def kill_majority_and_replica(group):
    for port in (*group.sentinels[1:], group.servers[1]):
        group.kill(port)


def test_an_unconfirmed_primary_is_used_only_if_confirmations_are_off_or_denied(steady_group):
    kill_majority_and_replica(steady_group)
    with started(steady_group.url + "?confirm_primary=false") as daemon, UnaryClient(daemon.address) as client:
        client.acquire("off")
    with Daemon(steady_group.url, "--no-grace", f"--max-lease={MAX_LEASE}s", ready=False) as daemon, UnaryClient(daemon.address) as client:
        line = daemon.log.wait_for("may have been replaced")
        assert f"fewer than 2 sentinels name it, and the replica 127.0.0.1:{steady_group.servers[1]} does not" in line
        steady_group.clients[steady_group.sentinels[0]].execute_command("ACL SETUSER default -sentinel|myid")
        assert "SENTINEL MYID" in daemon.log.wait_for("cannot be confirmed")
        client.acquire("denied", wait=MAX_LEASE)


def test_the_documented_user_confirms_the_primary_through_one_address(steady_group):
    page = (pathlib.Path(__file__).parents[3] / "docs/stores/sentinel.md").read_text()
    sentinels = [steady_group.clients[port] for port in steady_group.sentinels]
    for sentinel in sentinels:
        sentinel.execute_command(*re.search("^ACL SETUSER .*", page, re.MULTILINE)[0].split())
    steady_group.kill(steady_group.servers[1])
    url = steady_group.url_by(steady_group.sentinels[:1]) + "?sentinel_user=holdfast&sentinel_password=PASSWORD"
    with started(url) as daemon, UnaryClient(daemon.address) as client:
        client.acquire("k")
        until(lambda: all(any(one["user"] == "holdfast" for one in sentinel.client_list()) for sentinel in sentinels), 20, "it asks all")
    assert [entry for sentinel in sentinels for entry in sentinel.execute_command("ACL", "LOG")] == []
