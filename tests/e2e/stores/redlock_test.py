# SPDX-License-Identifier: Apache-2.0
"""Redlock: five Redis servers that know nothing of each other, of which some are killed, and some come back empty."""


import pytest
from holdfast.v1 import types_pb2

from framework.admin_http import ADMIN, Metrics
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_server import redis_servers, store_url
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until
from framework.workers import Workers

MAX_LEASE = 2.0
LOCK = "holdfast:default:{}"


@pytest.fixture
def servers(stack, folder):
    return redis_servers(stack, folder, 5)


def daemon_on(servers, *options):
    return Daemon(store_url(servers), f"--max-lease={MAX_LEASE:.0f}s", *options)


@pytest.fixture
def daemon(servers):
    with daemon_on(servers, "--no-grace") as running:
        yield running


@pytest.fixture
def bystander(daemon):
    """A session whose hold nobody touches, so that it stands when something breaks."""
    with RawSession(daemon.address, ttl=3, lease=1) as session:
        yield session, session.acquire("bystander")


def having(servers, key):
    """How many of those that live have the lock."""
    return sum(server.client.exists(LOCK.format(key)) for server in servers)


def test_two_of_five_killed_locks_live_on_and_are_granted(servers, daemon, bystander):
    session, hold = bystander
    workers = Workers(daemon.address)
    try:
        until(lambda: workers.witness.grants > 20, TIMEOUT, "the workers work")
        servers[0].kill()
        servers[3].kill()
        since = boot_now()
        until(lambda: len(workers.grants_after(since)) > 40, 10, "grants go on")
        until(lambda: boot_now() > since + 2, 5, "twice the lease is over")
        assert hold.is_valid() and not hold.lost
        assert daemon.health() == "SERVING"
    finally:
        workers.stop()
    workers.check()
    session.release(hold)
    assert session.acquire("bystander").token > hold.token


@pytest.mark.timed
def test_three_of_five_killed_is_said_and_over_when_one_is_back(servers, daemon, client, bystander):
    session, hold = bystander
    for server in servers[:3]:
        server.kill()
    asked = boot_now()
    with pytest.raises(Refused) as refused:
        client.try_acquire("k", wait=1)
    assert refused.value == ("UNAVAILABLE", "STORE_UNREACHABLE")
    assert "2 of 5 servers" in refused.value.message and boot_now() - asked < 2.5
    until(lambda: daemon.health() == "NOT_SERVING", 2, "health says so")
    assert session.wait_lost(hold, 3) == "LEASE_EXPIRED"
    servers[0].start()
    daemon.wait_serving(10)
    grant = client.acquire("bystander", wait=10)
    assert grant.fencing_token > hold.token
    assert having([servers[0], *servers[3:]], "k") == 0, "what was refused left nothing"


@pytest.mark.timed
def test_a_server_that_restarts_empty_makes_no_second_holder(servers, daemon, bystander):
    session, hold = bystander
    workers = Workers(daemon.address)
    with daemon_on(servers) as other:
        elsewhere = Workers(other.address, witness=workers.witness)
        try:
            for server in servers:
                until(lambda: len(workers.grants_after(0)) > 20 and len(elsewhere.grants_after(0)) > 20, TIMEOUT, "both work")
                server.restart()
                until(lambda s=server: s.client.exists(LOCK.format("bystander")), 3, "the hold is put there again")
                restarted = boot_now()
                until(lambda: boot_now() > restarted + MAX_LEASE + 0.5, 5, "it grants again")
                assert len(workers.grants_after(restarted)) > 0, "the others did meanwhile"
        finally:
            workers.stop()
            elsewhere.stop()
    workers.check()
    elsewhere.check()
    assert hold.is_valid() and not hold.lost, "though every server has lost its data since"
    assert having(servers, "bystander") == 5


def test_a_hold_on_three_servers_outlives_the_loss_of_one_of_them(servers, daemon, client):
    """The case that Redlock is known for: the votes of two servers were missing, and a third one forgets."""
    for server in servers[3:]:
        server.stop()
    grant = client.acquire("k", lease=MAX_LEASE)
    granted = boot_now()
    for server in servers[3:]:
        server.kill()
        server.go_on()
        server.start()
    with daemon_on(servers) as other, UnaryClient(other.address) as second:
        servers[2].restart()
        again = second.acquire("k", wait=10, lease=MAX_LEASE)
        assert boot_now() - granted >= MAX_LEASE - 0.05
        assert again.fencing_token > grant.fencing_token


def test_each_server_has_a_metric(servers):
    def states():
        metrics = Metrics(daemon)
        return [metrics("holdfast_store_member_up", member=server.url) for server in servers]

    with daemon_on(servers, "--no-grace", ADMIN) as daemon:
        assert states() == [1] * 5
        servers[1].kill()
        until(lambda: states() == [1, 0, 1, 1, 1], 10, "the server is reported as down")
        servers[1].start()
        until(lambda: states() == [1] * 5, 10, "the server is reported as up")


@pytest.mark.timed
def test_waiters_of_two_daemons_are_woken(servers, daemon, client):
    with daemon_on(servers, "--no-grace") as other, UnaryClient(other.address) as second:
        grant = client.acquire("k")
        waiting = second.begin_acquire("k", wait=10)
        second.wait_queue("k", 1)
        client.release(grant)
        released = boot_now()
        assert outcome(waiting.result(10)) == "ACQUIRED"
        assert boot_now() - released < 1, "long before a lost wake-up is noticed"


def test_permits_and_replication_are_refused_with_the_reason(servers, client):
    with pytest.raises(Refused) as refused:
        client.try_acquire("k", mode=types_pb2.MODE_PERMIT, limit=2)
    assert refused.value == ("UNIMPLEMENTED", "UNSUPPORTED")
    assert "PERMIT" in refused.value.message and "semaphores" in refused.value.message
    url = store_url(servers)
    with pytest.raises(Exception, match="replicas"):
        Daemon(url, "--replication=acked:1", ready=False)
