# SPDX-License-Identifier: Apache-2.0
"""With an empty prefix, Holdfast and other Redis lock clients exclude and wake each other."""

import pytest
from holdfast.v1 import types_pb2

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.requests import outcome
from framework.waiting import until

MODES = [{}, {"mode": types_pb2.MODE_SHARED}, {"mode": types_pb2.MODE_PERMIT, "limit": 2}]


@pytest.fixture
def daemon(redis_server):
    with Daemon(redis_server.url, "--no-grace", "--redis-prefix=") as running:
        yield running


@pytest.mark.parametrize("mode", MODES)
def test_a_redis_py_lock_and_ours_exclude_each_other(redis_server, client, mode):
    theirs = redis_server.client.lock("k", timeout=60)
    assert theirs.acquire(blocking=False)
    assert outcome(client.try_acquire("k", **mode)) == "BUSY"
    assert client.inspect("k").holders[0].foreign
    waiter = client.begin_acquire("k", wait=4, **mode)
    client.wait_queue("k", 1)
    theirs.release()
    grant = waiter.result(10).grant
    assert grant.fencing_token and not theirs.acquire(blocking=False)
    client.release(grant)
    assert theirs.acquire(blocking=False)


@pytest.mark.timed
@pytest.mark.parametrize("fields", [{b"a:1": b"1"}, {b"mode": b"read", b"a:1": b"1", b"b:1": b"2"}])
def test_a_foreign_hash_is_polled_and_not_changed(redis_server, client, fields):
    redis = redis_server.client
    redis.hset("k", mapping=fields)
    redis.pexpire("k", 60_000)
    waiter = client.begin_acquire("k", wait=4)
    until(lambda: redis.pubsub_channels("#free*"), 3, "the waiter has subscribed")
    assert redis.hgetall("k") == fields
    redis.delete("k")
    assert outcome(waiter.result(10)) == "ACQUIRED"


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize(("key", "suffix"), [("k", "{k}"), ("{tag}k", "{tag}k")])
def test_redisson_sees_a_write_lock_and_its_release(redis_server, client, mode, key, suffix):
    channel = redis_server.client.pubsub()
    channel.subscribe(f"redisson_lock__channel:{suffix}")
    assert channel.get_message(timeout=5)["type"] == "subscribe"
    grant = client.acquire(key, **mode)
    client.renew(grant)
    assert redis_server.client.hget(key, "mode") == b"write"
    client.release(grant)
    assert not redis_server.client.exists(key)
    assert channel.get_message(timeout=5)["data"] == b"0"


def test_force_release_leaves_a_string_lock_and_says_that_it_is_not_ours(redis_server, daemon):
    redis_server.client.set("k", "theirs", px=600_000)
    ran = holdfast(daemon.address, "force-release", "k", "--immediate")
    assert ran.returncode == 69 and "not a Holdfast lock" in ran.stderr
    assert redis_server.client.get("k") == b"theirs"


def test_a_foreign_lock_without_an_expiry_is_shown_as_such(redis_server, daemon):
    redis_server.client.hset("k", "a:1", 1)
    assert ", no expiry" in holdfast(daemon.address, "inspect", "k").stdout
