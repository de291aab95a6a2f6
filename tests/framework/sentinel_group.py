# SPDX-License-Identifier: Apache-2.0
"""A primary with its replicas, and the sentinels that watch over them, on free ports of loopback."""

import contextlib

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from framework.redis_server import RedisNode
from framework.waiting import TIMEOUT, boot_now, until
from framework.zones import NO_ZONES

NAME = "orders"


def sentinel_config(primary, quorum, down_after_ms=30_000, failover_timeout_ms=180_000):
    return (f"sentinel monitor {NAME} 127.0.0.1 {primary} {quorum}\n"
            f"sentinel down-after-milliseconds {NAME} {down_after_ms}\nsentinel failover-timeout {NAME} {failover_timeout_ms}\n")


class SentinelGroup:
    def __init__(self, folder, replicas=1, sentinels=3, down_after_ms=500, failover_timeout_ms=3000, options=(), node=RedisNode,
                 zones=NO_ZONES):
        """`options` are for the servers. `node` is the class of the servers and the sentinels. Server and sentinel number N
        are in zone N."""
        self.nodes, self.clients = {}, {}  # by port
        self._stopped = set()
        self._parted = set()

        def add(zone, *arguments, config=""):
            # Sentinel closes connections when it makes a server another's replica.
            one = node(folder, *arguments, config=config, retry=Retry(NoBackoff(), 1), retry_on_error=[redis.exceptions.ConnectionError])
            one.env = zones.place(zone, one.port)
            self.nodes[one.port], self.clients[one.port] = one, one.client
            return one

        self.servers = [add(zone, *options).port for zone in range(1 + replicas)]
        first = self.servers[0]
        for port in self.servers:
            self._start_server(port, None if port == first else first)
        self._wait_in_sync()
        config = sentinel_config(first, sentinels // 2 + 1, down_after_ms, failover_timeout_ms)
        config += "sentinel announce-ip 127.0.0.1\n"  # a link changes its source address
        self.sentinels = [add(zone, "--sentinel", config=config).start().port for zone in range(sentinels)]
        until(lambda: all(self._knows_others(port) for port in self.sentinels), TIMEOUT, "the sentinels know one another")

    @property
    def url(self):
        return self.url_by(self.sentinels)

    def url_by(self, sentinels):
        """As a daemon has it that knows only these."""
        places = ",".join(f"127.0.0.1:{port}" for port in sentinels)
        return f"redis+sentinel://{places}/{NAME}"

    def primary(self):
        """The port of the server that says so of itself; None: there is none at the moment."""
        for port in self.servers:
            if port in self._stopped | self._parted:
                continue
            with contextlib.suppress(redis.exceptions.ConnectionError):
                if self._info(port)["role"] == "master":
                    return port
        return None

    def kill(self, port):
        self.nodes[port].kill()

    def stop(self, port):
        """It stands still, and keeps its connections."""
        self._stopped.add(port)
        self.nodes[port].stop()

    def go_on(self, port):
        """It takes itself for the primary until the sentinels tell it otherwise."""
        self.nodes[port].go_on()
        self._stopped.remove(port)

    def cut_replication(self, primary):
        """What is written from now on reaches no replica, until mend_replication."""
        self._let_replicas_log_in_with("no such password", primary)
        self.clients[primary].execute_command("CLIENT", "KILL", "TYPE", "replica")

    def mend_replication(self, primary):
        self._let_replicas_log_in_with("", primary)

    def promote(self, port):
        """By hand: the old primary dies, and the sentinels are told. Returns when that was."""
        self.kill(self.primary())
        self.clients[port].execute_command("REPLICAOF", "NO", "ONE")
        for sentinel in self.sentinels:
            self.clients[sentinel].execute_command("SENTINEL", "REMOVE", NAME)
            self.clients[sentinel].execute_command("SENTINEL", "MONITOR", NAME, "127.0.0.1", port, 1)
        return boot_now()

    def wait_synced(self):
        """Until the replicas have all that was written so far."""
        primary = self.clients[self.primary()]
        primary.set("in sync", 1, px=1)
        assert primary.wait(len(self.servers) - 1, 9000) == len(self.servers) - 1

    def restart_with_its_disk(self, port):
        """A replica comes back with what it has saved, and follows nobody."""
        self.kill(port)
        self._start_server(port, None)

    def part(self, servers, sentinels):
        """Who is not among these can reach none of `servers` any more; daemons' connections of before live on. `sentinels` stand
        still, so that nobody learns from them what the others decide."""
        for port in sentinels:
            self.stop(port)
        for port in servers:
            self.clients[port].config_set("masterauth", "cut off")
            self.clients[port].config_set("requirepass", "cut off")
        self._parted |= set(servers)
        for port in servers:
            for client in self.clients[port].client_list():
                if client["name"].startswith("sentinel-") or "S" in client["flags"]:
                    self.clients[port].client_kill_filter(_id=client["id"])

    def join(self, servers, sentinels=()):
        """The end of that."""
        for port in servers:
            self.clients[port].config_set("requirepass", "")
            self.clients[port].config_set("masterauth", "")
        self._parted -= set(servers)
        for port in sentinels:
            self.go_on(port)

    def start_again(self, port, primary):
        """One that was killed comes back, empty, as a replica."""
        self._start_server(port, primary)
        self.wait_whole()

    def wait_whole(self):
        self._wait_in_sync()
        until(lambda: all(self._knows_others(sentinel) for sentinel in self.sentinels), TIMEOUT, "the sentinels know it again")

    def close(self):
        for node in self.nodes.values():
            node.close()

    def _let_replicas_log_in_with(self, password, primary):
        for port in self.servers:
            if port != primary and self.nodes[port].program:
                self.clients[port].config_set("masterauth", password)

    def _start_server(self, port, primary):
        self.nodes[port].start(*(["--replicaof", "127.0.0.1", primary] if primary else []))

    def _wait_in_sync(self):
        """The sentinels may make yet another server the primary meanwhile."""
        until(self._in_sync, TIMEOUT, "the replicas are there, and in sync")
        self.wait_synced()  # a new one may say what it has only after a second

    def _in_sync(self):
        primary = self.primary()
        return primary and self._info(primary)["connected_slaves"] == len(self.servers) - 1 and all(
            self._info(port).get("master_link_status") == "up" for port in self.servers if port != primary)

    def _info(self, port):
        return self.clients[port].info("replication")

    def _knows_others(self, port):
        state = self.clients[port].sentinel_master(NAME)
        return state["num-other-sentinels"] == len(self.sentinels) - 1 and state["num-slaves"] == len(self.servers) - 1
