# SPDX-License-Identifier: Apache-2.0
"""A Redis that answers and refuses to write: nothing stays locked by it, and who waits goes on waiting."""

import contextlib

import pytest
from holdfast.v1 import types_pb2

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.requests import Refused, outcome, seconds
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, boot_to, until


def refusal(client, key):
    try:
        client.try_acquire(key)
    except Refused as refused:
        return refused
    return None


@pytest.fixture
def daemon(redis_server):
    with Daemon(redis_server.url, "--no-grace") as running:
        yield running


@pytest.fixture
def refusing(redis_server):
    @contextlib.contextmanager
    def refuse():
        redis_server.client.config_set("min-replicas-to-write", 1)
        try:
            yield
        finally:
            redis_server.client.config_set("min-replicas-to-write", 0)
    return refuse


def test_what_a_session_held_is_given_back_after_a_short_refusal(daemon, client, refusing):
    with RawSession(daemon.address) as session:
        session.acquire("k", lease=60)
        with refusing():
            session.half_close()
            boot_to(boot_now() + 0.5)
    client.wait_free("k", 5)


def test_a_waiter_outlasts_a_refusal_and_others_are_told_its_reason(daemon, client, refusing):
    with RawSession(daemon.address) as session:
        with refusing():
            waiting = session.begin_acquire("k", wait=20)
            # Until the store has answered the waiter, the key is just busy.
            refused = until(lambda: refusal(client, "k"), 5, "the refusal is told")
            assert refused == ("UNAVAILABLE", "STORE_REFUSED")
            assert not waiting.done()
        assert outcome(waiting.result(10)) == "ACQUIRED"


def test_a_set_that_failed_keeps_nothing_while_its_session_lives(daemon, client, refusing):
    with RawSession(daemon.address) as other, RawSession(daemon.address) as session:
        other.acquire("b", lease=30)
        waiting = session.begin_acquire_all(["a", "b"], wait=1.2, lease=2)
        boot_to(boot_now() + 0.6)
        with refusing():
            until(waiting.done, 10, "the set is answered")
            boot_to(boot_now() + 0.3)
        client.wait_free("a", 5)


def test_a_renewal_that_crosses_a_missed_feed_is_refused_and_won_no_time(redis_server, daemon, client):
    with RawSession(daemon.address, acks=False) as session:
        hold = session.acquire("k", lease=3, feed=0.6)
        redis_server.client.execute_command("CLIENT", "PAUSE", 1200, "WRITE")
        with pytest.raises(Refused) as refused:
            client.renew(hold, lease=30)
        assert refused.value == ("FAILED_PRECONDITION", "LEASE_EXPIRED")
        assert "FEED_MISSED" in refused.value.message
        left = client.inspect("k").holders
        assert not left or seconds(left[0].expires_in) < 3


def test_a_wait_queue_of_the_wrong_type_leaves_one_holder_or_none(redis_server):
    """The script fails after it has stored the grant. The daemon undoes that, or retries while the client waits."""
    redis, key = redis_server.client, "holdfast:default:k"
    redis.set("holdfast:#line:default:k", "no queue")
    with Daemon(redis_server.url, "--no-grace") as one, Daemon(redis_server.url, "--no-grace") as two, \
            UnaryClient(one.address) as first, UnaryClient(two.address) as second:
        with pytest.raises(Refused, match="WRONGTYPE"):
            first.try_acquire("k", mode=types_pb2.MODE_SHARED, lease=60)
        until(lambda: not redis.exists(key), 20, "the refused grant is undone")
        grant = first.acquire("k", mode=types_pb2.MODE_SHARED, lease=60, wait=20)
        assert outcome(second.try_acquire("k")) == "BUSY"
        assert [(holder.hold_id, holder.hold_count) for holder in second.inspect("k").holders] == [(grant.hold_id, 1)]
        assert redis.pttl(key) > 0 and int(redis.hget("holdfast:#state", "token")) == grant.fencing_token
