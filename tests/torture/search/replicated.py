# SPDX-License-Identifier: Apache-2.0
"""A primary with one or two replicas, behind Sentinel or behind an address that moves."""
from typing import ClassVar

from framework.relay import Relay
from framework.sentinel_group import NAME, SentinelGroup
from framework.waiting import boot_now, until
from schedule import NotApplicable, pick
from servers import RedisTopology, Server


class Replicated(RedisTopology):
    """Subclasses provide sentinel_count(), watch(), primary() and promote()."""
    WEIGHTS: ClassVar = {"crash": 10, "failover": 8, "failback": 8, "stall": 4, "lag": 5, "restart": 3, "stall-replica": 2,
               "kill-replica": 2, "restart-replica": 1, "add-replica": 2, "remove-replica": 1}
    HAZARDS: ClassVar = {**RedisTopology.HAZARDS, "evict-any": 2, "delete": 2}

    def start(self, seed, _lease):
        self._former = None
        self.returns = []  # when a stalled primary continued, and had been replaced
        group = SentinelGroup(self.folder, replicas=1 + seed % 2, sentinels=self.sentinel_count(seed), down_after_ms=800,
                              failover_timeout_ms=1000, options=self.SERVER_OPTIONS, node=Server, zones=self.hosts)
        self.servers = [group.nodes[port] for port in group.servers]
        self.watch(group)
        until(lambda: self.servers[-1].uptime() >= 3, 10, "the replicas are old enough to end a grace period early")

    def primaries(self):
        primary = self.primary()
        return [primary] if primary and primary.responds else []

    def replicas_of(self, primary):
        return [server for server in self.servers if server is not primary and server.responds]

    def rejoin(self, server):
        primary = self.primary()
        return ("--replicaof", "127.0.0.1", primary.port) if primary not in (None, server) else ()

    def is_available(self):
        return any(primary.is_primary() for primary in self.primaries())

    def crash(self, choice):
        """In one variant the successor dies too, before another replica has its data."""
        primary = self._await_primary()
        replicas = self.replicas_of(primary)
        if choice < 8 or len(replicas) < 2:
            return self._crash(choice)
        for replica in replicas:
            replica.set_lagging(True)
        first = self._crash(0)
        if not self.timeline.run(4, until=self.primaries):
            return first
        self.timeline.run(0.5)
        second = self._crash(choice)
        for replica in replicas:
            replica.set_lagging(False)
        return f"{first}, then {second}"

    def failover(self, choice):
        """Planned: the old primary lives on, and takes writes until it is told otherwise."""
        primary = self._await_primary()
        replicas = self.replicas_of(primary)
        if choice % 2:
            self.lose_writes(replicas, lambda: self._switch(primary, replicas))
        else:
            self._switch(primary, replicas)
        return f"from {primary} to {self.primary()}"

    def failback(self, choice):
        """To the former primary, usually before it was made a replica. In one variant, or without one, a failover comes first."""
        if choice % 2 or not (self._former and self._former.responds):
            self.failover(0)
            self.timeline.run(1.5)
        primary = self._await_primary()
        self._switch(primary, [self._former])
        if choice % 3 == 0:
            primary.kill()
        return f"from {primary} to {self.primary()}"

    def add_replica(self, _choice):
        return str(self.add_server("--replicaof", "127.0.0.1", self._await_primary().port))

    def remove_replica(self, choice):
        replica = pick(self.replicas_of(self._await_primary()), choice)
        replica.kill()
        self.servers.remove(replica)
        return str(replica)

    def _resume(self, server):
        stalled = server.stalled
        super()._resume(server)
        if stalled and server.is_primary() and self.primary() is not server:
            self.returns.append(boot_now())

    def _crash(self, choice):
        return super().crash(choice)

    def _await_primary(self):
        return pick(self.timeline.run(4, until=self.primaries), 0)

    def _switch(self, primary, candidates):
        if not candidates or primary in candidates:
            raise NotApplicable
        self.promote(primary, candidates)
        self._former = primary


class Sentinel(Replicated):
    HAZARDS: ClassVar = {**Replicated.HAZARDS, "cut-zone": 14}
    COMMANDS = ("failover", "failback")

    def sentinel_count(self, seed):
        return 3 if seed % 5 == 0 or self.hosts.zoned else 1

    def watch(self, group):
        self._sentinels, self.url = [group.nodes[port] for port in group.sentinels], group.url

    def primary(self):
        address = self._best_informed().try_call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
        return next((server for server in self.servers if address and server.port == int(address[1])), None)

    def promote(self, primary, _candidates):
        """Sentinel chooses."""
        if not self.timeline.run(4, until=lambda: self._best_informed().try_call("SENTINEL", "FAILOVER", NAME)):
            raise NotApplicable
        self.timeline.run(3, until=lambda: self.primary() is not primary)

    def close(self):
        super().close()
        for sentinel in getattr(self, "_sentinels", []):
            sentinel.kill()

    def logs(self):
        return {**super().logs(), **{f"sentinel {one.port}": one.program.out.text() for one in self._sentinels}}

    def _best_informed(self) -> Server:
        def epoch(sentinel: Server) -> int:
            fields = sentinel.try_call("SENTINEL", "MASTER", NAME)
            return int(fields[fields.index("config-epoch") + 1]) if fields else -1

        return max(self._sentinels, key=epoch) if self.hosts.zoned else self._sentinels[0]


class MovingAddress(Replicated):
    """As a managed service does it: the address leads to the primary, and a failover closes its connections."""

    def sentinel_count(self, _seed):
        return 0

    def watch(self, _group):
        self._primary = self.servers[0]
        self._address = Relay(f"{self.folder}/address", ("127.0.0.1", self._primary.port))
        self.url = f"redis+unix://{self._address.path}"

    def primary(self):
        return self._primary

    def promote(self, primary, candidates):
        successor = candidates[0]
        successor.try_call("REPLICAOF", "NO", "ONE")
        self._primary = successor
        self._address.lead_to(("127.0.0.1", successor.port))
        self._address.cut()
        for server in self.replicas_of(successor):
            self.timeline.after(4 if server is primary else 1, lambda server=server: self._attach(server))

    def heal(self):
        super().heal()
        for server in self.servers:
            self._attach(server)

    def _crash(self, choice):
        crashed = super()._crash(choice)
        self.timeline.after(0.5, lambda: self._replace(choice))
        return crashed

    def _replace(self, choice):
        candidates = self.replicas_of(self._primary)
        if candidates and not self._primary.program:
            self.promote(self._primary, [pick(candidates, choice)])
            self.timeline.note(f"{self._primary} is promoted")

    def _attach(self, server):
        if server is not self._primary:
            server.try_call("REPLICAOF", "127.0.0.1", self._primary.port)
