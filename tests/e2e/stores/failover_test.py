# SPDX-License-Identifier: Apache-2.0
"""What a promoted replica may not know, and how soon it grants (docs/internals/store-internals.md, "Failover"): the faults that each rule is for, on
real servers. One sentinel says where the primary is, and the test tells it."""

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.requests import Refused, seconds
from framework.sentinel_group import SentinelGroup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, until

MAX_LEASE = 6
SOON = 2.5


@pytest.fixture
def group(folder):
    servers = SentinelGroup(folder, sentinels=1, down_after_ms=600_000)
    yield servers
    servers.close()


def started(group, *options, ready=True):
    return Daemon(group.url, f"--max-lease={MAX_LEASE}s", *options, ready=ready)


def resumes_after(client, began):
    client.acquire("free", wait=3 * MAX_LEASE)
    return boot_now() - began


def let_all_write(group):
    """Until each daemon has said what it will hold, at a time at which the replica surely was one: it tells its age in seconds."""
    replica = group.clients[group.servers[1]]
    until(lambda: replica.info("server")["uptime_in_seconds"] >= 4, TIMEOUT, "the replica has been up for a while")
    boot_to(boot_now() + 1)
    group.wait_synced()


def test_grants_go_on_as_soon_as_every_daemon_has_reclaimed(group):
    with started(group, "--no-grace") as one, started(group) as two, RawSession(one.address, lease=MAX_LEASE) as session, \
            UnaryClient(two.address) as other:
        held = session.acquire("held")
        let_all_write(group)
        began = group.promote(group.servers[1])
        assert resumes_after(other, began) < SOON
        assert not other.inspect("held").free and session.lost.empty()
        session.release(held)
        assert other.acquire("held").fencing_token > held.token


def test_a_lease_without_a_session_is_put_back_too(group):
    """Also where no replica had heard of it."""
    primary, replica = group.servers
    with started(group, "--no-grace") as one, UnaryClient(one.address) as client, UnaryClient(one.address) as other:
        let_all_write(group)
        old = client.acquire("old", lease=MAX_LEASE)
        released = client.acquire("released", lease=MAX_LEASE)
        group.wait_synced()
        group.cut_replication(primary)
        client.release(released)
        client.renew(old, lease=MAX_LEASE)
        new = client.acquire("new", lease=MAX_LEASE)
        began = group.promote(replica)
        assert resumes_after(other, began) < SOON
        for lease in (old, new):
            assert seconds(client.renew(lease, lease=MAX_LEASE).lease) == pytest.approx(MAX_LEASE, abs=0.1)
        assert other.acquire("released").fencing_token > released.fencing_token


def test_a_daemon_that_died_is_waited_for(group):
    """Its clients may rely on what it granted, and nobody is there to say it again."""
    with started(group, "--no-grace") as one, started(group) as two, UnaryClient(two.address) as other:
        session = RawSession(one.address, lease=MAX_LEASE)
        session.acquire("held")
        let_all_write(group)
        one.kill()
        with started(group):  # another life, which does not answer for the first
            began = group.promote(group.servers[1])
            assert resumes_after(other, began) > MAX_LEASE - 1


@pytest.mark.timed
def test_a_replica_that_is_not_listed_is_minded(group):
    """It may be promoted with data that knows nothing of a daemon that came meanwhile."""
    primary, replica = group.servers
    with started(group, "--no-grace") as first:
        let_all_write(group)
        group.cut_replication(primary)
        first.kill()  # or it would stand in for the replica
        with started(group, ready=False) as late, UnaryClient(late.address) as client:
            late.log.wait_for("does not know this daemon")
            with pytest.raises(Refused) as refused:
                client.try_acquire("k")
            assert refused.value.reason == "GRACE_PERIOD"
            group.mend_replication(primary)
            began = boot_now()
            client.acquire("k", wait=MAX_LEASE)
            assert boot_now() - began < MAX_LEASE / 2


def test_a_replica_that_comes_back_from_an_old_disk_ends_no_grace_early(group):
    _, replica = group.servers
    with started(group, "--no-grace") as one, UnaryClient(one.address) as client:
        let_all_write(group)
        group.clients[replica].save()
        group.restart_with_its_disk(replica)
        began = group.promote(replica)
        assert resumes_after(client, began) > MAX_LEASE - 1


@pytest.mark.parametrize("idle", [0, 1.5])  # in that time the daemon's sign of life is the first that arrives
def test_a_primary_that_was_a_replica_for_a_moment_is_another_one(group, idle):
    """Its clients' connections live on, and what they were granted may be gone."""
    primary, replica = group.servers
    with Daemon(f"redis://127.0.0.1:{primary}", "--no-grace", f"--max-lease={MAX_LEASE}s") as one, \
            RawSession(one.address, lease=MAX_LEASE) as session, UnaryClient(one.address) as other:
        let_all_write(group)
        group.cut_replication(primary)
        held = session.acquire("held")  # of which the replica knows nothing
        group.mend_replication(primary)
        group.clients[replica].execute_command("REPLICAOF", "NO", "ONE")
        group.clients[primary].execute_command("REPLICAOF", "127.0.0.1", replica)
        until(lambda: group.clients[primary].info("replication")["master_link_status"] == "up", TIMEOUT, "it is a replica")
        group.clients[primary].execute_command("REPLICAOF", "NO", "ONE")
        group.clients[replica].execute_command("REPLICAOF", "127.0.0.1", primary)
        began = boot_now()
        boot_to(began + idle)
        assert resumes_after(other, began) > MAX_LEASE - 1
        assert held.is_valid() and session.lost.empty()
