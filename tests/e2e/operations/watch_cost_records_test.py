# SPDX-License-Identifier: Apache-2.0
"""On PostgreSQL, etcd and ZooKeeper, no event is stored for a key that nobody watches."""

from collections.abc import Callable
from contextlib import ExitStack, closing

import pytest

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.postgres_server import PostgresServer
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until
from framework.watcher import Watcher
from framework.zookeeper_group import ZooKeeperGroup

SERVERS = {"postgres": lambda _: PostgresServer(), "etcd": EtcdGroup, "zookeeper": ZooKeeperGroup}


def events_of(counter: Callable[[], int], client: UnaryClient, key: str) -> int:
    """How far two grants, a wait and two releases move the counter."""
    before = counter()
    grant = client.acquire(key, lease=50)
    waiting = client.begin_acquire(key, wait=25)
    client.wait_queue(key, 1)
    client.release(grant)
    client.release(waiting.result(30).grant)
    return counter() - before


@pytest.mark.parametrize("kind", SERVERS)
def test_only_watched_keys_have_events(kind: str, folder: str, stack: ExitStack) -> None:
    def has_events(key: str) -> bool:
        return events_of(server.last_event, client, key) > 0

    server = stack.enter_context(SERVERS[kind](folder))
    worker, observer = (stack.enter_context(Daemon(server.url, "--no-grace")) for _ in range(2))
    client = stack.enter_context(UnaryClient(worker.address))
    long_key = "order:" + "x" * 400
    leader, _, console = (stack.enter_context(closing(Watcher(observer.address, prefix))) for prefix in ("order:leader", long_key, ""))
    until(lambda: has_events("order:17"), TIMEOUT, "the whole namespace is watched")
    console.close()
    until(lambda: not has_events("order:17"), 30, "the wide watch has ended")
    assert has_events("order:leader") and has_events(long_key)
    until(lambda: {"granted order:leader", "released order:leader"} <= set(leader.heard()), TIMEOUT, "events arrive")


def test_postgres_sends_an_event_only_to_its_watchers_and_forgets_dead_ones(stack: ExitStack) -> None:
    server = stack.enter_context(PostgresServer())
    worker, one, other = (stack.enter_context(Daemon(server.url, "--no-grace")) for _ in range(3))
    client = stack.enter_context(UnaryClient(worker.address))
    for daemon, prefix in ((one, "a"), (one, "ab"), (other, "b")):
        stack.enter_context(closing(Watcher(daemon.address, prefix)))
    before = server.last_event()
    client.acquire("abc", lease=50)
    assert server.last_event() == before + 1
    one.kill()
    other.kill()
    until(lambda: server.value("SELECT count(*) FROM holdfast.watches WHERE get_byte(name, 0) = 0") == 0, 90, "prefixes are swept")
    assert server.value("SELECT count(listens_until) FROM holdfast.sessions") == 0
