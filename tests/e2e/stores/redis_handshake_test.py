# SPDX-License-Identifier: Apache-2.0
"""An error that passes, such as LOADING or BUSY, leaves no trace in what a daemon knows of a server."""
import re
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.managed_redis import SERVER_OPTIONS, ManagedRedis, command
from framework.ports import free_ports
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

BUSY = command("EVAL", "return redis.error_reply('BUSY Redis is busy running a script')", "0")


class Once:
    """Replaces the first match in a relay's traffic."""

    def __init__(self, pattern, replacement):
        self._pattern, self._replacement, self.done = pattern, replacement, 0

    def __call__(self, data):
        if not self.done:
            data, self.done = re.subn(self._pattern, lambda _: self._replacement, data, count=1)
        return data


def start(stack, folder, target, **rewrites):
    relay = stack.enter_context(closing(Relay(f"{folder}/relay", target, **rewrites)))
    daemon = stack.enter_context(Daemon(f"redis+unix://{relay.path}", "--no-grace"))
    assert all(rewrite.done for rewrite in rewrites.values())
    return stack.enter_context(UnaryClient(daemon.address))


@pytest.mark.parametrize("error", [b"LOADING Redis is loading the dataset in memory", b"ERR try later"])
def test_scripts_are_called_by_their_digests_after_a_failed_load(stack, folder, redis_server, error):
    failures = [Once(rb"\$40\r\n[0-9a-f]{40}\r\n", b"-%s\r\n" % error) for _ in range(13)]

    def answers(data):
        for failure in failures:
            data = failure(data)
        answers.done = failures[-1].done
        return data

    client = start(stack, folder, redis_server.socket, answers=answers)
    client.release(client.acquire("job"))
    assert "errorstat_NOSCRIPT" not in redis_server.client.info("errorstats")


def test_a_busy_server_does_not_count_as_hiding_its_run_id(stack, folder, redis_server):
    start(stack, folder, redis_server.socket, requests=Once(re.escape(command("INFO", "server")), BUSY))
    assert redis_server.client.hget("holdfast:#state", "inc").decode().startswith(str(redis_server.client.info()["run_id"]))


def test_a_busy_server_does_not_count_as_lacking_wait(stack, folder):
    (port,) = free_ports(1)
    primary = stack.enter_context(RedisServer(folder, *SERVER_OPTIONS, "--port", port))
    replica = stack.enter_context(RedisServer(f"{folder}/replica", "--replicaof", "127.0.0.1", port))
    until(lambda: b"state=online" in primary.client.execute_command("OFNI", "replication"), TIMEOUT, "the replica is attached")
    proxy = stack.enter_context(closing(ManagedRedis(f"{folder}/proxy", primary.socket, ("master_replid",))))
    client = start(stack, folder, proxy.path, requests=Once(re.escape(command("WAIT", "0", "1")), BUSY))
    replica.stop()
    with pytest.raises(Refused, match="only 0 of 1 replicas"):
        client.try_acquire("unreplicated")
