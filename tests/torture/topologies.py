# SPDX-License-Identifier: Apache-2.0
"""Each kind of store, as a context that gives its URL and a function that causes its next fault."""
import random
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from types import SimpleNamespace

from faults import Failovers, LeaderDeaths
from framework.etcd_group import EtcdGroup
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer, redis_servers, store_url
from framework.sentinel_group import SentinelGroup
from framework.waiting import boot_now, boot_to, until
from framework.zookeeper_group import ZooKeeperGroup

KEYS = ["a", "b", "c"]
_STEADY_CLOCK = SimpleNamespace(jump_clock=lambda by: None)


def _disturb(server, number):
    if number % 3 == 2:
        server.stop()
        boot_to(boot_now() + 2.5)
        server.go_on()
    else:
        (server.restart, server.client.flushall)[number % 3]()


@contextmanager
def _embedded(folder):
    yield f"memory:{folder}/state", lambda number: None  # it fails with its daemon


@contextmanager
def _redis(folder):
    with RedisServer(folder) as server:
        yield server.url, partial(_disturb, server)


@contextmanager
def _redlock(folder):
    with ExitStack() as stack:
        servers = redis_servers(stack, folder, 3)
        yield store_url(servers), lambda number: _disturb(random.choice(servers), number)


@contextmanager
def _sentinel(folder):
    with closing(SentinelGroup(folder, replicas=2, down_after_ms=1000, failover_timeout_ms=1000)) as group:
        yield group.url, partial(Failovers(unreplicated=1.0), group, _STEADY_CLOCK)


@contextmanager
def _cluster(folder):
    def fault(number):
        slot = cluster.slot_of(random.choice(KEYS))
        owner = until(lambda: cluster.owner_of(slot), 30, "the slot has an owner")
        replicated = cluster.clients[owner].info("replication")["connected_slaves"]
        if number % 4 == 0:
            cluster.move(slot, random.choice([port for port in cluster.primaries() if port != owner]))
        elif number % 4 == 2 or not replicated:
            cluster.ask(owner, "FLUSHALL")
        else:
            (cluster.fail_over if number % 4 == 1 else cluster.kill)(owner)
            until(lambda: cluster.owner_of(slot) not in (None, owner), 30, "its replica is promoted")

    with closing(RedisCluster(folder)) as cluster:
        yield cluster.url, fault


@contextmanager
def _consensus(kind, folder):
    with kind(folder, members=3) as group:
        yield group.url, partial(LeaderDeaths(), group, _STEADY_CLOCK)


TOPOLOGIES = {"embedded": _embedded, "redis": _redis, "sentinel": _sentinel, "cluster": _cluster, "redlock": _redlock,
              "zookeeper": partial(_consensus, ZooKeeperGroup), "etcd": partial(_consensus, EtcdGroup)}
