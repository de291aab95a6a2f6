# SPDX-License-Identifier: Apache-2.0
"""Redis restarts from a snapshot with holds that have been released since, and the roster ends the grace period."""

import signal
import uuid
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.http_api import Api
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisNode
from framework.relay import Relay
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

LONG = 600
SHARED = {"mode": "MODE_SHARED"}
PERMIT = {"mode": "MODE_PERMIT", "limit": 3}
ONLY_PERMIT = {"mode": "MODE_PERMIT", "limit": 1}


@pytest.mark.parametrize("topology", ["standalone", "cluster"])
def test_nobody_joins_a_hold_that_may_have_been_released(stack, folder, topology):
    if topology == "cluster":
        store = stack.enter_context(closing(RedisCluster(folder, "--cluster-node-timeout", 60_000)))
        node = store.nodes[store.owner_of(store.slot_of("{k}"))]
    else:
        store = node = stack.enter_context(RedisNode(folder)).start()

    def roster_words():
        states = [*node.client.keys("holdfast:#shard*"), "holdfast:#state"]
        return (node.client.hget(states[0], "roster") or b"0 0").split()

    def start():
        daemon = stack.enter_context(Daemon(store.url, "--no-grace", "--http=127.0.0.1:0", f"--max-lease={2 * LONG}s"))
        return daemon, stack.enter_context(UnaryClient(daemon.address))

    (first, at_first), (second, client) = start(), start()
    until(lambda: len(roster_words()) == 8, TIMEOUT, "two daemons have a seat")
    sidecar, job = start()
    session = stack.enter_context(RawSession(first.address, ttl=LONG, lease=LONG))
    live = [(session.acquire(key, max_hold=0, **mode), mode) for key, mode in (("{k}read", SHARED), ("{k}permit", PERMIT))]
    modes = {"shared": SHARED, "mutex": {}, "permit": PERMIT}
    stale = [(job.acquire("{k}" + name, lease=LONG, **mode), mode) for name, mode in modes.items()]
    crowd = [job.acquire("{k}crowd", lease=LONG, **SHARED) for _ in range(20)]
    node.save()
    for grant in crowd:
        job.release(grant)
    # Their daemon misses the release, so it restores them.
    stale += [(client.acquire("{k}restored-" + name, lease=LONG, **mode), mode) for name, mode in modes.items()]
    for grant, mode in stale:
        job.release(grant)
        job.release(last := job.acquire(grant.key, **mode))
    # The first daemon sees no stream break. It restores both permits, although each has a new holder.
    link = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", int(first.address.split(":")[1])))))
    left = stack.enter_context(RawSession(f"127.0.0.1:{link.port}", ttl=LONG, lease=LONG, reconnect_grace=LONG // 2))
    moved = left.acquire("{k}moved", max_hold=0, **ONLY_PERMIT)
    link.drop()
    left.break_off()
    with RawSession(sidecar.address, resumes=left, ttl=LONG, lease=LONG) as resumed:
        resumed.release(moved)
    retry = {"command_id": str(uuid.uuid4()), "lease": LONG, **ONLY_PERMIT}
    job.release(at_first.acquire("{k}retried", **retry))
    retries = {"{k}retried-" + name: {"command_id": str(uuid.uuid4()), "lease": LONG, **mode} for name, mode in modes.items()}
    for key, terms in retries.items():
        job.release(at_first.acquire(key, **terms))
    rival = stack.enter_context(RawSession(second.address, ttl=LONG, lease=LONG))
    rivals = [rival.acquire(key, max_hold=0, **ONLY_PERMIT) for key in ("{k}moved", "{k}retried")]
    # Its response stays open.
    hold = {"headers": {"Idempotency-Key": str(uuid.uuid4())}, "key": "{k}http", "lease": f"{LONG}s"}
    assert Api(stack, sidecar).release(left_open := Api(stack, first).post("hold", **hold))[0] == 200
    sidecar.program.signal(signal.SIGTERM)
    sidecar.program.wait()
    number = int(roster_words()[1])
    until(lambda: int(roster_words()[1]) > number, TIMEOUT, "a keeper reads the registry")

    node.kill()
    node.start()
    until(lambda: client.is_granted("{k}free"), TIMEOUT, "grants resume")
    until(lambda: at_first.is_granted("{k}also-free"), TIMEOUT, "at both daemons")
    for each in (client, at_first):
        assert not each.is_granted("{k}crowd", **SHARED)
        assert not each.is_granted("{k}moved", owner=moved.owner, **ONLY_PERMIT)
        assert not each.is_granted("{k}retried", **retry)
        for key, terms in retries.items():
            with pytest.raises(Refused, match="cannot confirm yet"):
                each.try_acquire(key, **terms)
    again = Api(stack, first).post("hold", **hold)  # it is a new grant if the daemon has noticed the release
    assert again.outcome == (503, "GRACE_PERIOD") or again.body["fencing_token"] > left_open.body["fencing_token"]
    # A ping may have been delayed, so it does not vouch for a permit beyond the limit.
    rival.ping()
    for held in rivals:
        assert rival.acquire(held.key, owner=held.owner, max_hold=0, **ONLY_PERMIT).token == held.token
        assert not client.is_granted(held.key, owner=held.owner, **ONLY_PERMIT)
    for grant, mode in stale:
        assert not client.is_granted(grant.key, owner=grant.owner, **mode), grant.key
        assert client.is_granted(grant.key, **mode) == (mode is PERMIT), grant.key
        client.release(grant)
        assert client.acquire(grant.key, owner=grant.owner, **mode).fencing_token > last.fencing_token
    for held, mode in live:
        assert at_first.acquire(held.key, owner=held.owner, **mode).fencing_token == held.token


def test_a_slot_that_moves_after_a_full_grace_period_keeps_its_doubt(stack, folder):
    cluster = stack.enter_context(closing(RedisCluster(folder, "--cluster-node-timeout", 60_000)))
    slot = cluster.slot_of("{k}")
    node = cluster.nodes[cluster.owner_of(slot)]
    daemon = stack.enter_context(Daemon(cluster.url, "--no-grace", f"--max-lease={2 * LONG}s"))
    client = stack.enter_context(UnaryClient(daemon.address))
    old = client.acquire("{k}read", lease=LONG, wait=TIMEOUT, **SHARED)
    [state] = [key for key in node.client.keys("holdfast:#state*") if cluster.slot_of(key, prefix="") == slot]
    node.client.delete(state)
    assert not client.is_granted("{k}free")
    node.client.hset(state, "grace", node.client.time()[0] * 1000 - 1000)  # as if it had just run out

    cluster.move(slot, next(port for port in cluster.primaries() if port != node.port))
    until(lambda: client.is_granted("{k}free"), TIMEOUT, "grants resume")
    assert not client.is_granted(old.key, **SHARED)
    client.release(old)
    assert client.acquire(old.key, **SHARED).fencing_token > old.fencing_token
