# SPDX-License-Identifier: Apache-2.0
"""Starts a store by name, for tests that need only its URL."""

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager

from framework.etcd_group import EtcdGroup
from framework.postgres_server import PostgresServer
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer, redis_servers, store_url
from framework.zookeeper_group import ZooKeeperGroup

_KINDS = {"redis": RedisServer, "cluster": RedisCluster, "etcd": EtcdGroup, "zookeeper": ZooKeeperGroup,
          "postgres": lambda _folder: PostgresServer()}


@contextmanager
def running_store(kind: str, folder: str) -> Iterator[str]:
    with ExitStack() as stack:
        if kind == "redlock":
            yield store_url(redis_servers(stack, folder, 3))
        else:
            yield stack.enter_context(closing(_KINDS[kind](folder))).url
