# SPDX-License-Identifier: Apache-2.0
"""Sessions that outlive their stream: the client comes back, to the same daemon or to another one, and still holds."""

import math
import signal
from types import SimpleNamespace

import pytest
from holdfast.v1 import types_pb2
from holdfast.v1.admin_pb2 import ForceReleaseRequest
from holdfast.v1.admin_pb2_grpc import AdminServiceStub

from framework.crowd import MAX_LEASE, Crowd
from framework.daemon import Daemon
from framework.holders_clock import Hold
from framework.raw_session import RawSession
from framework.requests import Refused, loss_name, outcome
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, stays
from framework.witness import Witness

GRACE = 20.0
MODES = {
    "exclusive": {},
    "shared": {"mode": types_pb2.MODE_SHARED},
    "permit": {"mode": types_pb2.MODE_PERMIT, "limit": 2},
}


@pytest.fixture
def two_daemons(shared_store):
    with Daemon(shared_store, "--no-grace") as first, Daemon(shared_store, "--no-grace") as second:
        yield first, second


@pytest.fixture
def sessions():
    """Opens sessions anywhere; all end with the test."""
    opened = []

    def open_at(daemon, **fields):
        opened.append(RawSession(daemon.address, **{"reconnect_grace": GRACE, **fields}))
        return opened[-1]

    yield open_at
    for session in opened:
        session.close()


@pytest.mark.timed
def test_a_broken_stream_costs_nothing(daemon, client, sessions):
    session = sessions(daemon)
    holds = [session.acquire(name, **fields) for name, fields in MODES.items()]
    session.acquire("exclusive", owner=holds[0].owner)
    session.break_off()
    session.ended.result(5)
    stays(lambda: not client.inspect("exclusive").free, 0.5, "the session outlives its stream")
    later = sessions(daemon, resumes=session)
    assert later.session_id == session.session_id and not later.opened.lost
    for hold in holds:
        kept = later.holds[hold.hold_id]
        assert kept.token == hold.token and kept.is_valid()
    assert later.holds[holds[0].hold_id].count == 2
    assert later.release(later.holds[holds[0].hold_id]) == 1
    later.half_close()
    client.wait_free("exclusive", 2)


@pytest.mark.timed
def test_who_does_not_come_back_loses_all_after_the_grace(daemon, client, sessions):
    session = sessions(daemon, ttl=2, reconnect_grace=3)
    hold = session.acquire("k")
    session.break_off()
    stays(lambda: not client.inspect("k").free, 2, "the grace runs")
    client.wait_free("k", 3)
    assert not hold.is_valid()
    later = sessions(daemon, resumes=session)
    assert not later.opened.kept and [loss.hold_id for loss in later.opened.lost] == [hold.hold_id]


def test_a_session_goes_on_at_another_daemon(two_daemons, sessions):
    first, second = two_daemons
    session = sessions(first)
    holds = [session.acquire(name, **fields) for name, fields in MODES.items()]
    session.break_off()
    later = sessions(second, resumes=session)
    assert not later.opened.lost and len(later.opened.kept) == len(holds)
    for hold in holds:
        assert later.holds[hold.hold_id].token == hold.token
    with UnaryClient(second.address) as client:
        first.close()  # nothing that it does at its end may free them
        stays(lambda: not client.inspect("exclusive").free, 1, "the second daemon looks after them")
        for hold in holds:
            later.release(later.holds[hold.hold_id])
            assert client.inspect(hold.key).free


def test_the_earlier_daemon_says_that_the_session_was_taken_over(two_daemons, sessions):
    """The stream to the first one still stands, as far as that knows."""
    first, second = two_daemons
    session = sessions(first)
    hold = session.acquire("k", lease=3)
    copy = sessions(second, resumes=_Snapshot(session))
    assert copy.holds[hold.hold_id].token == hold.token
    assert session.wait_lost(hold, 5)
    assert copy.holds[hold.hold_id].is_valid()
    copy.release(copy.holds[hold.hold_id])


class _Snapshot:
    """A session whose client is not told that its stream still stands."""

    def __init__(self, session):
        self.session_id, self.opened = session.session_id, session.opened
        self.holds, self.open_fields = dict(session.holds), session.open_fields

    def unanswered(self):
        return []


def test_a_thousand_sessions_live_through_the_death_of_their_daemon(shared_store):
    """Whoever waits for their keys at another daemon gets none of them meanwhile, and then the one that is released."""
    with Daemon(shared_store, "--no-grace", MAX_LEASE) as daemon, Daemon(shared_store, "--no-grace", MAX_LEASE) as other, \
            UnaryClient(other.address) as rival, Crowd(1000) as crowd:
        witness, alive, began = Witness(), SimpleNamespace(until=math.inf), boot_now()
        crowd.take(daemon)
        held = [Hold(alive, began, grant) for grant in crowd.grants]
        for hold in held:
            witness.granted(hold)
        waiting = [rival.begin_acquire(grant.key, wait=600, timeout=630) for grant in crowd.grants[::5]]
        rival.wait_queue(crowd.grants[-5].key, 1)
        daemon.restart()
        for grant, opened in zip(crowd.grants, crowd.come_back(daemon)):
            assert [(kept.hold_id, kept.fencing_token) for kept in opened.kept] == [(grant.hold_id, grant.fencing_token)]
        assert not any(call.done() for call in waiting)
        assert all(hold.is_valid() for hold in held)
        with UnaryClient(daemon.address) as client:
            held[0].given_back = True
            client.release(crowd.grants[0])
        witness.granted(Hold(alive, boot_now(), waiting[0].result(10).grant))
        assert not witness.faults
        assert not any(call.done() for call in waiting[1:])
        for call in waiting:
            call.cancel()


def test_a_rolling_upgrade_loses_nothing(shared_store):
    """A daemon after the other gets SIGTERM, and a thousand keys stay where they are."""
    with Daemon(shared_store, "--no-grace", "--drain-limit=1s", MAX_LEASE) as first, \
            Daemon(shared_store, "--no-grace", "--drain-limit=1s", MAX_LEASE) as second, Crowd(1000) as crowd:
        crowd.take(first)
        for leaves, comes in ((first, second), (second, first)):
            leaves.program.signal(signal.SIGTERM)
            assert leaves.program.wait(10) == 0
            for grant, opened in zip(crowd.grants, crowd.come_back(comes)):
                assert [kept.fencing_token for kept in opened.kept] == [grant.fencing_token]
            leaves.start()


def test_waiters_stand_in_a_new_daemon_as_they_stood(shared_store, sessions):
    with Daemon(shared_store, "--no-grace") as daemon:
        holder, waiters, waits = sessions(daemon), [sessions(daemon) for _ in range(5)], []
        hold = holder.acquire("k")
        with UnaryClient(daemon.address) as client:
            for waiter in waiters:
                waits.append(waiter.begin_acquire("k", wait=60, command_id="c", ordering=types_pb2.ORDERING_FIFO))
                client.wait_queue("k", len(waits))
            for ago, wait in enumerate(reversed(waits)):
                wait.sent -= ago  # no two messages take equally long, but for a second
            daemon.restart()
            newcomer = sessions(daemon)
            last = newcomer.begin_acquire("k", wait=60, ordering=types_pb2.ORDERING_FIFO)
            back = {waiter: sessions(daemon, resumes=waiter) for waiter in reversed(waiters)}
            client.wait_queue("k", len(waits) + 1)
        holder = sessions(daemon, resumes=holder)
        holder.release(holder.holds[hold.hold_id])
        for waiter, wait in zip(waiters, waits):
            response = back[waiter].again[wait].result(5)
            assert outcome(response) == "ACQUIRED" and not last.done()
            back[waiter].release(back[waiter].holds[response.grant.hold_id])
        assert outcome(last.result(5)) == "ACQUIRED"


def test_a_waiter_keeps_waiting(daemon, sessions):
    holder, waiter = sessions(daemon), sessions(daemon)
    hold = holder.acquire("k")
    asked = waiter.begin_acquire("k", wait=30, command_id="c1")
    with UnaryClient(daemon.address) as client:
        client.wait_queue("k", 1)
        waiter.break_off()
        later = sessions(daemon, resumes=waiter)
        again = later.again[asked]
        client.wait_queue("k", 1)
    holder.release(hold)
    assert outcome(again.result(5)) == "ACQUIRED"


@pytest.mark.timed
def test_what_is_not_named_is_given_back(daemon, client, sessions):
    session = sessions(daemon)
    named, unnamed = session.acquire("named"), session.acquire("unnamed")
    session.break_off()
    session.ended.result(5)
    del session.holds[unnamed.hold_id]
    later = sessions(daemon, resumes=session)
    client.wait_free("unnamed", 2)
    assert later.holds[named.hold_id].is_valid()


def test_what_was_lost_meanwhile_is_said(daemon, client, sessions):
    session = sessions(daemon)
    hold = session.acquire("k")
    session.break_off()
    session.ended.result(5)
    AdminServiceStub(client.channel).ForceRelease(ForceReleaseRequest(key="k", immediate=True))
    later = sessions(daemon, resumes=session)
    assert [loss.hold_id for loss in later.opened.lost] == [hold.hold_id]
    assert loss_name(later.opened.lost[0])


def test_nobody_resumes_by_a_guess(daemon, sessions):
    session = sessions(daemon)
    session.acquire("k")
    session.break_off()
    session.ended.result(5)
    session.opened.resume_secret = b"x" * len(session.opened.resume_secret)
    with pytest.raises(Refused) as refused:
        sessions(daemon, resumes=session)
    assert refused.value == ("NOT_FOUND", "SESSION_NOT_FOUND")
