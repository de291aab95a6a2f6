# SPDX-License-Identifier: Apache-2.0
"""A daemon of 0.4.0, which knows no roster, joins two that keep one."""

import os
import signal
from contextlib import ExitStack

import pytest

from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

PREVIOUS = os.environ["HOLDFAST_PREVIOUS_BIN"]
LONG = 600  # no full grace period ends within a test
MAX_LEASE = f"--max-lease={LONG}s"


def roster_words(server: RedisServer) -> list[bytes]:
    """The opening and three numbers, then each seat's end and daemon."""
    return (server.client.hget("holdfast:#state", "roster") or b"").split()


@pytest.fixture
def keepers(stack: ExitStack, redis_server: RedisServer) -> list[Daemon]:
    pair = [stack.enter_context(Daemon(redis_server.url, MAX_LEASE, *flags)) for flags in (["--no-grace"], [])]
    until(lambda: len(roster_words(redis_server)) == 8, TIMEOUT, "two daemons have a seat")
    return pair


@pytest.mark.parametrize("fate", ["runs on", "is killed", "stops"])
def test_the_grace_period_covers_a_lock_of_the_older_daemon(stack: ExitStack, redis_server: RedisServer, keepers: list[Daemon],
                                                            fate: str) -> None:
    older = stack.enter_context(Daemon(redis_server.url, MAX_LEASE, programs=PREVIOUS))
    stack.enter_context(UnaryClient(older.address)).acquire("k", lease=LONG)
    if fate == "is killed":
        older.kill()
    if fate == "stops":
        older.program.signal(signal.SIGTERM)
        assert older.program.wait() == 0

    redis_server.restart()
    keepers[0].log.wait_for("the grace period waits for")
    with UnaryClient(keepers[0].address) as rival, pytest.raises(Refused, match="grace period"):
        rival.try_acquire("k")


def test_the_older_daemon_grants_once_the_seats_of_killed_keepers_have_expired(redis_server: RedisServer, keepers: list[Daemon]) -> None:
    for keeper in keepers:
        keeper.kill()
    vouched_until = int(roster_words(redis_server)[6]) // 1000
    with Daemon(redis_server.url, MAX_LEASE, programs=PREVIOUS) as older, UnaryClient(older.address) as client:
        client.acquire("k")
    assert redis_server.client.time()[0] >= vouched_until
