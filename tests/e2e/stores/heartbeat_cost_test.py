# SPDX-License-Identifier: Apache-2.0
"""What a daemon's heartbeats ask of Redis. The bounds are counts that a slow machine can only lower."""

import re
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass, field

import pytest
import redis

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer, redis_servers, store_url
from framework.store_calls import next_command
from framework.waiting import boot_now, until

DIRECTORY = "holdfast:#fleet:daemons"
INDEX = f"{DIRECTORY}:expiries"
PATIENCE = 120


@dataclass
class Call:
    """A client's command, and those that its script ran."""

    time: float
    text: str
    inner: list[str] = field(default_factory=list)


def record(server: redis.Redis, enough: Callable[[list[Call]], bool]) -> list[Call]:
    """The calls from now on, until there are enough."""
    calls: list[Call] = []
    deadline = boot_now() + PATIENCE
    with server.monitor() as monitor:
        while boot_now() < deadline:
            if not monitor.connection.can_read(timeout=1):
                continue
            time, in_script, text = next_command(monitor)
            if in_script:
                calls[-1].inner.append(text)
            elif enough(calls):
                return calls
            else:
                calls.append(Call(time, text))
    raise AssertionError(f"too few calls; the last ones: {[call.text[:100] for call in calls[-20:]]}")


def matching(calls: list[Call], pattern: str) -> list[Call]:
    return [call for call in calls if re.match(pattern, call.text)]


def test_each_heartbeat_keeps_to_its_rate_and_its_commands(redis_server: RedisServer, stack: ExitStack) -> None:
    # The call, its interval in seconds, and how many commands it runs when nothing has changed.
    heartbeats = [(rf"EVALSHA \w+ 2 {DIRECTORY} \S+ put", 2, 3),
                  (r"EVALSHA \w+ 2 holdfast:#fleet:waiters \S+ put", 4, 3),
                  (r"EVALSHA \w+ 3 holdfast:#state holdfast:#daemons", 5, 13),  # a keeper's; the others run 9
                  (r"EVALSHA \w+ 1 holdfast:#state ", 1, 5)]
    with Daemon(redis_server.url, "--no-grace", "--max-lease=10m") as other, RawSession(other.address, ttl=60) as leader:
        leader.acquire("election", lease=600)
        other.kill()
    daemon = stack.enter_context(Daemon(redis_server.url, "--no-grace", "--max-lease=10m"))
    session = stack.enter_context(RawSession(daemon.address, ttl=60))
    for number in range(50):
        session.acquire(f"key-{number}")
    session.begin_acquire("election", wait=600)
    record(redis_server.client, lambda calls: bool(matching(calls, heartbeats[1][0])))

    calls = record(redis_server.client, lambda calls: all(len(matching(calls, pattern)) >= 4 for pattern, _, _ in heartbeats))
    assert not matching(calls, "EVAL |SCRIPT ")
    for pattern, interval, commands in heartbeats:
        beats = matching(calls, pattern)
        assert len(beats) <= (calls[-1].time - calls[0].time) / interval + 5, pattern
        assert min(len(beat.inner) for beat in beats) <= commands, beats


@pytest.mark.parametrize("topology", ["single", "redlock", "cluster"])
def test_scripts_are_called_by_digest_again_after_a_flush(topology: str, folder: str, stack: ExitStack) -> None:
    keys = [":daemons:expiries", "#daemons"]
    if topology == "cluster":
        cluster = stack.enter_context(closing(RedisCluster(folder, "--cluster-node-timeout", "60000", primaries=1)))
        url, server = cluster.url, cluster.clients[cluster.primaries()[0]]
        keys += ["#shard", "#node"]
    else:
        servers = redis_servers(stack, folder, 3 if topology == "redlock" else 1)
        url, server = store_url(servers), servers[0].client
    stack.enter_context(Daemon(url, "--no-grace"))

    def all_ran_by_digest(calls: list[Call]) -> bool:
        """With no script text in between."""
        last_text = max((call.time for call in matching(calls, "EVAL |SCRIPT ")), default=0)
        ran = [call.text for call in calls if call.inner and call.time > last_text]
        return all(any(key in text for text in ran) for key in keys)

    record(server, all_ran_by_digest)
    server.script_flush()
    record(server, all_ran_by_digest)


@pytest.mark.parametrize("lost", [DIRECTORY, INDEX])
def test_a_directory_entry_is_kept_while_it_is_valid_and_not_for_ever(redis_server: RedisServer, stack: ExitStack, lost: str) -> None:
    server = redis_server.client
    stack.enter_context(Daemon(redis_server.url, "--no-grace"))
    (name,) = until(lambda: server.hkeys(DIRECTORY), PATIENCE, "the first heartbeat")

    def check_next_heartbeat() -> None:
        before = server.hget(DIRECTORY, name)
        until(lambda: server.hget(DIRECTORY, name) != before, PATIENCE, "another heartbeat")
        entry, *removals = server.pipeline().hget(DIRECTORY, name).zscore(INDEX, name).pexpiretime(DIRECTORY).pexpiretime(INDEX).execute()
        written, expires = map(int, entry.split()[:2])
        assert expires - written == 3_600_000
        assert all(expires <= removal <= expires + 120_000 for removal in removals)

    check_next_heartbeat()
    server.delete(lost)
    check_next_heartbeat()
    server.zadd(INDEX, {name: 1})
    check_next_heartbeat()
