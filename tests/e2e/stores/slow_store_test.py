# SPDX-License-Identifier: Apache-2.0
"""A store that answers within a fifth of the lease loses no lock, and a dead connection is still left early."""
from collections import Counter
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.ports import free_ports
from framework.postgres_server import PgBouncer, PostgresServer
from framework.preload import preload
from framework.raw_session import RawSession
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.requests import Refused
from framework.store_link import StoreLink
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, until
from framework.zookeeper_group import ZooKeeperGroup

LEASE = 30
DELAY = 4.5


@pytest.fixture
def urls(stack, folder):
    """One server of each kind. The tests mostly wait, so they use them side by side."""
    (port,) = free_ports(1)
    stack.enter_context(RedisServer(folder, "--port", port))
    groups = [stack.enter_context(group(folder)) for group in (EtcdGroup, ZooKeeperGroup)]
    return [f"redis://127.0.0.1:{port}", *(group.url for group in groups), stack.enter_context(PostgresServer()).url]


@pytest.fixture
def link(stack, folder):
    return stack.enter_context(closing(StoreLink(folder)))


def start(stack, urls, link, *options, ready=True):
    return [stack.enter_context(Daemon(url, "--no-grace", *options, env=link.env, ready=ready)) for url in urls]


def session_at(stack, daemon):
    return stack.enter_context(RawSession(daemon.address, lease=LEASE, ttl=LEASE))


@pytest.mark.extended
def test_on_a_slow_store_contended_locks_stay_held_and_new_daemons_connect(stack, urls, link):
    daemons = start(stack, urls, link, f"--max-lease={LEASE}s")
    holds = {daemon.store: session_at(stack, daemon).acquire("job") for daemon in daemons}
    rivals = [session_at(stack, daemon) for daemon in daemons + start(stack, urls, link, f"--max-lease={LEASE}s")]
    link.delay, end = DELAY, boot_now() + 2 * LEASE
    newcomers = start(stack, urls, link, f"--max-lease={LEASE}s", ready=False)
    while boot_now() < end:
        for rival in rivals:
            rival.begin_acquire("job", wait=2, ordering="ORDERING_FIFO")
        boot_to(boot_now() + 1)
        assert [url for url, hold in holds.items() if not hold.is_valid()] == []
    for daemon in newcomers:
        daemon.wait_serving(90)


@pytest.mark.extended
def test_a_connection_that_is_dropped_silently_is_replaced_before_the_response_timeout(stack, urls, link):
    pooler = stack.enter_context(PgBouncer(stack.enter_context(PostgresServer())))
    daemons = start(stack, [*urls, pooler.url], link, "--max-lease=5m")
    clients = [stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons]
    link.drop()
    for grant in [client.begin_acquire("job", wait=30, timeout=40) for client in clients]:
        assert grant.result().grant.fencing_token


def test_a_renewal_waits_for_a_replica_that_lags(stack, folder):
    port, replica_port = free_ports(2)
    primary = stack.enter_context(RedisServer(folder, "--port", port))
    replica = stack.enter_context(RedisServer(f"{folder}/replica", "--port", replica_port, "--replicaof", "127.0.0.1", port))
    until(lambda: primary.client.info("replication").get("slave0", {}).get("state") == "online", TIMEOUT, "the replica is attached")
    daemon = stack.enter_context(Daemon(primary.url, "--no-grace", "--replication=acked:1"))
    client = stack.enter_context(UnaryClient(daemon.address))
    grant = client.acquire("job", wait=10, lease=LEASE)
    replica.stop()
    renewal = client.begin_renew(grant)
    for key in ("first", "second"):
        with pytest.raises(Refused, match="only 0 of 1 replicas"):
            client.try_acquire(key)
    assert not renewal.done()
    replica.go_on()
    assert renewal.result().lease.seconds > 0


@pytest.mark.extended
def test_a_pipeline_survives_a_refused_statement_and_a_reset(stack, link):
    server = stack.enter_context(PostgresServer())
    (daemon,) = start(stack, [server.url], link)
    client = stack.enter_context(UnaryClient(daemon.address))
    server.sql("ALTER TABLE holdfast.records ADD CONSTRAINT picky CHECK (position('bad' IN name) = 0)")
    link.delay = 0.5
    grant = client.acquire("job", wait=20, lease=60)
    with pytest.raises(Refused, match="picky"):
        client.try_acquire("bad")
    assert client.inspect("job").holders
    assert "unreachable" not in daemon.log.text()
    link.delay = 2
    waiter = client.begin_acquire("other", wait=50, timeout=60)
    until(lambda: server.sql("SELECT FROM holdfast.records WHERE position('other' IN name) > 0"), TIMEOUT, "the write has run")
    link.cut()
    link.delay = 0
    assert waiter.result().grant.fencing_token > grant.fencing_token


def test_writes_to_a_distant_postgres_share_their_round_trip_with_reads(stack):
    server = stack.enter_context(PostgresServer())
    statements = Counter()  # by round trip

    def count(data):
        statements[relay.round_trips] += data.count(b"S\0\0\0\4")  # a Sync message ends each one
        return data

    relay = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", server.port), requests=count)))
    relay.delay = 0.05
    daemon = stack.enter_context(Daemon(server.url.replace(f":{server.port}", f":{relay.port}")))
    client = stack.enter_context(UnaryClient(daemon.address))
    assert client.inspect("job").free
    first = relay.round_trips
    client.release(client.acquire("job", wait=20))
    assert sum(statements[number] > 1 for number in range(first, relay.round_trips)) >= 2


def test_postgres_keeps_a_stalled_connection_while_it_cannot_open_another(stack, link):
    server = stack.enter_context(PostgresServer())
    (daemon,) = start(stack, [server.url], link, "--max-lease=10s")
    link.silent = link.refusing = True
    daemon.log.wait_for("no response within")
    link.silent = False
    assert stack.enter_context(UnaryClient(daemon.address)).acquire("job", wait=20, lease=5).fencing_token


@pytest.fixture
def replicated(stack):
    server = stack.enter_context(PostgresServer())
    standby = stack.enter_context(PostgresServer(standby_of=server))
    server.require(standby)
    return server, standby


def test_renewals_on_a_slow_postgres_do_not_starve_reads_and_waiters(stack, link):
    server = stack.enter_context(PostgresServer())
    daemons = start(stack, [server.url, stack.enter_context(PgBouncer(server)).url], link)
    fast = stack.enter_context(UnaryClient(stack.enter_context(Daemon(server.url)).address))
    clients = [stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons]
    sessions, holds = [session_at(stack, daemon) for daemon in daemons], []
    for second in range(LEASE // 3):  # so that a renewal is always due
        holds += [session.acquire(f"held/{number}/{second}") for number, session in enumerate(sessions)]
        boot_to(boot_now() + 1)
    grant = fast.acquire("job", lease=60)
    waiters = [client.begin_acquire("job", mode="MODE_SHARED", wait=60, timeout=70) for client in clients]
    link.delay = 3
    boot_to(boot_now() + 3 * link.delay)
    fast.release(grant)
    for client in clients:
        assert client.inspect("held/0/0").holders
    assert all(waiter.result().grant.fencing_token for waiter in waiters)
    assert all(hold.is_valid() for hold in holds)


def await_commit(server, routine):
    until(lambda: server.sql("SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query ~ %s", routine), TIMEOUT, f"{routine} commits")


@pytest.mark.extended
def test_a_daemon_joins_without_waiting_for_the_slow_commit_of_another(stack, replicated):
    server, standby = replicated
    stack.enter_context(Daemon(server.url, "--max-lease=5m"))
    standby.stall()
    await_commit(server, "write_batch")
    newcomer = stack.enter_context(Daemon(server.url, "--max-lease=5m", ready=False))
    await_commit(server, "register")
    standby.go_on()
    newcomer.wait_serving(30)


@pytest.mark.extended
def test_a_daemon_that_joins_during_a_slow_commit_does_not_lock_the_others_out(stack, replicated):
    server, standby = replicated
    stack.enter_context(Daemon(server.url)).kill()  # its row stays, and only the newcomer can lock it
    standby.stall()
    stack.enter_context(Daemon(server.url, ready=False))
    await_commit(server, "register")
    assert len(server.sql("SET synchronous_commit = off; SELECT FROM holdfast.daemons FOR UPDATE SKIP LOCKED")) == 1


@pytest.mark.parametrize("pooled", [False, True])
def test_a_postgres_commit_may_wait_for_a_slow_standby(stack, replicated, pooled):
    server, standby = replicated
    url = stack.enter_context(PgBouncer(server)).url if pooled else server.url
    client = stack.enter_context(UnaryClient(stack.enter_context(Daemon(url)).address))
    grant = client.acquire("job", lease=LEASE)
    standby.stall()
    renewal = client.begin_renew(grant)
    boot_to(boot_now() + DELAY)
    standby.go_on()
    assert renewal.result().lease.seconds > 0


@pytest.mark.extended
def test_a_name_that_resolves_more_slowly_than_the_response_timeout_is_reached(stack, folder, urls):
    env = {**preload(folder, "slow_dns_shim"), "GRPC_DNS_RESOLVER": "native"}
    named = [url.replace("127.0.0.1", "slow.test") for url in urls]
    for daemon in [stack.enter_context(Daemon(url, "--no-grace", "--max-lease=5s", env=env, ready=False)) for url in named]:
        daemon.wait_serving(60)
