# SPDX-License-Identifier: Apache-2.0
"""Many keys that are all wanted twice: everybody's turn comes, and nothing is left behind afterwards."""

import itertools
import statistics

import pytest

from framework.measured_daemon import MeasuredDaemon
from framework.raw_session import RawSession
from framework.redis_server import BESIDE_LOCKS
from framework.waiting import until

KEYS = 400
ROUNDS = 31
# Tables and buffers grow to what the busiest moment needs: it comes first, and is busier than any later one.
BUSIEST = 5 * KEYS
# A leak of 100 bytes a command is 90 KB in each daemon with each round, however long it goes on. What comes and goes, some
# hundred KB of buffers, is not counted: it is the slope of the later half of the rounds, by its median.
SLOPE_KB = 20

@pytest.fixture
def daemons(redis_server, folder):
    running = [MeasuredDaemon(redis_server.url, folder, name) for name in ("a", "b")]
    yield running
    for daemon in running:
        daemon.close()


def slope(sizes):
    """How much is added with each step: the median over all pairs, which one leap does not move (Theil-Sen)."""
    pairs = itertools.combinations(enumerate(sizes), 2)
    return statistics.median((b - a) / (n - m) for (m, a), (n, b) in pairs)


def release_all(session, grants):
    with session.batched():
        given = [session.begin_release(session.holds[grant.hold_id]) for grant in grants]
    for future in given:
        future.result(60)


def ask_for_all(session, keys, **fields):
    with session.batched():
        return [session.begin_acquire(f"k{n}", **fields) for n in range(keys)]


def contend(redis_server, sessions, keys):
    """The first has all keys, and the second waits for all of them until it gives them back."""
    first, second = sessions
    held = [future.result(60).grant for future in ask_for_all(first, keys)]
    waiting = ask_for_all(second, keys, wait=120)
    # Each key has a release channel and the waiting daemon's handoff channel.
    until(lambda: len(redis_server.client.pubsub_channels("holdfast:#free:*")) == 2 * keys, 60, "it waits for all")
    release_all(first, held)
    grants = [future.result(60).grant for future in waiting]
    assert len({grant.key for grant in grants}) == keys
    release_all(second, grants)


def test_contended_keys_leave_nothing_behind(redis_server, daemons):
    sizes = []  # KB in use by each daemon, after each round
    with RawSession(daemons[0].address, pings=False, ttl=170) as first, RawSession(daemons[1].address, pings=False, ttl=170) as second:
        for n in range(ROUNDS):
            contend(redis_server, (first, second), KEYS if n else BUSIEST)
            until(lambda: not redis_server.client.pubsub_channels("holdfast:#free:*"), 10, "nobody listens any more")
            left = {name.decode() for name in redis_server.client.keys("*")}
            assert left <= BESIDE_LOCKS
            sizes.append([daemon.in_use_kb() for daemon in daemons])
    for of_daemon in zip(*sizes):
        assert slope(of_daemon[ROUNDS // 2:]) < SLOPE_KB, f"KB in use after each round: {sizes}"
