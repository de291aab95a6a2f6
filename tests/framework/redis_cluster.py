# SPDX-License-Identifier: Apache-2.0
"""A Redis Cluster on free ports of loopback: primaries that share the slots, with a replica each."""

import itertools

import redis

from framework.ports import free_ports
from framework.redis_server import RedisNode
from framework.waiting import TIMEOUT, until
from framework.zones import NO_ZONES

SLOTS = 16384


class RedisCluster:
    def __init__(self, folder, *options, primaries=3, node=RedisNode, zones=NO_ZONES):
        """`node` is the class of the servers. Primary number N is in zone N, and its replica in the next one."""
        self._folder, self._options, self._node, self._zones = folder, options, node, zones
        self.nodes, self.clients, self.ids, self.buses = {}, {}, {}, {}  # by port
        self.servers = [self.start_node((zone + shift) % primaries) for shift in (0, 1) for zone in range(primaries)]
        self._join(primaries)
        until(lambda: all(self._is_whole(port) for port in self.servers), TIMEOUT, "the cluster is whole")

    @property
    def url(self):
        return "redis+cluster://" + ",".join(f"127.0.0.1:{port}" for port in self.servers[:3]) + "/"

    def ask(self, port, *command):
        return self.clients[port].execute_command(*command)

    def slot_of(self, key, prefix="holdfast:default:"):
        return self.ask(self._alive()[0], "CLUSTER KEYSLOT", prefix + key)

    def owner_of(self, slot):
        """The port of the server that says so of itself; None: there is none at the moment."""
        return next((port for port in self._alive() if self._owner_by(port, slot) == port), None)

    def key_at(self, port, name="key"):
        """A key whose slot that primary has."""
        return next(key for key in (f"{name}-{i}" for i in itertools.count()) if self.owner_of(self.slot_of(key)) == port)

    def replica_of(self, port):
        return next(other for other in self._alive() if self._info(other).get("master_port") == port)

    def primaries(self):
        return [port for port in self._alive() if self._info(port)["role"] == "master"]

    def agrees(self):
        return len({self._map_by(port) for port in self._alive()}) == 1

    def start_node(self, zone=0):
        """Returns the port of a node that knows no other yet."""
        (bus,) = free_ports(1)
        node = self._node(self._folder, "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-node-timeout", 3000,
                          "--cluster-require-full-coverage", "no", *self._options, decode_responses=True)
        node.env = self._zones.place(zone, node.port, bus)
        node.start()
        self.nodes[node.port], self.clients[node.port], self.buses[node.port] = node, node.client, bus
        self.ids[node.port] = self.ask(node.port, "CLUSTER MYID")
        return node.port

    def add_primary(self):
        """Without slots. Returns its port once all nodes know it, and its start cannot be taken for a restart."""
        others = self._alive()
        port = self.start_node()
        for other in others:
            self.ask(other, "CLUSTER MEET", "127.0.0.1", port, self.buses[port])
        until(lambda: self.ask(port, "CLUSTER INFO")["cluster_state"] == "ok" and self.agrees() and all(
            self.ids[port] in str(self.ask(other, "CLUSTER NODES")) for other in others), TIMEOUT, "the new node has joined")
        until(lambda: self.clients[port].info("server")["uptime_in_seconds"] > 3, TIMEOUT, "the new node has aged")
        return port

    def remove(self, ports):
        """They are killed, and the others forget them."""
        for port in ports:
            self.nodes[port].kill()
        for other, port in itertools.product(self._alive(), ports):
            self.ask(other, "CLUSTER FORGET", self.ids[port])

    def move(self, slot, to):
        """Moves the slot with its keys, as an operator's tools do."""
        # One that has not heard of the last move would tell the others what is over, and a slot might end up with
        # nobody.
        until(self.agrees, TIMEOUT, "all know of the last move")
        self.begin_move(slot, to)
        self.move_keys(slot, to)
        self.end_move(slot, to)

    def begin_move(self, slot, to):
        source = self.owner_of(slot)
        self.ask(to, "CLUSTER SETSLOT", slot, "IMPORTING", self.ids[source])
        self.ask(source, "CLUSTER SETSLOT", slot, "MIGRATING", self.ids[to])

    def move_keys(self, slot, to, only=None):
        """All of them, or those for which `only` is true."""
        source = self.owner_of(slot)
        keys = [key for key in self.ask(source, "CLUSTER GETKEYSINSLOT", slot, 100) if not only or only(key)]
        if keys:
            self.ask(source, "MIGRATE", "127.0.0.1", to, "", 0, 5000, "KEYS", *keys)

    def end_move(self, slot, to):
        source = self.owner_of(slot)
        for port in (to, source):
            self.ask(port, "CLUSTER SETSLOT", slot, "NODE", self.ids[to])

    def drop_keys(self, slot):
        for key in self.ask(self.owner_of(slot), "CLUSTER GETKEYSINSLOT", slot, 100):
            self.ask(self.owner_of(slot), "DEL", key)

    def fail_over(self, port):
        """A planned switch: its replica takes over, and it follows that."""
        self.ask(self.replica_of(port), "CLUSTER FAILOVER")

    def kill(self, port):
        """The others notice within a second."""
        for other in self._alive():
            self.ask(other, "CONFIG SET", "cluster-node-timeout", 1000)
        self.nodes[port].kill()

    def restart(self, port):
        """It comes back at once, with its options and whatever it has saved."""
        self.nodes[port].restart()

    def close(self):
        for node in self.nodes.values():
            node.close()

    def _alive(self):
        return [port for port, node in self.nodes.items() if node.program]

    def _join(self, primaries):
        share = [SLOTS * i // primaries for i in range(primaries + 1)]
        first = self.servers[0]
        for i, port in enumerate(self.servers):
            self.ask(port, "CLUSTER SET-CONFIG-EPOCH", i + 1)
            if i < primaries:
                self.ask(port, "CLUSTER ADDSLOTSRANGE", share[i], share[i + 1] - 1)
            if i > 0:
                self.ask(first, "CLUSTER MEET", "127.0.0.1", port, self.buses[port])
        for port, primary in zip(self.servers[primaries:], self.servers):
            until(lambda port=port, primary=primary: self._follows(port, primary), TIMEOUT, f"{port} knows {primary}")

    def _follows(self, port, primary):
        try:
            return self.ask(port, "CLUSTER REPLICATE", self.ids[primary])
        except redis.exceptions.ResponseError:
            return False

    def _info(self, port):
        return self.clients[port].info("replication")

    def _is_whole(self, port):
        info, replication = self.ask(port, "CLUSTER INFO"), self._info(port)
        if info["cluster_slots_assigned"] != str(SLOTS):
            return False
        return info["cluster_state"] == "ok" and info["cluster_known_nodes"] == str(len(self.servers)) and (
            replication.get("master_link_status") == "up" or replication["connected_slaves"] == 1)

    def _owner_by(self, port, slot):
        return next((owner for first, last, owner in self._map_by(port) if first <= slot <= last), None)

    def _map_by(self, port):
        return tuple((first, last, primary[1]) for first, last, primary, *_ in self.ask(port, "CLUSTER SLOTS"))
