# SPDX-License-Identifier: Apache-2.0
"""A session without a reconnect grace leaves a draining daemon with its locks, and is a plain session at all other times."""

import signal
from contextlib import ExitStack

import pytest
from holdfast.v1 import session_pb2

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays

DETACH = {"features": ["detach"]}


def leave(daemon, session):
    daemon.program.signal(signal.SIGTERM)
    session.draining.result(TIMEOUT)
    session.detach()
    session.detached.result(TIMEOUT)
    assert daemon.program.wait(8) == 0


def resume(daemon, session):
    """As the libraries do: the grace is for daemons that do not know the feature."""
    later = RawSession(daemon.address, resumes=session, reconnect_grace=2)
    assert list(later.opened.features) == ["detach"]
    later.ping()
    return later


def test_locks_survive_a_restart_and_then_end_with_their_stream(daemon, open_session):
    session = open_session(ttl=60, **DETACH)
    hold = session.acquire("k")
    leave(daemon, session)
    assert hold.is_valid()
    daemon.start()
    with resume(daemon, session) as later, UnaryClient(daemon.address) as client:
        assert later.holds[hold.hold_id].token == hold.token
        later.acquire("confirmed")
        later.break_off()
        client.wait_free("k", 5)


def test_the_store_keeps_a_detached_lock_for_as_long_as_its_holder_relies_on_it(shared_store):
    with ExitStack() as stack:
        first, second = (stack.enter_context(Daemon(shared_store, "--no-grace")) for _ in range(2))
        session = stack.enter_context(RawSession(first.address, ttl=2, **DETACH))
        hold = session.acquire("k", lease=5)
        leave(first, session)
        stack.enter_context(UnaryClient(second.address)).acquire("k", wait=25)
        assert not hold.is_valid()


def test_a_moved_lock_is_renewed_by_its_new_daemon(shared_store):
    with ExitStack() as stack:
        first, second = (stack.enter_context(Daemon(shared_store, "--no-grace")) for _ in range(2))
        session = stack.enter_context(RawSession(first.address, lease=3, **DETACH))
        hold = session.acquire("k")
        leave(first, session)
        later = stack.enter_context(resume(second, session))
        stays(later.holds[hold.hold_id].is_valid, 3.5, "the lock is renewed")
        assert later.release(hold) == 0


def test_the_feature_changes_nothing_before_a_drain(client, open_session):
    session = open_session(ttl=60, **DETACH)
    session.acquire("k")
    with pytest.raises(Refused, match="INVALID_FIELD detach"):
        session.begin(detach=session_pb2.Detach()).result(TIMEOUT)
    session.break_off()
    client.wait_free("k", 5)


def test_a_session_without_the_feature_cannot_detach(daemon, open_session):
    session = open_session()
    assert not session.opened.features and not session.opened.resume_secret
    session.acquire("k")
    daemon.program.signal(signal.SIGTERM)
    session.draining.result(TIMEOUT)
    with pytest.raises(Refused, match="INVALID_FIELD detach"):
        session.begin(detach=session_pb2.Detach()).result(TIMEOUT)


def test_a_new_session_cannot_have_both_the_feature_and_a_grace(open_session):
    with pytest.raises(Refused, match="INVALID_FIELD features"):
        open_session(reconnect_grace=20, **DETACH)
