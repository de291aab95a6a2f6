# SPDX-License-Identifier: Apache-2.0
"""Redis restarts from a snapshot with holds that have been released since, and the roster ends the grace period."""

import signal
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisNode
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

LONG = 600
SHARED = {"mode": "MODE_SHARED"}


@pytest.mark.parametrize("topology", ["standalone", "cluster"])
def test_only_a_reclaimed_record_lends_its_token(stack, folder, topology):
    if topology == "cluster":
        store = stack.enter_context(closing(RedisCluster(folder, "--cluster-node-timeout", 60_000)))
        node = store.nodes[store.owner_of(store.slot_of("{k}"))]
    else:
        store = node = stack.enter_context(RedisNode(folder)).start()

    def roster_words():
        states = [*node.client.keys("holdfast:#shard*"), "holdfast:#state"]
        return (node.client.hget(states[0], "roster") or b"0 0").split()

    def start():
        daemon = stack.enter_context(Daemon(store.url, "--no-grace", f"--max-lease={LONG}s"))
        return daemon, stack.enter_context(UnaryClient(daemon.address))

    (first, _), (_, client) = start(), start()
    until(lambda: len(roster_words()) == 8, TIMEOUT, "two daemons have a seat")
    sidecar, job = start()
    reader = stack.enter_context(RawSession(first.address, ttl=LONG, lease=LONG)).acquire("{k}read", max_hold=0, **SHARED)
    shared, mutex = job.acquire("{k}shared", lease=LONG, **SHARED), job.acquire("{k}mutex", lease=LONG)
    node.client.save()
    for grant in (shared, mutex):
        job.release(grant)
        job.release(last := job.acquire(grant.key))
    sidecar.program.signal(signal.SIGTERM)
    sidecar.program.wait()
    number = int(roster_words()[1])
    until(lambda: int(roster_words()[1]) > number, TIMEOUT, "a keeper reads the registry")

    node.kill()
    node.start()
    until(lambda: client.is_granted("{k}free"), TIMEOUT, "grants resume")
    joined = client.acquire("{k}shared", **SHARED).fencing_token
    assert client.acquire("{k}shared", **SHARED).fencing_token == joined > last.fencing_token
    assert client.acquire("{k}mutex", owner=mutex.owner).fencing_token > last.fencing_token
    assert client.acquire("{k}read", **SHARED).fencing_token == reader.token
