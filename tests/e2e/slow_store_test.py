# SPDX-License-Identifier: Apache-2.0
"""A store that answers within a fifth of the lease loses no lock, and a dead connection is still left early."""
import os
from contextlib import ExitStack, closing

import pytest

from support.daemon import Daemon
from support.etcd_group import EtcdGroup
from support.postgres_server import PostgresServer
from support.preload import preload
from support.raw_session import RawSession
from support.redis_server import RedisServer
from support.requests import Refused
from support.sentinel_group import free_ports
from support.store_link import StoreLink
from support.unary_client import UnaryClient
from support.waiting import boot_now, boot_to, until
from support.zookeeper_group import ZooKeeperGroup

LEASE = 30
DELAY = 4.5


@pytest.fixture
def stack():
    with ExitStack() as entered:
        yield entered


def subfolder(folder, name):
    os.mkdir(f"{folder}/{name}")
    return f"{folder}/{name}"


@pytest.fixture
def urls(stack, folder):
    """One server of each kind. The tests mostly wait, so they use them side by side."""
    (port,) = free_ports(1)
    stack.enter_context(RedisServer(folder, "--port", port))
    groups = [stack.enter_context(group(subfolder(folder, group.__name__))) for group in (EtcdGroup, ZooKeeperGroup)]
    return [f"redis://127.0.0.1:{port}", *(group.url for group in groups), stack.enter_context(PostgresServer()).url]


@pytest.fixture
def link(stack, folder):
    return stack.enter_context(closing(StoreLink(folder)))


def start(stack, urls, link, *options, ready=True):
    return [stack.enter_context(Daemon(url, "--no-grace", *options, env=link.env, ready=ready)) for url in urls]


def session_at(stack, daemon):
    return stack.enter_context(RawSession(daemon.address, lease=LEASE, ttl=LEASE))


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


def test_a_connection_that_is_dropped_silently_is_replaced_before_the_response_timeout(stack, urls, link):
    daemons = start(stack, urls, link, "--max-lease=5m")
    clients = [stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons]
    link.drop()
    for grant in [client.begin_acquire("job", wait=30, timeout=40) for client in clients]:
        assert grant.result().grant.fencing_token


def test_a_renewal_waits_for_a_replica_that_lags(stack, folder):
    port, replica_port = free_ports(2)
    primary = stack.enter_context(RedisServer(folder, "--port", port, "--repl-diskless-sync-delay", 0))
    replica = stack.enter_context(RedisServer(subfolder(folder, "replica"), "--port", replica_port, "--replicaof", "127.0.0.1", port))
    until(lambda: primary.client.info("replication").get("slave0", {}).get("state") == "online", 20, "the replica is attached")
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


def test_postgres_keeps_a_stalled_connection_while_it_cannot_open_another(stack, link):
    server = stack.enter_context(PostgresServer())
    (daemon,) = start(stack, [server.url], link, "--max-lease=10s")
    link.silent = link.refusing = True
    daemon.log.wait_for("no response within", 30)
    link.silent = False
    assert stack.enter_context(UnaryClient(daemon.address)).acquire("job", wait=20, lease=5).fencing_token


def test_a_postgres_commit_may_wait_for_a_slow_standby(stack):
    server = stack.enter_context(PostgresServer())
    standby = stack.enter_context(PostgresServer(standby_of=server))
    server.require(standby)
    client = stack.enter_context(UnaryClient(stack.enter_context(Daemon(server.url)).address))
    grant = client.acquire("job", lease=LEASE)
    standby.stall()
    renewal = client.begin_renew(grant)
    boot_to(boot_now() + DELAY)
    standby.go_on()
    assert renewal.result().lease.seconds > 0


def test_a_name_that_resolves_more_slowly_than_the_response_timeout_is_reached(stack, folder, urls):
    env = {**preload(folder, "slow_dns_shim"), "GRPC_DNS_RESOLVER": "native"}
    named = [url.replace("127.0.0.1", "slow.test") for url in urls]
    for daemon in [stack.enter_context(Daemon(url, "--no-grace", "--max-lease=5s", env=env, ready=False)) for url in named]:
        daemon.wait_serving(60)
