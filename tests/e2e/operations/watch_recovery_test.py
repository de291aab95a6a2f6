# SPDX-License-Identifier: Apache-2.0
"""A watcher learns of the end of a hold that no event announces, and of each gap, whatever else its daemon watches."""

import time
from contextlib import ExitStack, closing, suppress
from tempfile import mkdtemp

import grpc
import pytest

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until
from framework.watcher import Watcher


def start(stack: ExitStack, url: str, *options: str) -> tuple[Daemon, UnaryClient]:
    daemon = stack.enter_context(Daemon(url, "--no-grace", *options))
    return daemon, stack.enter_context(UnaryClient(daemon.address))


def watch(stack: ExitStack, daemon: Daemon, prefix: str, exact: bool = False) -> Watcher:
    return stack.enter_context(closing(Watcher(daemon.address, prefix, exact=exact)))


def test_an_expiry_is_reported_while_other_events_flow(stack: ExitStack, folder: str) -> None:
    server = stack.enter_context(RedisServer(folder))
    watcher, (_, client) = watch(stack, start(stack, server.url)[0], ""), start(stack, server.url)
    client.acquire("leader", lease=1)
    deadline = time.monotonic() + 10
    while not any(event.loss_reason for event in watcher.events):
        assert time.monotonic() < deadline
        client.release(client.acquire("busy"))
    assert "lost leader LEASE_EXPIRED" in watcher.heard()


def test_an_exact_watch_reports_the_expiry_of_an_earlier_hold(shared_store: str, stack: ExitStack) -> None:
    (observer, _), (holder, client) = start(stack, shared_store), start(stack, shared_store)
    client.acquire("leader", lease=5, wait=25)
    holder.kill()
    watch(stack, observer, "leader", exact=True).wait_for("lost leader LEASE_EXPIRED", within=30)


def test_an_exact_watch_that_begins_during_a_long_slot_move_finds_the_hold(stack: ExitStack, folder: str) -> None:
    cluster = stack.enter_context(closing(RedisCluster(folder)))
    (observer, reader), (holder, client) = start(stack, cluster.url), start(stack, cluster.url)
    source, target = cluster.primaries()[:2]
    key = cluster.key_at(source)
    slot = cluster.slot_of(key)
    client.acquire(key, lease=25, wait=25)
    holder.kill()
    cluster.begin_move(slot, target)
    cluster.move_keys(slot, target)
    watcher = watch(stack, observer, key, exact=True)
    with pytest.raises(Refused):  # the watch's own read has failed too
        reader.inspect(key)
    cluster.end_move(slot, target)
    until(lambda: f"lost {key} LEASE_EXPIRED" in watcher.heard(), 45, "the expiry is reported")


def test_an_exact_watch_reports_an_expiry_after_a_cluster_failover(stack: ExitStack, folder: str) -> None:
    cluster = stack.enter_context(closing(RedisCluster(folder)))
    (observer, _), (_, client) = start(stack, cluster.url), start(stack, cluster.url)
    watcher = watch(stack, observer, "leader", exact=True)
    client.acquire("leader", lease=20, wait=25)
    cluster.fail_over(cluster.owner_of(cluster.slot_of("leader")))
    until(lambda: "lost leader LEASE_EXPIRED" in watcher.heard(), 45, "the expiry is reported")


def test_ended_watches_stop_scanning_the_database(stack: ExitStack, folder: str) -> None:
    def scans() -> int:
        return server.client.info("commandstats")["cmdstat_scan"]["calls"]

    server = stack.enter_context(RedisServer(folder))
    server.client.eval("for i = 1, 100000 do redis.call('SET', 'cached:' .. i, 1) end", 0)
    (observer, _), (_, client) = start(stack, server.url), start(stack, server.url)
    watch(stack, observer, "stays")
    for number in range(100):
        Watcher(observer.address, f"job:{number}").close()
    before = scans()
    client.acquire("leader", lease=4)
    watch(stack, observer, "leader").wait_for("lost leader LEASE_EXPIRED", within=20)
    assert scans() - before < 5 * 500, "a listing takes 500 calls"


def test_a_listing_that_fails_is_repeated(stack: ExitStack, folder: str) -> None:
    server = stack.enter_context(RedisServer(folder))
    (observer, _), (_, client) = start(stack, server.url), start(stack, server.url)
    server.client.execute_command("ACL SETUSER default -scan")
    client.acquire("jobs/1", lease=18)
    client.acquire("leader", lease=4)
    of_prefix, of_key = watch(stack, observer, "jobs/"), watch(stack, observer, "leader")
    of_key.wait_for("lost leader LEASE_EXPIRED")  # it needs no listing
    server.client.execute_command("ACL SETUSER default +scan")
    of_prefix.wait_for("lost jobs/1 LEASE_EXPIRED", within=30)


@pytest.mark.parametrize("kind", [RedisServer, RedisCluster, EtcdGroup])
def test_a_hold_that_is_reclaimed_after_the_watch_has_resumed_is_followed(kind: type, stack: ExitStack, folder: str) -> None:
    def are_reclaimed() -> bool:
        with suppress(grpc.RpcError):  # a restarted Cluster node refuses requests for 2 s
            return len(client.list("{election}")) == len(holds)
        return False

    server = stack.enter_context(closing(kind(folder)))
    # The roster could end the grace period before the earlier gaps are counted.
    (observer, client), (holder, _) = (start(stack, server.url, "--max-lease=15s", "--roster=off") for _ in range(2))
    session = stack.enter_context(RawSession(holder.address, lease=15, ttl=15))
    keys = [f"{{election}}{number}/" for number in range(20)]
    watchers = [watch(stack, observer, f"{key}leader", exact=True) for key in keys[:10]] + [watch(stack, observer, key) for key in keys[10:]]
    holds = [session.acquire(f"{key}leader") for key in keys]
    last = watchers[-1]
    holder.program.stop()
    if kind is RedisCluster:
        server.restart(server.owner_of(server.slot_of(keys[0])))
    elif kind is EtcdGroup:
        server.recreate()
    else:
        server.restart()
    until(lambda: "gap" in last.heard(), 30, "the watch has resumed")
    holder.program.go_on()
    until(are_reclaimed, 30, "the holds are reclaimed")
    gaps = last.heard().count("gap")
    until(lambda: last.heard().count("gap") > gaps, 30, "the end of the grace period is a gap")
    holder.kill()
    until(lambda: all(f"lost {hold.key} LEASE_EXPIRED" in watcher.heard() for hold, watcher in zip(holds, watchers, strict=True)),
          40, "each expiry is reported")
    assert last.heard().count("gap") < len(watchers), "other watches add no gaps"


def test_a_pause_that_outlasts_the_registration_on_etcd_is_a_gap(stack: ExitStack, folder: str) -> None:
    def is_unwatched() -> bool:
        stays(lambda: "gap" not in watcher.heard(), 0.5, "no gap is reported yet")
        before = server.last_event()
        client.release(client.acquire("leader"))
        return server.last_event() <= before

    server = stack.enter_context(EtcdGroup(folder))
    (observer, _), (_, client) = start(stack, server.url), start(stack, server.url)
    watcher = watch(stack, observer, "leader")
    until(lambda: not is_unwatched(), TIMEOUT, "the other daemon knows of the watch")
    observer.program.stop()
    until(is_unwatched, 90, "the registration has expired")
    observer.program.go_on()
    until(lambda: "gap" in watcher.heard(), 30, "the gap is reported")


def test_redlock_reports_the_gap_once_it_hears_from_enough_servers(stack: ExitStack, folder: str) -> None:
    servers = [stack.enter_context(RedisServer(mkdtemp(dir=folder))) for _ in range(3)]
    watcher = watch(stack, start(stack, "redlock:" + ",".join(server.url for server in servers))[0], "leader")
    until(lambda: all(server.client.pubsub_channels("*#watch=*") for server in servers), TIMEOUT, "all servers are watched")
    dead, full, _ = servers
    full.client.config_set("maxclients", 1)
    full.client.execute_command("CLIENT KILL", "TYPE", "pubsub")
    dead.kill()
    until(lambda: full.client.info("stats")["rejected_connections"], 30, "the watch tries to reconnect")
    stays(lambda: not watcher.heard(), 0.5, "the gap has not ended")
    full.client.config_set("maxclients", 100)
    until(lambda: "gap" in watcher.heard(), 30, "the gap is reported")
