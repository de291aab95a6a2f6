# SPDX-License-Identifier: Apache-2.0
"""Redis behind Sentinel: the daemon is where the primary is, and a failover gives no key to two."""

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
