# SPDX-License-Identifier: Apache-2.0
"""Routine operations on Redis, under the order service on Holdfast and on redis-py's lock."""

import signal
import threading
from collections.abc import Callable
from contextlib import ExitStack, closing

import pytest

from framework.daemon import Daemon
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisNode
from framework.relay import Relay
from framework.sentinel_group import NAME, SentinelGroup
from framework.stores import KEY, Setup, redis_options, redis_url
from framework.waiting import TIMEOUT, boot_now, boot_to, until
from framework.zones import Zones
from orders import Orders

HOST = "127.0.0.1"
PRODUCTION = Setup(production=True)
OPTIONS = redis_options(PRODUCTION)
PERSISTENCE = {"nothing": (), "snapshot": ("--save", "3600 1"), "log": ("--appendonly", "yes")}
AWAY = 2

Check = Callable[..., None]


@pytest.fixture
def check(stack: ExitStack, zones: Zones, check_routine: Check) -> Check:
    """Compares Holdfast on `url` with the plain lock on `ports`."""
    def run(url: str, operation: Callable[[], None], full_grace: bool = False, keeps_locks: bool = True, **ports: list[int]) -> None:
        # With --no-grace, the new servers count as having run for a long time.
        service = Orders.on_holdfast(stack, zones, redis_url(PRODUCTION, url), "--no-grace")
        check_routine(service, Orders.on_redis_py(stack, zones, **ports), operation, full_grace, keeps_locks)

    return run


@pytest.fixture
def saved() -> str:
    """The servers' persistence, unless a case has this parameter."""
    return "snapshot"


@pytest.fixture
def cluster(stack: ExitStack, folder: str, saved: str) -> RedisCluster:
    return stack.enter_context(closing(RedisCluster(folder, "--cluster-node-timeout", 15_000, *PERSISTENCE[saved], *OPTIONS)))


@pytest.fixture
def group(stack: ExitStack, folder: str, saved: str) -> SentinelGroup:
    return stack.enter_context(closing(SentinelGroup(folder, replicas=2, down_after_ms=5000, failover_timeout_ms=180_000,
                                                     options=(*PERSISTENCE[saved], *OPTIONS))))


def await_sync(node: RedisNode) -> None:
    until(lambda: node.client.info("replication").get("master_link_status", "up") == "up", TIMEOUT, "the replica is in sync")


def restart(node: RedisNode, *options: object, how: int = signal.SIGTERM) -> None:
    node.program.signal(how)
    node.program.wait()
    boot_to(boot_now() + AWAY)
    node.start(*options)


def leader(group: SentinelGroup) -> int:
    return group.clients[group.sentinels[-1]].sentinel_get_master_addr_by_name(NAME)[1]


def fail_over(group: SentinelGroup) -> None:
    former = leader(group)
    group.clients[group.sentinels[-1]].execute_command("SENTINEL", "FAILOVER", NAME)
    until(lambda: leader(group) != former, TIMEOUT, "a replica is promoted")


@pytest.mark.parametrize(("saved", "how"), [("nothing", "SIGTERM"), ("snapshot", "SIGTERM"), ("log", "SIGTERM"), ("log", "SIGKILL")])
def test_a_restart(stack: ExitStack, folder: str, check: Check, saved: str, how: str) -> None:
    node = stack.enter_context(RedisNode(folder, *PERSISTENCE[saved], *OPTIONS)).start()
    check(node.url, lambda: restart(node, how=signal.Signals[how]), servers=[node.port])


@pytest.mark.parametrize(("primary", "saved", "ready_after"), [("restarts", "snapshot", 0), ("hands over", "snapshot", 0), ("hands over", "log", 15)])
def test_a_rolling_upgrade_of_sentinel(group: SentinelGroup, check: Check, primary: str, ready_after: int) -> None:
    def upgrade() -> None:
        for port, sentinel in zip(reversed(group.servers), reversed(group.sentinels), strict=True):
            if primary == "hands over" and port == leader(group):
                group.clients[port].execute_command("CLIENT", "PAUSE", 22_000, "WRITE")  # as a chart's shutdown hook does
                fail_over(group)
            follows = () if port == leader(group) else ("--replicaof", HOST, leader(group))
            group.kill(sentinel)
            restart(group.nodes[port], *follows)
            group.nodes[sentinel].start()
            boot_to(boot_now() + ready_after)
            await_sync(group.nodes[port])

    check(group.url, upgrade, sentinels=group.sentinels)


@pytest.mark.parametrize("primary", ["restarts", "hands over"])
def test_a_rolling_upgrade_of_a_cluster(cluster: RedisCluster, check: Check, primary: str) -> None:
    owner = cluster.owner_of(cluster.slot_of(KEY))

    def upgrade() -> None:
        for port in reversed(cluster.servers):
            if primary == "hands over" and port in cluster.primaries():
                cluster.fail_over(port)
                until(lambda port=port: port not in cluster.primaries(), TIMEOUT, "its replica is promoted")
            restart(cluster.nodes[port])
            await_sync(cluster.nodes[port])
            until(lambda port=port: cluster.ask(port, "CLUSTER INFO")["cluster_state"] == "ok", TIMEOUT, "the node serves")

    check(cluster.url, upgrade, servers=[owner, cluster.replica_of(owner)])


def test_a_planned_failover_of_a_shard(cluster: RedisCluster, check: Check) -> None:
    owner = cluster.owner_of(cluster.slot_of(KEY))
    check(cluster.url, lambda: cluster.fail_over(owner), servers=[owner, cluster.replica_of(owner)])
    assert owner not in cluster.primaries()


@pytest.mark.parametrize("node_timeout", [5_000, 15_000])
def test_a_crash_of_a_shards_primary(cluster: RedisCluster, check: Check, node_timeout: int) -> None:
    owner = cluster.owner_of(cluster.slot_of(KEY))
    for client in cluster.clients.values():
        client.config_set("cluster-node-timeout", node_timeout)
    # With Redis's default, the outage can outlast the locks.
    check(cluster.url, cluster.nodes[owner].kill, keeps_locks=node_timeout == 5_000, servers=[owner, cluster.replica_of(owner)])


@pytest.mark.parametrize("obstacle", ["none", "late DNS", "private addresses", "a slow request"])
def test_a_failover_behind_one_address(stack: ExitStack, folder: str, check: Check, obstacle: str) -> None:
    delays = threading.Semaphore(0)

    def delay_a_script(request: bytes) -> bytes:
        if b"\nEVAL\r" in request and delays.acquire(blocking=False):
            boot_to(boot_now() + 1.1)
        return request

    announced = ("--replica-announce-ip", "127.0.0.2") if obstacle == "private addresses" else ()
    former = stack.enter_context(RedisNode(folder, *OPTIONS)).start()
    successor = stack.enter_context(RedisNode(folder, *OPTIONS, *announced)).start("--replicaof", HOST, former.port)
    await_sync(successor)
    endpoint = stack.enter_context(closing(Relay((HOST, 0), (HOST, former.port), requests=delay_a_script)))

    def switch() -> None:
        former.client.execute_command("CLIENT", "PAUSE", TIMEOUT * 1000, "WRITE")
        offset = former.client.info("replication")["master_repl_offset"]
        until(lambda: successor.client.info("replication")["slave_repl_offset"] >= offset, TIMEOUT, "the replica has every write")
        successor.client.execute_command("REPLICAOF", "NO", "ONE")
        former.client.execute_command("REPLICAOF", HOST, successor.port)
        former.client.execute_command("CLIENT", "UNPAUSE")
        if obstacle == "late DNS":  # which also closes no connection
            boot_to(boot_now() + 5)
        endpoint.lead_to((HOST, successor.port))
        if obstacle != "late DNS":
            endpoint.cut()
        if obstacle == "a slow request":
            delays.release()

    check(f"redis://{HOST}:{endpoint.port}", switch, servers=[endpoint.port])
    assert not delays.acquire(blocking=False), "the delay has met a request"


def test_a_planned_failover_of_sentinel(group: SentinelGroup, check: Check) -> None:
    check(group.url, lambda: fail_over(group), sentinels=group.sentinels)


@pytest.mark.parametrize("seconds", [5, 35])
def test_a_failover_after_a_daemon_was_killed(group: SentinelGroup, check: Check, seconds: int) -> None:
    def kill_and_fail_over() -> None:
        Daemon(redis_url(PRODUCTION, group.url)).kill()
        boot_to(boot_now() + seconds)
        fail_over(group)

    # The killed daemon never reclaims.
    check(group.url, kill_and_fail_over, full_grace=True, sentinels=group.sentinels)


@pytest.mark.parametrize("has_daemon", [False, True])
def test_the_primarys_host_dies(group: SentinelGroup, check: Check, has_daemon: bool) -> None:
    def crash() -> None:
        if has_daemon:
            Daemon(redis_url(PRODUCTION, group.url)).kill()
        group.kill(group.servers[0])
        group.kill(group.sentinels[0])

    check(group.url, crash, full_grace=has_daemon, sentinels=group.sentinels)
