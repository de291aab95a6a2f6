# SPDX-License-Identifier: Apache-2.0
"""A Redis Cluster of three shards with a replica each."""
import itertools
import subprocess
from contextlib import suppress
from typing import ClassVar

import redis
from load import TAGS

from framework.redis_cluster import SLOTS, RedisCluster
from framework.waiting import boot_now, until
from schedule import NotApplicable, pick
from servers import RedisTopology, Server


class Cluster(RedisTopology):
    WEIGHTS: ClassVar = {"crash": 8, "failover": 6, "stall": 3, "lag": 3, "restart": 4, "stall-replica": 1, "kill-replica": 1,
               "restart-replica": 1, "add-replica": 1, "reshard": 6, "interrupt-migration": 6, "fix": 3, "reassign-slots": 4,
               "add-shard": 3, "remove-shard": 3}
    HAZARDS: ClassVar = {**RedisTopology.HAZARDS, "cut-zone": 6}
    MOVES = ("reshard", "interrupt-migration", "atomic-migration", "fix", "add-shard", "remove-shard")
    COMMANDS = ("failover", "add-replica", "reassign-slots", *MOVES)
    NODE = Server
    ZONED_NODE_TIMEOUT = 5  # docs/stores/cluster.md requires it against split-brain

    def start(self, _seed, lease):
        self._lease = lease
        node_timeout = 1000 * (self.ZONED_NODE_TIMEOUT if self.hosts.zoned else 1)
        self._cluster = RedisCluster(self.folder, *self.SERVER_OPTIONS, "--cluster-node-timeout", node_timeout,
                                     "--cluster-replica-validity-factor", 0, node=self.NODE, zones=self.hosts)
        self.servers, self._ids, self._gone = list(self._cluster.nodes.values()), self._cluster.ids, []
        self._slots = [self.servers[0].call("CLUSTER", "KEYSLOT", tag) for tag in TAGS]
        self._interruptions: list[tuple[int, float, bool]] = []  # of migrations: the slot, when, and whether one side then restarted
        self.moved_tags: set[str] = set()
        self.timeline.run(lease + 1 - self.servers[-1].uptime())  # cheaper than polling
        until(lambda: self.servers[-1].uptime() > lease, lease + 30, "the nodes are too old for a grace period")
        until(lambda: all(server.call("CLUSTER", "NODES").count("slave") == 3 for server in self.servers), 30, "all know all")
        self.url = f"redis+cluster://{','.join(f'127.0.0.1:{server.port}' for server in self.servers)}/"

    def primaries(self):
        """In the order of the tags' slots, so that a step's choice selects a shard that is in use."""
        owners = [self._owner_of(slot) for slot in self._slots]
        return [owner for owner in owners if owner]

    def replicas_of(self, primary):
        return [server for server in self.servers if server.info().get("master_port") == str(primary.port)]

    def rejoin(self, _server):
        return ()  # nodes.conf has its role

    def is_available(self):
        view = next((server for server in self.servers if server.responds), None)
        ranges = view and view.try_call("CLUSTER", "SLOTS") or []
        owners = [server for server in self.servers if any(server.port == primary[1] for _, _, primary, *_ in ranges)]
        if len(self.primaries()) < len(self._slots):  # after a race of epochs, two nodes can redirect a slot to each other for good
            return False
        return sum(last - first + 1 for first, last, *_ in ranges) == SLOTS and all(
            "cluster_state:ok" in (owner.try_call("CLUSTER", "INFO") or "") and owner.is_primary()
            and owner.try_call("EVAL", "return 1", 0, timeout=0.5) for owner in owners)  # a failover can pause writes

    def logs(self) -> dict[str, str]:
        return super().logs() | {"nodes": "\n".join(f"{server}\n{server.try_call('CLUSTER', 'NODES')}" for server in self.servers)}

    def heal(self):
        super().heal()
        for attempt in range(4):
            self.timeline.run(attempt)  # after a cut, redis-cli fixes nothing until the nodes agree again
            self.timeline.run(5, until=self.is_available)
            if self.is_available() and not self._has_open():
                break
            self._forget([])  # a stalled server misses a FORGET, and redis-cli fixes nothing while a primary is unreachable
            self._delete_stale_copies()
            with suppress(NotApplicable):
                self.timeline.note(f"fix {self.fix(0)}")

    def _delete_stale_copies(self) -> None:
        """After a failover during a migration, a key can be on both nodes, and redis-cli gives up (docs/stores/cluster.md)."""
        for slot, server in itertools.product(self._slots, self.servers):
            owner = self._owner_of(slot)
            if not owner or f"[{slot}-<-" not in (server.try_call("CLUSTER", "NODES") or ""):
                continue
            at_owner, at_server = (set(node.try_call("CLUSTER", "GETKEYSINSLOT", slot, 10000) or []) for node in (owner, server))
            if server is not owner and (stale := at_owner & at_server):
                self.timeline.note(f"{len(stale)} stale keys of slot {slot} are deleted on {server}")
                server.call_each([command for key in stale for command in (("ASKING",), ("DEL", key))])

    def splits_of(self, tag: str, steps: list[tuple[float, float]]) -> list[tuple[float, float]]:
        return [(first, last) for first, last in steps for slot, moment, restarted in self._interruptions
                if TAGS[self._slots.index(slot)] == tag and moment < (last if restarted else first)]

    def failover(self, choice):
        primary = pick(self.primaries(), choice)
        replica, how = pick(self.replicas_of(primary), 0), ((), ("FORCE",), ("TAKEOVER",))[choice // 4]
        if how:
            self.lose_writes([replica], lambda: replica.try_call("CLUSTER", "FAILOVER", *how))
        else:
            replica.try_call("CLUSTER", "FAILOVER")
        return f"{' '.join(how)} from {primary} to {replica}"

    def add_replica(self, choice):
        primary, replica = pick(self.primaries(), choice), self._add()
        self.timeline.run(3, until=lambda: replica.try_call("CLUSTER", "REPLICATE", self._ids[primary.port]))
        return f"{replica} of {primary}"

    def reshard(self, choice):
        slot, source, target = self._plan_move(choice)
        self._move(slot, source, target)
        return f"slot {slot} from {source} to {target}"

    def interrupt_migration(self, choice):
        """Moves some of a slot's keys. Then the slot may stay open for longer than a lease, or one side may fail."""
        slot, source, target = self._plan_move(choice)
        self._open(slot, source, target)
        keys = source.call("CLUSTER", "GETKEYSINSLOT", slot, 1000)
        self._migrate(source, target, [key for key in keys if ("#state" in key) == (choice % 2 == 0) or "mutex" in key])
        self._interruptions.append((slot, boot_now(), choice >= 6))
        text = f"slot {slot} from {source} to {target}"
        if choice in (4, 5):
            self.timeline.run(self._lease + 2)
            text += ", open for longer than a lease"
        elif choice >= 6:
            self.timeline.run(0.3)
            text += f", then a restart of {self._restart(target if choice >= 8 else source, 'empty')}"
        return text

    def fix(self, _choice):
        entry = pick([server for server in self.servers if server.is_primary()], 0)
        with suppress(subprocess.TimeoutExpired):
            fixed = subprocess.run(["redis-cli", "--cluster", "fix", f"127.0.0.1:{entry.port}"], input="yes\n" * 5, text=True,
                                   capture_output=True, timeout=5, check=False)
            return " ".join(fixed.stdout.splitlines()[-3:]) if fixed.returncode else "succeeded"
        return "timed out"

    def reassign_slots(self, choice):
        """A whole shard dies. The others forget it, and a survivor or a new node takes its slots."""
        dead = pick(self.primaries(), choice)
        heirs = [primary for primary in self.primaries() if primary is not dead]
        heir = self._add_primary() if choice >= 8 else pick(heirs, choice // 3)
        ranges = self._ranges_of(dead)
        gone = [dead, *self.replicas_of(dead)]
        for server in gone:
            server.kill()
            self.servers.remove(server)
        self.timeline.run((0, 1.5)[choice % 2])
        self._forget(gone)
        heir.try_call("CLUSTER", "ADDSLOTSRANGE", *(end for span in ranges for end in span))
        heir.try_call("CLUSTER", "BUMPEPOCH")
        return f"from {dead} to {heir}"

    def add_shard(self, choice):
        slot, source, _ = self._plan_move(choice)
        target = self._add_primary()
        self._move(slot, source, target)
        return f"{target} with slot {slot}"

    def remove_shard(self, choice):
        """Empties and stops a small shard, which is added first if there is none."""
        def small():
            return [primary for primary in self.primaries() if sum(b - a + 1 for a, b in self._ranges_of(primary)) <= len(TAGS)]

        if not small():
            self.add_shard(choice)
            self.timeline.run(1.5)
        source = pick(small(), choice)
        target = pick([server for server in self.servers if server is not source and self._ranges_of(server)], choice)
        for first, last in self._ranges_of(source):
            for slot in range(first, last + 1):
                self._require_closed(slot)
                self._move(slot, source, target)
        self.servers.remove(source)
        self._forget([source])
        source.kill()
        return str(source)

    def _add(self):
        server = self._cluster.nodes[self._cluster.start_node()]
        for other in self.servers:
            server.call("CLUSTER", "MEET", "127.0.0.1", other.port, self._cluster.buses[other.port])
        self.servers.append(server)
        return server

    def _add_primary(self):
        server = self._add()
        self.timeline.run(4, until=lambda: "cluster_state:ok" in server.call("CLUSTER", "INFO") and all(
            self._ids[server.port] in (other.try_call("CLUSTER", "NODES") or self._ids[server.port]) for other in self.servers))
        return server

    def _forget(self, gone):
        """All servers forget these, and those that left earlier."""
        self._gone += gone
        for server in self.servers:
            for one in self._gone:
                server.try_call("CLUSTER", "FORGET", self._ids[one.port])

    @staticmethod
    def _ranges_of(server):
        return [(first, last) for first, last, primary, *_ in server.try_call("CLUSTER", "SLOTS") or [] if primary[1] == server.port]

    def _owner_of(self, slot):
        return next((server for server in self.servers if any(a <= slot <= b for a, b in self._ranges_of(server))), None)

    def _has_open(self, slot=""):
        return any(f"[{slot}" in (server.try_call("CLUSTER", "NODES") or "") for server in self.servers)

    def _require_closed(self, slot):
        if self._has_open(f"{slot}-"):
            raise NotApplicable  # redis-cli also refuses to reshard until the slot is fixed

    def _plan_move(self, choice):
        slot = pick(self._slots, choice)
        source = self._owner_of(slot)
        if not source:
            raise NotApplicable
        self._require_closed(slot)
        return slot, source, pick([server for server in self.servers if server is not source and self._ranges_of(server)], choice // 3)

    def _note_move(self, slot: int) -> None:
        self.moved_tags.update(tag for tag, its_slot in zip(TAGS, self._slots, strict=True) if its_slot == slot)

    def _open(self, slot, source, target):
        # A node ignores gossip about a slot that it imports. Without an owner it refuses the keys, even from redis-cli --cluster fix.
        if not self.timeline.run(2, until=lambda: any(a <= slot <= b for a, b, *_ in target.try_call("CLUSTER", "SLOTS") or [])):
            raise NotApplicable
        self._note_move(slot)
        target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", self._ids[source.port])
        source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", self._ids[target.port])

    @staticmethod
    def _migrate(source, target, keys):
        if keys:
            source.call("MIGRATE", "127.0.0.1", target.port, "", 0, 2000, "REPLACE", "KEYS", *keys)

    def _move(self, slot, source, target):
        self._open(slot, source, target)
        while keys := source.call("CLUSTER", "GETKEYSINSLOT", slot, 10):
            self._migrate(source, target, keys)
        target.call("CLUSTER", "SETSLOT", slot, "NODE", self._ids[target.port])
        for server in (source, *self.servers):
            server.try_call("CLUSTER", "SETSLOT", slot, "NODE", self._ids[target.port])


class ValkeyServer(Server):
    command = ("valkey-server",)


class ValkeyCluster(Cluster):
    WEIGHTS: ClassVar = {**Cluster.WEIGHTS, "atomic-migration": 20}
    NODE = ValkeyServer

    def atomic_migration(self, choice):
        slot, source, target = self._plan_move(choice)
        self._note_move(slot)
        try:
            source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", self._ids[target.port])
        except redis.ResponseError as error:
            raise NotApplicable from error
        return f"slot {slot} from {source} to {target}"
