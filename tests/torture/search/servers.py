# SPDX-License-Identifier: Apache-2.0
"""One Redis server as the operations need it, and the operations that every Redis topology has."""
import os
import shutil
from contextlib import suppress
from typing import ClassVar

import redis
from hosts import Hosts

from framework.redis_client import PLAIN, redis_client
from framework.redis_server import RedisNode
from schedule import pick

_STALLS = (1.0, 2.5, 4.0)
_RESTARTS = ("empty", "from a stale RDB", "from its AOF")


class Server(RedisNode):
    stalled = lagging = False

    def __str__(self):
        return f"server {self.port}"

    @property
    def responds(self):
        return self.program is not None and not self.stalled

    def kill(self):
        super().kill()
        self.stalled = self.lagging = False

    def call(self, *command, timeout=3):
        """On a connection of its own, because failovers close connections. The response is not interpreted."""
        connection = redis.Connection(host="127.0.0.1", port=self.port, socket_timeout=timeout, socket_connect_timeout=timeout,
                                      decode_responses=True, **PLAIN)
        try:
            connection.send_command(*command)
            return connection.read_response()
        finally:
            connection.disconnect()

    def call_each(self, commands: list[tuple]) -> list:
        """In one round trip. A command that fails, as for a key in a slot that has moved, returns None."""
        with redis_client(self.port, socket_timeout=3) as client, client.pipeline(transaction=False) as pipeline:
            for command in commands:
                pipeline.execute_command(*command)
            return [None if isinstance(response, Exception) else response for response in pipeline.execute(raise_on_error=False)]

    def try_call(self, *command, timeout=1):
        """None if it fails."""
        with suppress(redis.RedisError, OSError):
            return self.call(*command, timeout=timeout) if self.responds else None
        return None

    def info(self, section="replication"):
        return dict(line.split(":", 1) for line in (self.try_call("INFO", section) or "").splitlines() if ":" in line)

    def is_primary(self):
        return self.info().get("role") == "master"

    def uptime(self):
        return int(self.info("server").get("uptime_in_seconds", 0))

    def set_lagging(self, lagging):
        self.lagging = lagging
        self.try_call("CONFIG", "SET", "masterauth", "wrong" if lagging else "")
        if lagging:
            self.try_call("CLIENT", "KILL", "TYPE", "master")


class RedisTopology:
    """Subclasses provide primaries(), replicas_of(), rejoin() and is_available()."""
    SERVER_OPTIONS = ("--appendonly", "yes", "--appendfsync", "no")
    HAZARDS: ClassVar = {"evict": 4, "clock-step": 3}  # the weights of the operations of hazards.py
    COMMANDS = ()  # the operations that an operator does not force during a cut
    wiped_at = ()
    hosts: Hosts

    def __init__(self, folder, timeline):
        self.folder, self.timeline = folder, timeline
        self.servers = []

    def add_server(self, *options: object) -> Server:
        server = Server(self.folder, *self.SERVER_OPTIONS)
        server.env = self.hosts.place(len(self.servers), server.port)
        self.servers.append(server)
        return server.start(*options)

    def on_load(self):
        """Leaves each server a snapshot that has Holdfast's state and some locks."""
        for server in self.servers:
            server.save()
            shutil.copy(server.folder / "dump.rdb", server.folder / "stale.rdb")

    def heal(self):
        for server in self.servers:
            self._resume(server)
            if server.lagging:
                server.set_lagging(False)
        for server in self.servers:
            self._revive(server)

    def close(self):
        for server in self.servers:
            server.kill()

    def splits_of(self, _tag: str, _steps: list[tuple[float, float]]) -> list[tuple[float, float]]:
        """The steps that may have removed the tag's records but not its ledger: those that met a half-migrated slot."""
        return []

    def logs(self):
        return {str(server): server.program.out.text() for server in self.servers if server.program}

    def stall(self, choice):
        return self._stall(pick(self.primaries(), choice), _STALLS[choice // 4])

    def stall_replica(self, choice):
        return self._stall(pick(self._replicas(), choice), _STALLS[choice // 4])

    def lag(self, choice):
        """One replica, or all of a primary's, receive nothing more until the sequence ends."""
        primary = pick(self.primaries(), choice)
        replicas = self.replicas_of(primary)
        replicas = replicas if choice % 4 else [pick(replicas, choice // 4)]
        for replica in replicas:
            replica.set_lagging(True)
        return ", ".join(map(str, replicas))

    def crash(self, choice):
        """A primary dies with writes that its replicas lack, and may return as soon as it has a successor."""
        primary = pick(self.timeline.run(4, until=self.primaries), choice)
        replicas = self.replicas_of(primary)
        self.lose_writes(replicas, primary.kill)
        if choice >= 4:
            self.timeline.when(lambda: any(replica.is_primary() for replica in replicas), lambda: self._revive(primary))
        return str(primary)

    def kill_replica(self, choice):
        replica = pick(self._replicas(), choice)
        replica.kill()
        return str(replica)

    def restart(self, choice):
        """Too quickly for a failover."""
        return self._restart(pick(self.primaries(), choice), _RESTARTS[choice // 4])

    def restart_replica(self, choice):
        return self._restart(pick(self._replicas(), choice), _RESTARTS[choice // 4])

    def lose_writes(self, replicas, fault):
        healthy = [replica for replica in replicas if not replica.lagging]
        for replica in healthy:
            replica.set_lagging(True)
        self.timeline.run(0.7)
        fault()
        for replica in healthy:
            replica.set_lagging(False)

    def _replicas(self):
        return [replica for primary in self.primaries() for replica in self.replicas_of(primary)]

    def _stall(self, server, seconds):
        server.stalled = True
        server.stop()
        self.timeline.after(seconds, lambda: self._resume(server))
        return f"{server} for {seconds} s"

    def _resume(self, server):
        if server.stalled:
            server.go_on()
            server.stalled = False
            self.timeline.note(f"{server} continues")

    def _revive(self, server):
        if not server.program:
            server.start(*self.rejoin(server))
            self.timeline.note(f"{server} is back")

    def _restart(self, server, how):
        follows = self.rejoin(server) if not server.is_primary() else ()
        server.kill()
        options = []
        if "AOF" not in how:
            shutil.rmtree(server.folder / "appendonlydir", ignore_errors=True)
            (server.folder / "dump.rdb").unlink(missing_ok=True)
            options = ["--appendonly", "no"]
        if "RDB" in how and (server.folder / "stale.rdb").exists():
            os.link(server.folder / "stale.rdb", server.folder / "dump.rdb")
        server.start(*options, *follows)
        return f"{server}, {how}"
