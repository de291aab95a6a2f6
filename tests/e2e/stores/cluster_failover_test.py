# SPDX-License-Identifier: Apache-2.0
"""A Cluster failover ends its grace period early only if every lock that may be in use has been reclaimed."""

import signal

import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until

# A grant within half of this shows an early end, however slow the machine is.
LONG = 60
SHORT = 6


@pytest.fixture
def cluster(folder):
    servers = RedisCluster(folder)
    # A replica that has just started is not trusted with an early end.
    until(lambda: servers.clients[servers.servers[-1]].info("server")["uptime_in_seconds"] >= 5, TIMEOUT, "the servers have aged")
    yield servers
    servers.close()


def start(cluster, max_lease, *flags):
    return Daemon(cluster.url, f"--max-lease={max_lease}s", *flags)


def replicate(cluster, primary):
    """Returns once the replica has everything that was written so far."""
    offset = cluster.clients[primary].info("replication")["master_repl_offset"]
    replica = cluster.clients[cluster.replica_of(primary)]
    until(lambda: replica.info("replication")["slave_repl_offset"] >= offset, TIMEOUT, "the replica has caught up")


def stop_replication(cluster, primary):
    replicate(cluster, primary)
    cluster.ask(cluster.replica_of(primary), "CONFIG SET", "masterauth", "no such password")
    cluster.ask(primary, "CLIENT KILL", "TYPE", "replica")


def promote(cluster, primary):
    """Returns the time of the fault, once the replica has the primary's slots."""
    slot = cluster.slot_of(cluster.key_at(primary))
    began = boot_now()
    cluster.kill(primary)
    until(lambda: cluster.owner_of(slot) not in (None, primary), TIMEOUT, "the replica has the slots")
    return began


def switch_over(cluster, primary):
    """Primaries that have not heard of the previous switch deny their vote, and Redis gives up after 5 s."""
    slot = cluster.slot_of(cluster.key_at(primary))
    next_attempt = boot_now()

    def has_switched():
        nonlocal next_attempt
        if cluster.owner_of(slot) not in (None, primary):
            return True
        if boot_now() >= next_attempt:
            cluster.fail_over(primary)
            next_attempt = boot_now() + 6
        return False

    until(has_switched, 60, "the replica has the slots")


def test_planned_failovers_of_all_shards_and_back_pause_only_briefly(cluster):
    keys = [cluster.key_at(port) for port in cluster.primaries()]
    with start(cluster, LONG, "--no-grace") as daemon, RawSession(daemon.address) as session, \
            UnaryClient(daemon.address) as client:
        holds = [session.acquire(cluster.key_at(port, "held")) for port in cluster.primaries()]
        for key in [*keys, keys[0]]:
            primary = cluster.owner_of(cluster.slot_of(key))
            before = client.acquire(key, wait=LONG / 2)
            client.release(before)
            switch_over(cluster, primary)
            after = client.acquire(key, wait=LONG / 2)
            assert after.fencing_token > before.fencing_token
            client.release(after)
            until(lambda primary=primary, key=key: is_registered_replica(cluster, primary, key), 30,
                  "the former primary is a known replica")
            # The daemon closes this connection within a second. After a quick failback, that would refuse a request in flight.
            cluster.ask(primary, "CLIENT KILL", "TYPE", "normal")
        until(lambda: daemon.health() == "SERVING", 10, "the daemon serves")
        assert session.lost.empty()
        assert [session.release(hold) for hold in holds] == [0, 0, 0]


def is_registered_replica(cluster, port, key):
    server = cluster.clients[port]
    if server.info("replication").get("master_link_status") != "up":
        return False
    primary = cluster.clients[cluster.owner_of(cluster.slot_of(key))]
    listed = any(primary.hexists(name, f"127.0.0.1:{port}") for name in primary.keys("holdfast:#replicas*"))
    return listed and server.info("replication")["slave_repl_offset"] >= primary.info("replication")["master_repl_offset"]


def test_writes_that_the_replica_missed_are_restored_before_grants_resume(cluster):
    primary = cluster.primaries()[0]
    held, leased, released, unused = (cluster.key_at(primary, name) for name in ("held", "leased", "released", "unused"))
    with start(cluster, LONG, "--no-grace") as first, start(cluster, LONG) as second, \
            RawSession(first.address, lease=LONG) as session, UnaryClient(first.address) as client, \
            UnaryClient(second.address) as other:
        gone = client.acquire(released, lease=LONG, wait=LONG / 2)
        for key in (held, leased):
            client.release(client.acquire(key))
        stop_replication(cluster, primary)
        hold = session.acquire(held)
        lease = client.acquire(leased, lease=LONG)
        client.release(gone)
        promote(cluster, primary)
        other.acquire(unused, wait=LONG / 2)
        for key in (held, leased):
            assert outcome(other.try_acquire(key, wait=1)) != "ACQUIRED"
        assert other.acquire(released, wait=10).fencing_token > gone.fencing_token
        assert session.lost.empty()
        assert (session.release(hold), client.release(lease)) == (0, 0)
        assert other.acquire(held).fencing_token > hold.token


def test_a_release_is_repeated_also_after_an_earlier_full_grace_period(cluster):
    primary = cluster.servers[0]
    key, other = cluster.key_at(primary), cluster.key_at(primary, "other")
    with start(cluster, LONG, "--no-grace") as daemon, RawSession(daemon.address, lease=LONG) as session, \
            UnaryClient(daemon.address) as client:
        cluster.ask(primary, "FLUSHALL")
        daemon.log.wait_for("the shard at")
        assert not client.is_granted(other)
        assert holdfast(daemon.address, "end-grace", "--note=nothing is held").returncode == 0
        hold = session.acquire(key, wait=LONG / 3)
        stop_replication(cluster, primary)
        session.release(hold)
        promote(cluster, primary)
        client.acquire(key, wait=LONG / 3)


def test_a_daemon_that_cannot_reclaim_keeps_the_grace_period_open(cluster):
    primary = cluster.primaries()[0]
    key = cluster.key_at(primary)
    with start(cluster, SHORT, "--no-grace") as frozen, start(cluster, SHORT, "--no-grace") as daemon, \
            UnaryClient(frozen.address) as holder, UnaryClient(daemon.address) as client:
        stop_replication(cluster, primary)
        valid_until = boot_now() + SHORT
        holder.acquire(key, lease=SHORT)
        frozen.program.signal(signal.SIGSTOP)
        promote(cluster, primary)
        client.acquire(key, lease=1, wait=5 * SHORT)
        assert boot_now() > valid_until
        frozen.program.signal(signal.SIGCONT)


def move_a_slot(cluster, primary):
    cluster.move(cluster.slot_of(cluster.key_at(cluster.primaries()[1], "moved")), primary)


def act_as_the_last_release(cluster, primary):
    """It does not register, and rewrites the server's record without the leading zero."""
    server = cluster.clients[primary]
    (record,) = server.keys("holdfast:#node*")
    server.hset(record, "since", int(server.hget(record, "since")))


@pytest.mark.parametrize("cause", [move_a_slot, act_as_the_last_release])
def test_the_grace_period_runs_in_full_if_the_registry_may_be_incomplete(cluster, cause):
    """The other shards grant all the time, and a daemon that starts later waits only for the rest."""
    primary, other = cluster.primaries()[0], cluster.primaries()[2]
    used, unused, elsewhere = cluster.key_at(primary), cluster.key_at(primary, "unused"), cluster.key_at(other)
    with start(cluster, SHORT, "--no-grace") as daemon, UnaryClient(daemon.address) as client:
        client.release(client.acquire(used, lease=1))
        cause(cluster, primary)
        replicate(cluster, primary)
        began = promote(cluster, primary)
        until(lambda: daemon.health() == "NOT_SERVING", 5, "the daemon knows of the grace period")
        client.release(client.acquire(elsewhere, lease=1))
        with Daemon(cluster.url, f"--max-lease={SHORT}s", ready=False) as later, UnaryClient(later.address) as late_client:
            client.acquire(used, lease=1, wait=5 * SHORT)
            assert boot_now() - began > SHORT
            late_client.acquire(unused, lease=1, wait=SHORT / 2)


def test_all_that_a_shard_registry_writes_expires(cluster):
    with start(cluster, SHORT, "--no-grace"):
        for port in cluster.primaries():
            server = cluster.clients[port]
            names = [name for kind in ("shard", "daemons", "replicas") for name in server.keys(f"holdfast:#{kind}*")]
            assert len(names) == 3
            assert all(server.pttl(name) > 0 for name in names)


def test_a_stopped_daemon_is_not_waited_for_and_the_lock_that_it_left_stays(cluster):
    primary = cluster.primaries()[0]
    left, free = cluster.key_at(primary, "left"), cluster.key_at(primary, "free")
    with start(cluster, LONG, "--no-grace") as staying, start(cluster, LONG, "--no-grace") as leaving, \
            UnaryClient(staying.address) as client, UnaryClient(leaving.address) as other:
        other.acquire(left, lease=LONG, wait=LONG / 2)
        leaving.program.signal(signal.SIGTERM)
        leaving.program.wait()
        replicate(cluster, primary)
        promote(cluster, primary)
        client.acquire(free, wait=LONG / 2)
        assert outcome(client.try_acquire(left, wait=1)) != "ACQUIRED"
