# SPDX-License-Identifier: Apache-2.0
"""`holdfast doctor` names faults planted in Redis, Sentinel, Cluster and Redlock, and is quiet without them."""

import contextlib
import os

import pytest

from framework import wall_clock
from framework.certificates import Authority
from framework.daemon import Daemon
from framework.doctor import Report, assert_names, assert_quiet
from framework.ports import free_ports
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer, redis_servers, store_url
from framework.sentinel_group import NAME, SentinelGroup
from framework.unary_client import UnaryClient

SERVER_CHECKS = ("redis-eviction-policy", "redis-persistence", "redis-memory", "redis-database", "redis-replication",
                 "redis-acl", "redis-clock", "daemon-settings")
LONG_LEASES = ("--max-lease=5m", "--session-lease=5m")  # for servers that take long to fail over


@pytest.fixture
def daemon(redis_server):
    with Daemon(redis_server.url, "--no-grace") as running:
        yield running


def test_a_sound_server_over_tls_is_quiet_and_is_not_written_to(folder):
    (port,), ca = free_ports(1), Authority(folder)
    cert, key = ca.issue("server", "IP:127.0.0.1")
    tls = f"--bind 127.0.0.1 --tls-port {port} --tls-cert-file {cert} --tls-key-file {key} --tls-auth-clients no"
    with RedisServer(folder, *tls.split()) as server:
        with Daemon(f"rediss://127.0.0.1:{port}/3?cacert={ca.file}", "--no-grace") as daemon:
            with server.client.monitor() as monitor:
                assert_quiet(daemon, *SERVER_CHECKS)
                server.client.echo("end")
                seen = []
                while not seen or seen[-1]["command"] != "ECHO end":
                    seen.append(monitor.next_command())
    doctors = {one["client_port"] for one in seen if one["command"].startswith("PUBSUB CHANNELS")}
    commands = {one["command"].split()[0] for one in seen if one["client_port"] in doctors}
    assert "INFO" in commands and commands <= {"SELECT", "INFO", "TIME", "CONFIG", "EVAL", "HGETALL", "PUBSUB"}


@pytest.mark.parametrize(("settings", "severity", "check", "words"), [
    ({"maxmemory-policy": "volatile-lru", "maxmemory": "1gb"}, "error", "redis-eviction-policy", "volatile-lru"),
    ({"maxmemory-policy": "allkeys-lru"}, "warning", "redis-eviction-policy", "once maxmemory is set"),
    ({"maxmemory": "100kb"}, "error", "redis-memory", "of 100.0 KiB used"),
    ({"min-replicas-to-write": 1}, "error", "redis-replication", "min-replicas-to-write"),
])
def test_settings(daemon, redis_server, settings, severity, check, words):
    for name, value in settings.items():
        redis_server.client.config_set(name, value)
    report = assert_names(daemon, severity, check, words)
    assert set(report.problems) <= {check, "store"}, report


def test_memory_nearly_full(daemon, redis_server):
    redis_server.client.setrange("ballast", 50_000_000, "x")
    redis_server.client.config_set("maxmemory", redis_server.client.info()["used_memory"] * 105 // 100)
    assert_names(daemon, "warning", "redis-memory", "MiB used")


def test_snapshots_fail(daemon, redis_server, folder):
    os.mkdir(f"{folder}/dump.rdb")
    redis_server.client.bgsave()
    assert_names(daemon, "error", "redis-persistence", "rdb_last_bgsave_status")


def test_an_eviction_policy_is_logged_at_start(folder):
    with RedisServer(folder, "--maxmemory-policy", "allkeys-lru", "--maxmemory", "1gb") as server:
        with Daemon(server.url, ready=False) as daemon:  # also during the grace period
            assert "noeviction" in daemon.log.wait_for("maxmemory-policy is allkeys-lru")
        assert not any("config" in name for name in server.client.info("commandstats"))


@pytest.mark.parametrize(("rules", "severity", "check", "words"), [
    ("resetchannels", "warning", "redis-acl", "PUBLISH, SUBSCRIBE"),
    ("-zadd", "error", "redis-acl", "ZADD"),
    ("-info", "skipped", "redis-eviction-policy", "INFO is not permitted"),
    ("resetpass >other", "error", "redis-connection", "password"),
])
def test_permissions(redis_server, rules, severity, check, words):
    redis_server.client.execute_command("ACL SETUSER app on >s3cret ~holdfast:* &holdfast:* +@all -@dangerous -@admin +info")
    with Daemon(redis_server.url.replace("://", "://app:s3cret@"), "--no-grace") as daemon:
        assert_quiet(daemon, *SERVER_CHECKS)
        redis_server.client.execute_command("ACL", "SETUSER", "app", *rules.split())
        assert "s3cret" not in assert_names(daemon, severity, check, words).text


def test_clock_offset(redis_server, folder):
    clock = wall_clock.WallClock(folder)
    with Daemon(redis_server.url, "--no-grace", env=clock.env) as daemon:
        clock.jump(30)
        assert_names(daemon, "warning", "redis-clock", "ms behind the daemon's")


@pytest.mark.parametrize(("option", "words"), [("--max-lease=10s", "--max-lease 10s"), ("--redis-prefix=locks:", "'locks:'")])
def test_another_daemons_settings(daemon, redis_server, option, words):
    with Daemon(redis_server.url + "?db=1", "--no-grace", option) as unrelated, UnaryClient(unrelated.address) as client:
        client.acquire("k")
        assert_quiet(daemon)
    with Daemon(redis_server.url, "--no-grace", option) as other, UnaryClient(other.address) as client:
        client.acquire("k")
        assert_names(daemon, "warning", "daemon-settings", words)


def test_the_store_is_down(daemon, redis_server):
    redis_server.kill()
    report = assert_names(daemon, "error", "store", "unreachable", "k")
    assert report.problems["redis-connection"] == "error" and "key" in report.checks("skipped")


def test_sentinel(folder):
    with contextlib.closing(SentinelGroup(folder, replicas=2, down_after_ms=60_000)) as group:
        with Daemon(group.url, "--no-grace", *LONG_LEASES) as daemon:
            assert_quiet(daemon, *SERVER_CHECKS, "sentinel", "sentinel-confirmation", "redis-split-brain")
        unconfirmed = group.url + "?confirm_primary=false"
        with Daemon(unconfirmed, "--no-grace", *LONG_LEASES, "--replication=acked:2") as daemon:
            assert_names(daemon, "ok", "redis-split-brain", "every replica acknowledges")
        with Daemon(unconfirmed, "--no-grace", *LONG_LEASES, "--replication=acked:1") as daemon:
            assert_names(daemon, "warning", "redis-split-brain", "only some of the 2 replicas")
        with Daemon(group.url, "--no-grace", *LONG_LEASES, "--replication=acked:3", ready=False) as daemon:
            assert_names(daemon, "error", "redis-replication", "acked:3")
        with Daemon(unconfirmed, "--no-grace", *LONG_LEASES) as daemon:
            assert_names(daemon, "warning", "redis-split-brain", "asynchronous")
            group.clients[group.primary()].config_set("min-replicas-to-write", 1)
            assert_names(daemon, "ok", "daemons", ": 1 running")  # the killed ones had other settings
            assert_quiet(daemon)
            stale = group.clients[group.sentinels[2]]
            stale.sentinel_remove(NAME)
            assert_names(daemon, "warning", "sentinel", "monitors no primary")
            stale.sentinel_monitor(NAME, "127.0.0.1", free_ports(1)[0], 2)
            assert_names(daemon, "warning", "sentinel-group", "different primaries")


def test_what_keeps_sentinels_from_confirming_the_primary(folder):
    with contextlib.closing(SentinelGroup(folder, sentinels=1, down_after_ms=60_000)) as group, Daemon(group.url, "--no-grace") as daemon:
        sentinel = group.clients[group.sentinels[0]]
        sentinel.execute_command("ACL SETUSER default -sentinel|replicas")
        report = assert_names(daemon, "warning", "sentinel-confirmation", "SENTINEL REPLICAS")
        assert report.names("warning", "redis-split-brain", "asynchronous")
        sentinel.execute_command("ACL SETUSER default +@all")
        group.kill(group.servers[1])
        sentinel.sentinel_set(NAME, "down-after-milliseconds", 1000)
        assert_names(daemon, "warning", "sentinel-confirmation", f"down: 127.0.0.1:{group.servers[1]}")


def test_a_sentinel_timer_that_outlasts_the_lease(folder):
    with contextlib.closing(SentinelGroup(folder, sentinels=1, down_after_ms=30_000)) as group, Daemon(group.url, "--no-grace") as daemon:
        assert "Set down-after-milliseconds to 5000" in daemon.log.wait_for("down-after-milliseconds is 30000")
        assert_names(daemon, "warning", "redis-failover-time", "can take 33s")
        group.clients[group.sentinels[0]].sentinel_set(NAME, "down-after-milliseconds", 5000)
        assert_names(daemon, "ok", "redis-failover-time", "is 5000")


def test_cluster(folder):
    with contextlib.closing(RedisCluster(folder, "--cluster-node-timeout", "30000")) as cluster:
        with Daemon(cluster.url, "--no-grace", "--replication=acked:1", "--max-lease=5m") as daemon:
            assert "Set cluster-node-timeout to 5000" in daemon.log.wait_for("cluster-node-timeout is 30000")
            assert_names(daemon, "warning", "redis-failover-time", "can take 48s")
        with Daemon(cluster.url, "--no-grace", "--replication=acked:1", *LONG_LEASES) as daemon:
            assert_names(daemon, "ok", "daemons", ": 1 running")
            assert_quiet(daemon, *SERVER_CHECKS, "cluster-slots", "cluster-full-coverage")
            port = cluster.primaries()[-1]
            cluster.clients[port].config_set("cluster-require-full-coverage", "yes")
            cluster.clients[port].config_set("maxmemory-policy", "allkeys-lru")
            report = assert_names(daemon, "warning", "cluster-full-coverage", str(port))
            assert report.names("warning", "redis-eviction-policy", str(port))
            cluster.ask(port, "ACL SETUSER default -config")
            assert Report(daemon).names("skipped", "cluster-full-coverage", "CONFIG is not permitted")
            for node in cluster.servers:
                cluster.ask(node, "CLUSTER DELSLOTS", 100)
            assert_names(daemon, "error", "cluster-slots", "16383 of 16384")


def test_redlock(folder):
    with contextlib.ExitStack() as stack:
        servers = redis_servers(stack, folder, 3)
        daemon = stack.enter_context(Daemon(store_url(servers), "--no-grace"))
        assert_quiet(daemon, *SERVER_CHECKS)
        servers[0].kill()
        assert_names(daemon, "warning", "redlock-quorum", servers[0].socket)
        servers[1].kill()
        assert_names(daemon, "error", "redlock-quorum", servers[1].socket)
