# SPDX-License-Identifier: Apache-2.0
"""Starts redis-server: on a Unix socket, or on loopback as a node of a topology."""

import pathlib

import redis

from framework.ports import free_ports
from framework.process import Program
from framework.redis_client import redis_client
from framework.waiting import TIMEOUT, until


# What is there as long as there are daemons.
BESIDE_LOCKS = {f"holdfast:#{name}" for name in ("alive", "daemons", "replicas", "state")} | {
    f"holdfast:#fleet:{table}{index}" for table in ("daemons", "clients", "waiters", "history") for index in ("", ":expiries")}


def answers(client):
    try:
        return client.ping()
    except redis.exceptions.ConnectionError:
        return False


class _Redis:
    command = ("redis-server",)
    env = None

    def __init__(self, folder, options, client, config):
        """`options` override the defaults, with which nothing is saved. `config` is the text of a configuration file."""
        self.folder, self.client, self.program = pathlib.Path(folder), client, None
        self.folder.mkdir(exist_ok=True)
        self._arguments = ["--bind", "127.0.0.1", "--dir", folder, "--save", "", "--appendonly", "no",
                           "--repl-diskless-sync-delay", 0, *options]
        if config:
            self._arguments.insert(0, self.folder / "redis.conf")
            self._arguments[0].write_text(config)

    def start(self, *options):
        """`options` apply to this start only."""
        self.program = Program([*self.command, *self._arguments, *options], env=self.env)
        until(lambda: answers(self.client), TIMEOUT, f"the Redis in {self.folder} answers")
        return self

    def kill(self):
        if self.program:
            self.program.kill()
        self.program = None

    def save(self) -> None:
        """Writes a snapshot. Redis refuses that while it makes one for a replica."""
        def saves() -> bool:
            try:
                return self.client.save()
            except redis.ResponseError as error:
                if "already in progress" not in str(error):
                    raise
                return False

        until(saves, TIMEOUT, "the snapshot is written")

    def restart(self):
        self.kill()
        self.start()

    def stop(self):
        self.program.stop()

    def go_on(self):
        if self.program:
            self.program.go_on()

    def close(self):
        self.client.close()
        self.kill()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class RedisServer(_Redis):
    """On a Unix socket in `folder`. It starts at once."""

    def __init__(self, folder, *options, config="", timeout=10):
        self.socket = f"{folder}/redis.sock"
        self.url = f"redis+unix://{self.socket}"
        super().__init__(folder, ("--port", 0, "--unixsocket", self.socket, "--enable-debug-command", "local", *options),
                         redis_client(unix_socket_path=self.socket, socket_timeout=timeout), config)
        self.start()


class RedisNode(_Redis):
    """On a free port, with a folder of its own below `folder`. The caller starts it."""

    def __init__(self, folder, *options, config="", **client_options):
        (self.port,) = free_ports(1)
        self.url = f"redis://127.0.0.1:{self.port}"
        super().__init__(f"{folder}/{self.port}", ("--port", self.port, *options),
                         redis_client(self.port, socket_timeout=10, **client_options), config)


def evict_volatile_keys(client):
    """Memory is full for a moment, under a policy that evicts every key with an expiry."""
    client.config_set("maxmemory-policy", "volatile-lru")
    client.config_set("maxmemory", 1)

    def has_none():
        return not any(database["expires"] for database in client.info("keyspace").values())

    until(has_none, TIMEOUT, "the keys are evicted")
    client.config_set("maxmemory", 0)


def redis_servers(stack, folder, count):
    """Independent servers, which `stack` closes."""
    return [stack.enter_context(RedisServer(f"{folder}/{number}")) for number in range(count)]


def store_url(servers):
    """Of the only server, or of a Redlock on several."""
    return ("redlock:" if len(servers) > 1 else "") + ",".join(server.url for server in servers)
