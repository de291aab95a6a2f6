# SPDX-License-Identifier: Apache-2.0
"""The table of shared stores: each behind one interface, with the faults that it can have. All servers listen on TCP."""

import itertools
import re
from collections.abc import Iterator
from contextlib import ExitStack, closing
from typing import ClassVar, NamedTuple

from framework import ROOT
from framework.consensus_group import ConsensusGroup
from framework.etcd_group import EtcdGroup
from framework.postgres_server import PostgresServer, url_of
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisNode, store_url
from framework.relay import Relay
from framework.sentinel_group import NAME, SentinelGroup
from framework.waiting import TIMEOUT, until
from framework.zones import NO_ZONES, Zones
from framework.zookeeper_group import SAMPLE_SETTINGS, ZooKeeperGroup

KEY = "{fleet}"  # in Cluster, the faults hit the shard of the keys that begin with this
_SLOW_LOADING = ("--key-load-delay", 1000, "--loading-process-events-interval-bytes", 1024)


class Setup(NamedTuple):
    # With the servers that a failover needs, where a single one would do otherwise.
    redundant: bool = False
    # As the store's manual deploys it: redundant, with its default timers, and failing over by itself if it can.
    # On Redis, the URL names the restricted account of our manual.
    production: bool = False
    # The servers are spread over zones 0 to 2.
    zones: Zones = NO_ZONES


class SharedStore:
    # Whether new_url() works. Redis starts too quickly to be worth sharing.
    SHAREABLE = False
    # The methods that a store does not have, with the reason.
    EXCEPTIONS: ClassVar[dict[str, str]] = {}
    url: str

    def __init__(self, stack: ExitStack, folder: str, setup: Setup) -> None:
        raise NotImplementedError

    def leader(self) -> int | None:
        """The port of the server in charge, if there is one. Of two that believe so, the one that took over."""
        raise NotImplementedError

    def new_url(self, name: str) -> str:
        """Of an empty store on the same servers."""
        raise NotImplementedError

    def lose_data(self) -> None:
        """In a way that a running daemon notices."""
        raise NotImplementedError

    def settle(self) -> None:
        """Waits until a failover would lose nothing."""

    def fail_over(self) -> None:
        """The server in charge dies. Returns once another is in charge."""
        raise NotImplementedError

    def fill(self) -> None:
        raise NotImplementedError

    def reload(self) -> None:
        """Restarts the servers with their data."""
        raise NotImplementedError

    def silence(self) -> None:
        """Freezes the first server in the URL, which the store can do without."""
        raise NotImplementedError

    def break_events(self, link: Relay) -> None:
        """Closes the connection on which the daemon behind `link` gets watch events."""
        link.cut()

    def minority_faults(self) -> Iterator[str]:
        """Each step leaves a minority faulty in another way that a watch must not show."""
        yield from ()

    def script_loads(self) -> int:
        """How often daemons have sent their code to the servers."""
        return 0


class _Redises(SharedStore):
    def primaries(self) -> list[RedisNode]:
        raise NotImplementedError

    def leader(self) -> int | None:
        return self.primaries()[0].port

    def lose_data(self) -> None:
        for node in self.primaries():
            node.client.flushall()

    def fill(self) -> None:
        for node in self.primaries():
            node.client.config_set("maxmemory", 1)

    def reload(self) -> None:
        for node in self.primaries():
            node.client.mset({f"{KEY}cached:{number}": number.to_bytes(2).hex() * 4 for number in range(500)})
            node.save()
            node.kill()
            node.start(*_SLOW_LOADING)

    def break_events(self, _link: Relay) -> None:
        for node in self.primaries():
            node.client.execute_command("CLIENT KILL", "TYPE", "pubsub")

    def script_loads(self) -> int:
        return sum(node.client.info("commandstats").get("cmdstat_script|load", {}).get("calls", 0) for node in self.primaries())


def redis_options(setup: Setup) -> tuple[object, ...]:
    if not setup.production:
        return ()
    account = re.search(r"^ACL SETUSER (holdfast .*)", (ROOT / "docs/stores/redis.md").read_text(), re.MULTILINE)[1]
    return "--repl-diskless-sync-delay", 5, "--user", *account.split()


def redis_url(setup: Setup, url: str) -> str:
    return url.replace("://", "://holdfast:PASSWORD@") if setup.production else url


def _start_redis(stack: ExitStack, folder: str, setup: Setup, zone: int) -> RedisNode:
    node = stack.enter_context(RedisNode(folder, *redis_options(setup)))
    node.env = setup.zones.place(zone, node.port)
    return node.start()


def _await_replica(primary: RedisNode, replica: RedisNode) -> None:
    # A replica that has just started is not trusted with an early end of the grace period.
    until(lambda: replica.client.info("server")["uptime_in_seconds"] >= 5, TIMEOUT, "the replica has aged")
    offset = primary.client.info("replication")["master_repl_offset"]
    until(lambda: replica.client.info("replication")["slave_repl_offset"] >= offset, TIMEOUT, "the replica has caught up")


class Redis(_Redises):
    EXCEPTIONS: ClassVar = dict.fromkeys(("fail_over", "silence"), "it has only one server")

    def __init__(self, stack: ExitStack, folder: str, setup: Setup) -> None:
        self._node = _start_redis(stack, folder, setup, 0)
        self.url = redis_url(setup, self._node.url)

    def primaries(self) -> list[RedisNode]:
        return [self._node]


class Sentinel(_Redises):
    def __init__(self, stack: ExitStack, folder: str, setup: Setup) -> None:
        self._production = setup.production
        size = ({"replicas": 2, "sentinels": 3, "failover_timeout_ms": 180_000, "options": redis_options(setup)} if setup.production
                else {"sentinels": 2 if setup.redundant else 1})
        self._group = stack.enter_context(closing(SentinelGroup(folder, down_after_ms=30_000, zones=setup.zones, **size)))
        self.sentinels = self._group.sentinels
        self.url = redis_url(setup, self._group.url)

    def primaries(self) -> list[RedisNode]:
        return [self._group.nodes[self._group.primary()]]

    def settle(self) -> None:
        for port in self._group.servers[1:]:
            _await_replica(self._group.nodes[self._group.servers[0]], self._group.nodes[port])

    def leader(self) -> int | None:
        views = [self._group.clients[port].sentinel_master(NAME) for port in self.sentinels]
        return max(views, key=lambda view: view["config-epoch"])["port"]

    def fail_over(self) -> None:
        if self._production:
            former = self.leader()
            self._group.kill(former)
            # After a split vote, Sentinel waits for twice the failover timeout.
            until(lambda: self.leader() != former, 360 + 2 * TIMEOUT, "the sentinels have promoted a replica")
            return
        self._group.promote(self._group.servers[1])
        for port in self._group.sentinels:
            assert self._group.clients[port].sentinel_master(NAME)["port"] == self._group.servers[1]

    def silence(self) -> None:
        self._group.stop(self._group.sentinels[0])


class Cluster(_Redises):
    def __init__(self, stack: ExitStack, folder: str, setup: Setup) -> None:
        self._production = setup.production
        defaults = ("--cluster-node-timeout", 15_000, "--cluster-require-full-coverage", "yes", *redis_options(setup))
        self._cluster = cluster = stack.enter_context(closing(RedisCluster(folder, *defaults if setup.production else (), zones=setup.zones)))
        self._slot = cluster.slot_of(KEY)
        self._primary = cluster.owner_of(self._slot)
        self._replica = cluster.replica_of(self._primary)
        self.url = redis_url(setup, cluster.url.replace("//", f"//127.0.0.1:{self._replica},"))

    def primaries(self) -> list[RedisNode]:
        return [self._cluster.nodes[self._primary]]

    def settle(self) -> None:
        _await_replica(self._cluster.nodes[self._primary], self._cluster.nodes[self._replica])

    def leader(self) -> int | None:
        return self._replica if self._replica in self._cluster.primaries() else self._primary

    def fail_over(self) -> None:
        if self._production:
            self._cluster.nodes[self._primary].kill()
        else:
            self._cluster.kill(self._primary)
        until(lambda: self._cluster.owner_of(self._slot) == self._replica, TIMEOUT, "the replica has the slots")

    def silence(self) -> None:
        self._cluster.nodes[self._replica].stop()


class Redlock(_Redises):
    def __init__(self, stack: ExitStack, folder: str, setup: Setup) -> None:
        self._nodes = [_start_redis(stack, folder, setup, zone) for zone in range(3)]
        self.url = redis_url(setup, store_url(self._nodes))

    def primaries(self) -> list[RedisNode]:
        return self._nodes

    def fail_over(self) -> None:
        self._nodes[0].kill()

    def fill(self) -> None:
        self._restart_first()  # the next daemon then has a server list that is not stored yet
        super().fill()

    def silence(self) -> None:
        self._nodes[0].stop()

    def minority_faults(self) -> Iterator[str]:
        first = self._nodes[0]
        first.client.config_set("maxmemory", 1)
        yield "full"
        first.client.config_set("maxmemory", 0)
        first.stop()
        yield "silent"
        first.go_on()
        yield "behind"
        self._restart_first()
        yield "empty"

    def _restart_first(self) -> None:
        self._nodes[0].restart()
        until(lambda: self._nodes[0].client.exists("holdfast:#fleet:server-lists"), TIMEOUT, "a daemon uses the server again")


class Postgres(SharedStore):
    SHAREABLE = True
    EXCEPTIONS: ClassVar = {"fill": "with a full disk it commits nothing (docs/stores/postgresql.md)"}

    def __init__(self, stack: ExitStack, _folder: str, setup: Setup) -> None:
        self._stack = stack
        defaults = ["wal_retrieve_retry_interval = 5s"] if setup.production else []
        self._primary = self._leader = stack.enter_context(PostgresServer(*defaults, zones=setup.zones))
        self.url = self._primary.url
        if setup.redundant or setup.production:
            self._standby = stack.enter_context(PostgresServer(standby_of=self._primary, zones=setup.zones, zone=1))
            self.url = url_of(self._standby, self._primary)
            self._primary.require(self._standby)

    def leader(self) -> int | None:
        return self._leader.port

    def new_url(self, name: str) -> str:
        return f"{self.url}?schema={name}"

    def lose_data(self) -> None:
        """A standby cannot tell whether it has every commit. This one takes the primary's address."""
        standby = self._stack.enter_context(PostgresServer(standby_of=self._primary))
        standby.shut_down()
        self._primary.crash()
        standby.port = self._primary.port
        standby.start()
        standby.promote()

    def fail_over(self) -> None:
        self._primary.crash()
        self._standby.promote()
        self._leader = self._standby

    def reload(self) -> None:
        self._primary.crash()
        self._primary.start()

    def silence(self) -> None:
        self._primary.require()
        self._standby.stall()


class _Consensus(SharedStore):
    SHAREABLE = True
    GROUP: ClassVar[type[ConsensusGroup]]
    DEFAULT_TIMERS: ClassVar = {}  # arguments of GROUP

    def __init__(self, stack: ExitStack, folder: str, setup: Setup) -> None:
        members, timers = 3 if setup.redundant or setup.production else 1, self.DEFAULT_TIMERS if setup.production else {}
        self._group = group = stack.enter_context(self.GROUP(folder, members, zones=setup.zones, **timers))
        leader = group.wait_leader()
        self._members = sorted(group.members, key=lambda port: port == leader)
        self.url = f"{group.scheme}://{','.join(f'127.0.0.1:{port}' for port in self._members)}/holdfast"

    def leader(self) -> int | None:
        return self._group.leader(self._members)  # the first leader is asked last

    def new_url(self, name: str) -> str:
        return f"{self.url}-{name}"

    def lose_data(self) -> None:
        self._group.recreate()

    def fail_over(self) -> None:
        self._group.kill(self._group.wait_leader())
        self._group.wait_leader()

    def reload(self) -> None:
        self._group.kill(self._members[0])
        self._group.start_again(self._members[0])

    def silence(self) -> None:
        self._group.stop(self._members[0])


class Etcd(_Consensus):
    GROUP = EtcdGroup
    EXCEPTIONS: ClassVar = {"fill": "at its quota it refuses renewals (docs/stores/etcd.md)"}


class ZooKeeper(_Consensus):
    GROUP = ZooKeeperGroup
    DEFAULT_TIMERS: ClassVar = {"settings": SAMPLE_SETTINGS}
    EXCEPTIONS: ClassVar = {"fill": "with a full disk it stops (docs/stores/zookeeper.md)"}


# No name is a part of another, so that `-k NAME` selects one store.
STORES: dict[str, type[SharedStore]] = {
    "standalone": Redis, "sentinel": Sentinel, "cluster": Cluster, "redlock": Redlock, "postgres": Postgres, "etcd": Etcd,
    "zookeeper": ZooKeeper}


class StorePool:
    """Empty stores for cases that inject no store fault. Servers that are expensive to start serve many cases, until `stack` ends."""

    def __init__(self, stack: ExitStack, folder: str) -> None:
        self._stack, self._folder = stack, folder
        self._running: dict[str, SharedStore] = {}
        self._numbers = itertools.count()

    def new_url(self, name: str, stack: ExitStack, folder: str) -> str:
        """Servers that are not shared end with the case's own `stack`."""
        kind = STORES[name]
        if not kind.SHAREABLE:
            return kind(stack, folder, Setup()).url
        if name not in self._running:
            self._running[name] = kind(self._stack, self._folder, Setup())
        return self._running[name].new_url(f"case{next(self._numbers)}")
