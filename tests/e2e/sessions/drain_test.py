# SPDX-License-Identifier: Apache-2.0
"""SIGTERM: the daemon takes no new work, lets holders finish, and goes."""

import os
import signal
import threading

import grpc
import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_server import RedisServer
from framework.requests import Refused, seconds
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, stays


@pytest.mark.timed
def test_an_idle_daemon_goes_at_once_with_exit_code_0(daemon):
    assert daemon.health("") == "SERVING"
    asked = boot_now()
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait(5) == 0
    assert boot_now() - asked < 2


def test_streams_that_break_at_the_signal_do_not_abort_the_daemon(folder):
    """On one core, gRPC's shutdown usually ends before the daemon has handled the ends of all these streams."""
    for _ in range(4):
        with Daemon(f"memory:{folder}/state") as daemon:
            closed = threading.Event()
            with grpc.insecure_channel(daemon.address) as channel:
                open_stream = channel.stream_stream("/holdfast.v1.LockService/Session")
                streams = [open_stream(iter(closed.wait, True)) for _ in range(400)]
                channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=TIMEOUT)
                daemon.program.stop()
            closed.set()
            for thread in os.listdir(f"/proc/{daemon.program.pid}/task"):
                os.sched_setaffinity(int(thread), {min(os.sched_getaffinity(0))})
            daemon.program.signal(signal.SIGTERM)
            daemon.program.go_on()
            assert daemon.program.wait() == 0, f"with {len(streams)} broken streams"


def test_a_listing_that_awaits_a_silent_store_does_not_hold_up_the_shutdown(folder):
    with RedisServer(folder) as redis, Daemon(redis.url, "--no-grace") as daemon, grpc.insecure_channel(daemon.address) as channel:
        redis.stop()
        listing = channel.unary_unary("/holdfast.v1.AdminService/ListDaemons").future(b"")
        channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=TIMEOUT)
        daemon.program.signal(signal.SIGTERM)
        assert daemon.program.wait() == 0
        redis.go_on()
        daemon.log.wait_end()
        assert listing.exception(TIMEOUT) and "open gRPC calls" not in daemon.log.text()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_draining_daemon_waits_for_its_holders_and_takes_nobody_new(daemon, client, open_session, number):
    session, other = open_session(), open_session()
    hold = session.acquire("k")
    waiting = other.begin_acquire("k", wait=20)
    client.wait_queue("k", 1)
    daemon.program.signal(number)
    for told in (session, other):
        assert seconds(told.draining.result(TIMEOUT).limit) == 10
    for acquire in (lambda: waiting.result(5), lambda: client.try_acquire("new"), lambda: other.try_acquire("new")):
        with pytest.raises(Refused) as refused:
            acquire()
        assert refused.value == ("UNAVAILABLE", "DRAINING")
    assert daemon.health("") == daemon.health() == "NOT_SERVING"
    stays(lambda: daemon.program.process.poll() is None and hold.is_valid(), 0.5, "the holder's work")
    session.ping()
    assert session.release(hold) == 0
    assert daemon.program.wait(5) == 0
    for told in (session, other):
        assert told.ended.result(5) == ("UNAVAILABLE", "DRAINING")


@pytest.mark.timed
def test_an_operator_drains_by_a_call_with_a_limit_of_his_own(daemon, client, open_session):
    session = open_session()
    hold = session.acquire("k")
    assert holdfast(daemon.address, "drain").returncode == 0
    assert seconds(session.draining.result(TIMEOUT).limit) == 10
    stays(hold.is_valid, 0.3, "the holder's work")
    assert holdfast(daemon.address, "drain", "--limit=100ms").returncode == 0
    assert session.wait_lost(hold, 3) == "DRAINED"
    assert daemon.program.wait(5) == 0


@pytest.mark.timed
def test_what_is_still_held_at_the_limit_is_lost_and_told(memory, folder):
    with Daemon(memory, "--drain-limit=1s") as daemon, UnaryClient(daemon.address) as client:
        with RawSession(daemon.address) as session:
            hold = session.acquire("k")
            bare = client.acquire("bare")
            daemon.program.signal(signal.SIGTERM)
            asked = boot_now()
            assert session.wait_lost(hold, 3) == "DRAINED"
            assert 0.8 < boot_now() - asked < 1.5
            assert daemon.program.wait(5) == 0
        daemon.start()
        with UnaryClient(daemon.address) as again:
            assert again.inspect("k").free, "the holder had acknowledged"
            assert not again.inspect("bare").free, "a bare lease outlives the daemon"
            assert again.release(bare) == 0


@pytest.mark.timed
def test_what_nobody_acknowledged_as_lost_is_kept_to_the_end_of_its_lease(memory):
    with Daemon(memory, "--drain-limit=500ms") as daemon:
        with RawSession(daemon.address, acks=False) as session:
            hold = session.acquire("k", lease=30)
            daemon.program.signal(signal.SIGTERM)
            assert session.wait_lost(hold, 3) == "DRAINED"
            assert daemon.program.wait(8) == 0
        daemon.start(ready=False)
        with UnaryClient(daemon.address) as again:
            assert not again.inspect("k").free, "its holder may still work"


@pytest.mark.timed
def test_a_second_signal_ends_it_at_once(daemon, open_session):
    session = open_session()
    session.acquire("k")
    daemon.program.signal(signal.SIGTERM)
    session.draining.result(TIMEOUT)
    asked = boot_now()
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait(5) == 128 + signal.SIGTERM
    assert boot_now() - asked < 1


def test_a_new_session_is_refused_while_draining(daemon, open_session):
    holder = open_session()
    holder.acquire("k")
    daemon.program.signal(signal.SIGTERM)
    holder.draining.result(TIMEOUT)  # the log speaks a moment before the engine has heard
    with pytest.raises(Refused) as refused:
        open_session()
    assert refused.value == ("UNAVAILABLE", "DRAINING")


def test_holds_are_renewed_while_draining(daemon, open_session):
    session = open_session(lease=1)
    hold = session.acquire("k")
    daemon.program.signal(signal.SIGTERM)
    session.draining.result(TIMEOUT)
    stays(hold.is_valid, 2, "a hold that the watchdog renews")
    assert session.renew(hold).HasField("lease")
    session.release(hold)
    assert daemon.program.wait(5) == 0
