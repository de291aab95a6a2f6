# SPDX-License-Identifier: Apache-2.0
"""Requests that wait for one part of a Redis Cluster do not hold up the keys of the rest."""

import time

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.requests import outcome

STALLED, HEALTHY = "{b}", "{a}"  # hash tags of two shards
LEASE = 6


@pytest.fixture
def cluster(folder):
    # Neither a failover nor the daemon's response timeout of a minute ends a stall.
    servers = RedisCluster(folder, "--cluster-node-timeout", 120_000)
    yield servers
    servers.close()


@pytest.fixture
def session(cluster):
    with Daemon(cluster.url, "--no-grace", "--max-lease=5m") as daemon, RawSession(daemon.address) as opened:
        for tag in (STALLED, HEALTHY):
            opened.release(opened.acquire(tag, wait=30))
        yield opened


def freeze_the_primary(cluster):
    node = cluster.nodes[cluster.owner_of(cluster.slot_of(STALLED))]
    node.stop()
    return node.go_on


def begin_a_migration(cluster):
    slot, target = cluster.slot_of(STALLED), cluster.owner_of(cluster.slot_of(HEALTHY))
    cluster.begin_move(slot, target)

    def finish():
        cluster.move_keys(slot, target)
        cluster.end_move(slot, target)

    return finish


@pytest.mark.parametrize("stall", [freeze_the_primary, begin_a_migration])
def test_other_shards_grant_behind_many_stalled_acquires(cluster, session, stall):
    end_stall = stall(cluster)
    # With 256 in flight and 2 s for each to fail at a migrating slot, these take 30 s.
    stalled = [session.begin_acquire(f"{STALLED}{number}", wait=120) for number in range(4000)]
    session.acquire(HEALTHY, within=20, wait=20)
    assert not any(future.done() for future in stalled)
    end_stall()
    assert {outcome(future.result(60)) for future in stalled} == {"ACQUIRED"}


def test_locks_of_other_shards_are_renewed_behind_many_stalled_renewals(cluster, session):
    for future in [session.begin_acquire(f"{STALLED}{number}", lease=LEASE) for number in range(1000)]:
        assert outcome(future.result(30)) == "ACQUIRED"
    hold = session.acquire(HEALTHY, lease=LEASE)
    end_stall = freeze_the_primary(cluster)
    time.sleep(2 * LEASE)
    assert not hold.lost
    end_stall()
