# SPDX-License-Identifier: Apache-2.0
"""`holdfast doctor` is quiet on every supported server version, and finds a fault there."""

import contextlib

import pytest

import servers
from framework.daemon import Daemon
from framework.doctor import assert_names, assert_quiet
from framework.etcd_group import EtcdGroup
from framework.redis_cluster import RedisCluster


@pytest.mark.parametrize("server", ["redis-7", "redis-8", "valkey-9"])
def test_redis_cluster(server, folder, monkeypatch):
    servers.use(server, monkeypatch)
    with contextlib.closing(RedisCluster(folder, "--cluster-node-timeout", "30000")) as cluster:
        with Daemon(cluster.url, "--no-grace", "--replication=acked:1", "--max-lease=5m", "--session-lease=5m") as daemon:
            assert_quiet(daemon, "redis-eviction-policy", "redis-acl", "redis-split-brain", "cluster-slots")
            cluster.ask(cluster.primaries()[0], "ACL SETUSER default -zadd")
            assert_names(daemon, "error", "redis-acl", "ZADD")


@pytest.mark.parametrize("server", ["etcd-3.4", "etcd-3.5"])
def test_three_etcd_members(server, folder, monkeypatch):
    servers.use(server, monkeypatch)
    with EtcdGroup(folder, members=3) as group, Daemon(group.url) as daemon:
        assert_quiet(daemon, "etcd-space", "etcd-cluster-size", "etcd-permissions", "etcd-compaction")
        group.kill(group.members[0])
        assert_names(daemon, "warning", "etcd-member", str(group.members[0]))
