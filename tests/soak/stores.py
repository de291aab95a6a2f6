# SPDX-License-Identifier: Apache-2.0
"""Each store of the soak test: its URL, its gauges, and a restart from its own data."""

import atexit
import collections
import json
import pathlib
import re
import urllib.request

import redis

from framework.etcd_group import EtcdGroup
from framework.postgres_server import PostgresServer
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer, store_url
from framework.sentinel_group import SentinelGroup
from framework.waiting import until
from framework.zookeeper_group import ZooKeeperGroup


def state_fields(client: redis.Redis) -> int:
    """Most are the ledger's. A cluster has a state for each slot, which only its primary serves."""
    if client.info("replication")["role"] != "master":
        return 0
    return sum(client.hlen(key) for key in client.execute_command("KEYS", "*#state*"))


def redis_gauges(clients):
    totals = collections.Counter()
    for client in clients:
        info = client.info()
        totals.update({
            "store keys": client.dbsize(),
            "store state fields": state_fields(client),
            "store channels": info["pubsub_channels"] + info.get("pubsubshard_channels", 0),
            "store connections": info["connected_clients"],
            # The replication backlog fills up to its fixed size at its own pace.
            "store memory bytes": info["used_memory"] - info["mem_total_replication_buffers"],
        })
    return dict(totals)


class Embedded:
    redis_primaries = 0

    def __init__(self, folder):
        self._state = pathlib.Path(folder, "state")
        self.url = f"memory:{self._state}"

    def gauges(self):
        return {"store file bytes": sum(file.stat().st_blocks * 512 for file in self._state.rglob("*"))}

    def restart(self):
        """It restarts with its daemon."""


class Redis:
    count = 1
    redis_primaries = 1  # that share the keys

    def __init__(self, folder):
        self._servers = [RedisServer(f"{folder}/{number}") for number in range(self.count)]
        self.url = store_url(self._servers)

    def gauges(self):
        return redis_gauges(server.client for server in self._servers)

    def restart(self):
        for server in self._servers:
            server.client.save()
            server.restart()


class Redlock(Redis):
    count = 3


class Sentinel:
    redis_primaries = 1

    def __init__(self, folder):
        self._group = SentinelGroup(folder, down_after_ms=30_000)
        self.url = self._group.url

    def gauges(self):
        return redis_gauges(self._group.clients[port] for port in self._group.servers)

    def restart(self):
        primary = self._group.primary()
        self._group.clients[primary].save()
        self._group.restart_with_its_disk(primary)


class Cluster:
    redis_primaries = 3

    def __init__(self, folder):
        self._cluster = RedisCluster(folder, "--cluster-node-timeout", "30000")
        self.url = self._cluster.url

    def gauges(self):
        return redis_gauges(self._cluster.clients.values())

    def restart(self):
        for port in self._cluster.primaries():
            self._cluster.clients[port].save()
            self._cluster.restart(port)


class ZooKeeper:
    redis_primaries = 0

    def __init__(self, folder):
        self._group = ZooKeeperGroup(folder)
        self.url = self._group.url

    def gauges(self):
        metrics = {"store nodes": "znode_count", "store watches": "watch_count",
                   "store connections": "num_alive_connections", "store data bytes": "approximate_data_size"}
        return {name: self._group.metric(metric) for name, metric in metrics.items()}

    def restart(self):
        # A session ends in one transaction, which the restart must be able to read again.
        until(lambda: self._group.metric("global_sessions") == 0, 60, "the sessions have expired")
        (port,) = self._group.members
        self._group.kill(port)
        self._group.start_again(port)


class Etcd:
    redis_primaries = 0

    def __init__(self, folder):
        self._group = EtcdGroup(folder)
        self.url = self._group.url
        self._revisions = collections.deque(maxlen=3)

    def gauges(self):
        # etcd keeps every revision unless it compacts, which docs/stores/etcd.md requires.
        self._revisions.append(json.loads(self._get("v3/maintenance/status", {}))["header"]["revision"])
        if len(self._revisions) == self._revisions.maxlen:
            self._get("v3/kv/compaction", {"revision": self._revisions[0]})
        text = self._get("metrics")
        metrics = {"store keys": "etcd_debugging_mvcc_keys_total", "store watches": "etcd_debugging_mvcc_watcher_total",
                   "store files and connections": "process_open_fds",
                   "store data bytes": "etcd_mvcc_db_total_size_in_use_in_bytes"}
        gauges = {name: float(re.search(rf"^{metric} (\S+)", text, re.MULTILINE)[1]) for name, metric in metrics.items()}
        return {**gauges, "store leases": len(json.loads(self._get("v3/lease/leases", {})).get("leases", []))}

    def restart(self):
        (port,) = self._group.members
        self._group.kill(port)
        self._group.start_again(port)

    def _get(self, path, request=None):
        body = None if request is None else json.dumps(request).encode()
        with urllib.request.urlopen(f"http://127.0.0.1:{self._group.members[0]}/{path}", body, 30) as response:
            return response.read().decode()


class Postgres:
    redis_primaries = 0

    def __init__(self, _folder):
        # The table's size levels off at what one interval of autovacuum leaves. The default of a minute needs a long run to show that.
        self._server = PostgresServer("autovacuum_naptime = 10s")
        atexit.register(self._server.close)
        self.url = self._server.url

    def gauges(self):
        tables = [name for name, in self._server.sql("SELECT 'holdfast.' || tablename FROM pg_tables WHERE schemaname = 'holdfast'")]
        return {"store keys": sum(self._server.value(f"SELECT count(*) FROM {table}") for table in tables),
                "store file bytes": sum(self._server.value("SELECT pg_total_relation_size(%s)", table) for table in tables),
                "store connections": self._server.value("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'holdfastd'")}

    def restart(self):
        self._server.crash()
        self._server.start()


STORES = {kind.__name__.lower(): kind for kind in (Embedded, Redis, Sentinel, Cluster, Redlock, ZooKeeper, Etcd, Postgres)}
