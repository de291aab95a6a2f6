# SPDX-License-Identifier: Apache-2.0
"""A watch costs Redis only the keys that it watches. Costs are counted in commands and messages."""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass

import pytest
import redis
from holdfast.v1 import lock_pb2, lock_pb2_grpc

from framework.channels import channel_to
from framework.daemon import Daemon
from framework.redis_client import redis_client
from framework.redis_cluster import RedisCluster
from framework.redis_server import answers, redis_servers, store_url
from framework.requests import Refused
from framework.sentinel_group import SentinelGroup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until
from framework.watcher import Watcher

PAIRS = 20
single_server = pytest.mark.parametrize("fleet", ["redis"], indirect=True)


@dataclass
class Fleet:
    stack: ExitStack
    url: str
    servers: list[redis.Redis]
    fail_over: Callable[[], object]

    def daemon(self, *options: str) -> Daemon:
        return self.stack.enter_context(Daemon(self.url, "--no-grace", *options))

    def client(self, *options: str) -> UnaryClient:
        return self.stack.enter_context(UnaryClient(self.daemon(*options).address))

    def watch(self, daemon: Daemon, prefix: str, namespace: str = "", exact: bool = False) -> Watcher:
        return self.stack.enter_context(closing(Watcher(daemon.address, prefix, namespace, exact)))

    def channels(self, pattern: str = "*#watch*") -> list[bytes]:
        return [channel for server in self.servers for channel in server.pubsub_channels(pattern)]

    @contextmanager
    def commands_about(self, text: str) -> Iterator[Counter[str]]:
        """Counts the commands that mention the text, including those of scripts. Heartbeats do not."""
        counts: Counter[str] = Counter()
        with ExitStack() as stack:
            monitors = [stack.enter_context(server.monitor()) for server in self.servers]
            yield counts
            for server, monitor in zip(self.servers, monitors, strict=True):
                server.echo("counted")
                while (line := monitor.connection.read_response().decode()).split()[-1] != '"counted"':
                    if text in line:
                        counts[line.split('"')[1].upper()] += 1


@pytest.fixture(params=["redis", "sentinel", "cluster", "redlock"])
def fleet(request: pytest.FixtureRequest, stack: ExitStack, folder: str) -> Fleet:
    def connect(port: int) -> redis.Redis:
        return stack.enter_context(redis_client(port, socket_timeout=30))

    if request.param == "sentinel":
        group = stack.enter_context(closing(SentinelGroup(folder, down_after_ms=5000)))
        return Fleet(stack, group.url, [connect(port) for port in group.servers], lambda: group.kill(group.primary()))
    if request.param == "cluster":
        cluster = stack.enter_context(closing(RedisCluster(folder)))
        return Fleet(stack, cluster.url, [connect(port) for port in cluster.servers],
                     lambda: cluster.fail_over(cluster.owner_of(cluster.slot_of("leader"))))
    servers = redis_servers(stack, folder, 3 if request.param == "redlock" else 1)
    url = store_url(servers)

    def restart_a_quorum() -> None:
        for server in servers[:2]:
            server.restart()

    return Fleet(stack, url, [server.client for server in servers], restart_a_quorum)


def use(client: UnaryClient, key: str, pairs: int = 1, lease: float = 30) -> None:
    for _ in range(pairs):
        client.release(client.acquire(key, lease=lease, wait=25))


def cost(fleet: Fleet, client: UnaryClient, key: str, lease: float = 30) -> Counter[str]:
    use(client, key, lease=lease)
    with fleet.commands_about(key) as counts:
        use(client, key, PAIRS, lease)
    assert counts["EVALSHA"] >= 2 * PAIRS
    return counts


def test_an_exact_watch_finds_an_earlier_hold_without_a_scan(fleet: Fleet) -> None:
    holder, observer = fleet.daemon(), fleet.daemon()
    client = fleet.stack.enter_context(UnaryClient(holder.address))
    use(client, "leader-2")
    with fleet.commands_about("leader") as counts:
        client.acquire("leader", lease=5, wait=25)
        watcher = fleet.watch(observer, "leader", exact=True)
        use(client, "leader-2")
        holder.kill()
        watcher.wait_for("lost leader LEASE_EXPIRED", within=20)
    assert counts["SCAN"] == 0
    assert "leader-2" not in {event.key for event in watcher.events}


def test_an_unwatched_key_is_not_published_and_keeps_its_fast_path(fleet: Fleet) -> None:
    client, observer = fleet.client(), fleet.daemon()
    watcher = fleet.watch(observer, "order:leader")
    fleet.watch(observer, "", "billing")
    unwatched = cost(fleet, client, "order:17")
    assert unwatched["PUBLISH"] == 0
    # Only the general path reads a whole lock. Redlock needs it to agree on tokens.
    assert unwatched["HGETALL"] == 0 or fleet.url.startswith("redlock:")
    watched = cost(fleet, client, "order:leader")
    assert watched["PUBLISH"] > 0 and watched["HGETALL"] > 0
    until(lambda: {"granted order:leader", "released order:leader"} <= set(watcher.heard()), TIMEOUT, "events arrive")
    observer.kill()
    until(lambda: not fleet.channels(), 30, "a dead daemon's watches are gone")
    assert cost(fleet, client, "order:leader")["PUBLISH"] == 0


def test_a_watch_is_still_selective_after_a_failover(fleet: Fleet) -> None:
    client, watcher = fleet.client("--max-lease=5s"), fleet.watch(fleet.daemon("--max-lease=5s"), "leader")
    fleet.fail_over()
    until(lambda: "gap" in watcher.heard(), 60, "the gap is reported")
    fleet.servers = [server for server in fleet.servers if answers(server)]

    def is_selective() -> bool:
        with suppress(Refused):
            use(client, "leader", lease=5)
            return "released leader" in watcher.heard() and cost(fleet, client, "lease:17", 5)["PUBLISH"] == 0
        return False

    until(is_selective, 90, "only the watched key is published")


@single_server
def test_a_thousand_prefixes_cost_as_much_as_one(fleet: Fleet) -> None:
    def lookups() -> int:
        with fleet.commands_about("default:o") as counts:
            use(client, "order:17", PAIRS)
        assert counts["PUBLISH"] == counts["HGETALL"] == 0
        return counts["PUBSUB"]

    client = fleet.client()
    fleet.watch(fleet.daemon(), "order:x")
    use(client, "first")
    beside_one = lookups()
    streams = []  # a Watcher for each would take two thousand threads
    for first in range(0, 1000, 50):
        stub = lock_pb2_grpc.LockServiceStub(fleet.stack.enter_context(channel_to(fleet.daemon().address)))
        streams += [stub.Watch(lock_pb2.WatchRequest(prefix=f"order:{first + n}/" + "x" * n)) for n in range(50)]
    assert not any(next(stream).events for stream in streams)
    assert lookups() == beside_one == 2 * 3 * PAIRS


@single_server
def test_a_daemon_gets_only_the_events_of_its_current_watches(fleet: Fleet) -> None:
    client, observer = fleet.client(), fleet.daemon()
    leader, twin, console = (fleet.watch(observer, prefix) for prefix in ("leader", "leader", ""))
    with fleet.commands_about('"PUBLISH" "holdfast:#watch=default:" ') as counts:
        use(client, "order:17")
    assert counts["PUBLISH"] == 2
    twin.close()
    console.close()
    until(lambda: not fleet.channels("*=default:"), 30, "the wide watch has ended")
    assert cost(fleet, client, "order:17")["PUBLISH"] == 0
    use(client, "leader")
    leader.wait_for("granted leader", "released leader")


@single_server
def test_a_subscriber_that_registers_no_prefix_gets_all_events(fleet: Fleet) -> None:
    """Daemons up to 0.2.0 watch like that."""
    client, watcher = fleet.client(), fleet.watch(fleet.daemon(), "leader")
    with fleet.servers[0].pubsub() as older:
        older.subscribe("holdfast:#watch")
        assert older.get_message(timeout=30)["type"] == "subscribe"
        client.acquire("order:17")
        assert b"order:17" in older.get_message(timeout=30)["data"]
        use(client, "leader")
    watcher.wait_for("granted leader", "released leader")


@single_server
@pytest.mark.parametrize("denied", ["", "-pubsub"])
def test_watches_work_with_the_documented_acl_and_without_subscriber_counts(fleet: Fleet, denied: str) -> None:
    fleet.servers[0].execute_command("ACL SETUSER default resetkeys resetchannels ~holdfast:* &holdfast:* "
                                     f"+@all -@dangerous -@admin +info +client|kill {denied}")
    client, watcher = fleet.client(), fleet.watch(fleet.daemon(), "leader")
    use(client, "order:17")
    client.acquire("leader", lease=50)
    waiting = client.begin_acquire("leader", wait=25)
    watcher.wait_for("granted leader", "waiting leader")
    waiting.cancel()


@single_server
def test_an_older_watcher_that_scripts_cannot_count_gets_all_events(fleet: Fleet) -> None:
    """Behind a proxy that keeps subscriptions to itself, this flag is the only trace of a watch on 0.2.0."""
    client, server = fleet.client(), fleet.servers[0]
    server.hset("holdfast:#state", mapping={"watch": (server.time()[0] + 300) * 1000, "calm": ""})
    assert cost(fleet, client, "order:17")["PUBLISH"] == 2 * PAIRS
