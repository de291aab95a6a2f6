# SPDX-License-Identifier: Apache-2.0
"""ZooKeeper and etcd with three members each, whose servers, records and daemons fail: never two holders, losses are told, it goes on."""

import contextlib
import signal
import tempfile

import pytest

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, stays, until
from framework.workers import Workers
from framework.zookeeper_group import ZooKeeperGroup

LEASE = 3
ELECTION = 30  # at most. ZooKeeper can elect the dead leader first, and tries again after its initLimit of 10 s


@pytest.fixture(scope="module", params=[ZooKeeperGroup, EtcdGroup], ids=lambda group: group.scheme)
def group(request):
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder, request.param(folder, members=3) as running:
        yield running


@pytest.fixture
def daemon(group):
    with Daemon(group.url, f"--max-lease={LEASE}s") as running:
        yield running


@pytest.fixture
def client(daemon):
    with UnaryClient(daemon.address) as connected:
        yield connected


def test_two_daemons_hand_a_key_over(group, daemon, client):
    with Daemon(group.url, f"--max-lease={LEASE}s") as other, RawSession(other.address) as holder:
        hold = holder.acquire("k")
        assert outcome(client.try_acquire("k")) == "BUSY"
        waiting = client.begin_acquire("k", wait=20)
        client.wait_queue("k", 1)
        holder.release(hold)
        grant = waiting.result(5).grant
        assert grant.fencing_token > hold.token
        client.release(grant)
        assert client.inspect("k").free


def test_the_death_of_the_leader_costs_nobody_his_keys(group):
    lease = 2 * ELECTION
    with Daemon(group.url, f"--max-lease={lease}s") as daemon, RawSession(daemon.address, lease=lease) as session:
        hold = session.acquire("steady", max_hold=0)
        workers = Workers(daemon.address)
        try:
            until(lambda: workers.witness.grants > 20, TIMEOUT, "the workers work")
            leader = group.wait_leader()
            group.kill(leader)
            killed = boot_now()
            until(lambda: len(workers.grants_after(killed)) > 10, ELECTION, "grants go on")
            group.start_again(leader)
        finally:
            workers.stop()
        assert not workers.witness.faults
        assert hold.is_valid()
        with UnaryClient(daemon.address) as client:
            assert [holder.hold_id for holder in client.inspect("steady").holders] == [hold.hold_id]
        session.release(hold)


def test_without_a_majority_it_says_so_and_recovers(group, daemon, client):
    dead = group.members[:2]
    for member in dead:
        group.kill(member)
    with pytest.raises(Refused) as refused:
        until(lambda: client.try_acquire("k", timeout=60) is None, 60, "it is refused")
    assert refused.value.code == "UNAVAILABLE"
    until(lambda: daemon.health() == "NOT_SERVING", 20, "it is not ready")
    for member in dead:
        group.start(member)
    group.wait_whole()
    daemon.wait_serving(30)
    client.release(client.acquire("k"))


def test_a_daemon_ends_while_no_server_answers(group):
    with Daemon(group.url, "--drain-limit=1s") as daemon, RawSession(daemon.address, lease=LEASE) as session:
        session.acquire("left to its lease")
        try:
            for member in group.members:
                group.stop(member)
            session.begin_acquire("another")
            daemon.program.signal(signal.SIGTERM)
            assert daemon.program.wait() == 0
        finally:
            for member in group.members:
                group.go_on(member)
            group.wait_whole()


def test_a_daemon_that_stood_still_for_too_long_tells_who_held(group, daemon, client):
    """Longer than its session with the servers lasts."""
    with Daemon(group.url, f"--max-lease={LEASE}s") as frozen, RawSession(frozen.address, lease=LEASE, ttl=600) as session:
        hold = session.acquire("k")
        frozen.program.stop()
        grant = client.acquire("k", wait=30)
        assert not hold.is_valid() and grant.fencing_token > hold.token
        frozen.program.go_on()
        assert session.wait_lost(hold, 20)
        assert client.inspect("k").holders[0].hold_id == grant.hold_id
        client.release(grant)


def test_who_held_a_record_that_an_operator_deletes_is_told(group, daemon, client):
    with RawSession(daemon.address, lease=LEASE) as session:
        hold = session.acquire("k", max_hold=0)
        group.delete_records()
        assert session.wait_lost(hold, LEASE)
        client.release(client.acquire("k", wait=10))


def test_a_session_that_the_servers_end_costs_nobody_his_keys(group, daemon, client):
    if group.scheme != "zookeeper":
        pytest.skip("it has none")
    with RawSession(daemon.address, lease=LEASE) as session:
        hold = session.acquire("k", max_hold=0)
        assert group.expire_sessions() >= 1
        daemon.log.wait_for("is unreachable")
        stays(hold.is_valid, 2 * LEASE, "the daemon takes another session and goes on")
        assert outcome(until(lambda: _try(client, "k"), 10, "it answers")) == "BUSY"


def test_revoking_all_leases_starts_a_grace_period(group):
    if group.scheme != "etcd":
        pytest.skip("it has none")
    with Daemon(f"{group.url}-revoked") as daemon, RawSession(daemon.address) as session, UnaryClient(daemon.address) as client:
        hold = session.acquire("k", max_hold=0)
        assert group.revoke_leases() >= 1
        daemon.log.wait_for("grace period", 40)
        assert not client.is_granted("k")
        # That depends on whether the daemon misses the record or its fence first.
        until(lambda: not hold.is_valid() or client.inspect("k").holders, 20, "the holder is notified, or its lock is reclaimed")


def _try(client, key):
    """None while the daemon connects anew."""
    with contextlib.suppress(Refused):
        return client.try_acquire(key)
    return None
