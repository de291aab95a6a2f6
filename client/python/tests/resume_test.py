# SPDX-License-Identifier: Apache-2.0
"""What the shared suite cannot see of sessions that outlive a connection."""

import os
import subprocess
import sys
import textwrap

import pytest
from helpers import is_free, python, until

import holdfast
from holdfast._calls import AcquireCall
from holdfast._config import Config
from holdfast._holds import Claim
from holdfast._pb.session_pb2 import SessionOpen, SessionResponse
from holdfast._request import Request
from holdfast._session import Session
from holdfast._validity import clock
from holdfast._warnings import Warnings
from holdfast.testing import Server

BINARY = f"{os.environ['HOLDFAST_BIN']}/holdfastd"


def open_stream(session, *, direct=True, features=("resume", "detach")):
    session.open_request(SessionOpen())
    opened = {"ttl": {"seconds": 10}, "features": features, "direct": direct, "store_id": b"store"}
    session.receive(SessionResponse(events=[{"opened": opened}]))


def acquire(session, **options):
    call = AcquireCall(Claim(Request("", "k", 0, options), None), 0, 5)
    session.acquire(call)
    session.batch()
    grant = {"hold_id": "h", "fencing_token": 7, "lease": {"seconds": 100}, "max_hold_remaining": {"seconds": 180}}
    reply = {"request_id": call.request_id, "acquire": {"outcome": "OUTCOME_ACQUIRED", "grant": grant}}
    session.receive(SessionResponse(events=[{"reply": reply}]))
    return call.claim


@pytest.fixture
def session():
    session = Session(Config(None, {}), {}, Warnings(print))
    open_stream(session)
    return session


def test_a_resume_counts_unanswered_releases_and_reclaims_only_what_is_in_use(session):
    def resume():
        session.disconnected(cut=True)
        return session.open_request(SessionOpen()).open.resume

    outer, inner = acquire(session, note="n", min_hold=60), acquire(session)
    session.release(inner, undo=False)
    (hold,) = resume().holds
    assert (hold.count, hold.valid.fencing_token, hold.valid.note, resume().store_id) == (2, 7, "n", b"store")
    assert 50 < hold.valid.min_hold_remaining.seconds < 60 and 170 < hold.valid.max_hold_remaining.seconds < 180
    session.release(outer, undo=False)
    (hold,) = resume().holds
    assert hold.count == 2 and not hold.HasField("valid")


def test_a_failed_attempt_extends_nothing_and_each_opened_sets_the_terms(session):
    acquire(session)
    session.disconnected(cut=False)
    session.disconnected(cut=True)
    assert session.validity.until <= clock() + 10
    open_stream(session)
    session.disconnected(cut=True)
    assert session.validity.until > clock() + 80 and session.resumable
    open_stream(session, direct=False, features=["detach"])
    assert session.validity.until <= clock() + 10 and not session.resumable


def test_a_clients_first_waiter_stays_queued_in_a_late_break(session):
    call = AcquireCall(Claim(Request("", "k", 600, {}), None), 600, 5)
    session.acquire(call)
    session.calls.expire(clock() + 60, online=False)
    assert not call.finished


@pytest.mark.parametrize("run", ["work()", "multiprocessing.get_context('fork').Process(target=work).start()"])
def test_a_normal_exit_releases_although_the_daemon_cannot_see_it(key, run):
    work = f"def work(): print(holdfast.Client(reconnect_grace=600).acquire({key!r}).held)"
    assert python("import holdfast, multiprocessing", work, run).stdout == "True\n"
    assert is_free(key, wait=10)


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
@pytest.mark.parametrize("kind", ["threading.Thread", "multiprocessing.Process"])
def test_a_multiprocessing_child_releases_once_its_threads_and_children_have_ended(key, tmp_path, method, kind):
    script = tmp_path / "script.py"
    script.write_text(
        textwrap.dedent(f"""
            import multiprocessing, threading, time
            def outlive():
                import holdfast
                time.sleep(1)  # an early release would have happened by now
                print(holdfast.Client(connect_timeout=30).inspect({key!r}).locked)
            def work():
                global lock
                import holdfast
                lock = holdfast.Client(reconnect_grace=600, connect_timeout=30).acquire({key!r}, lease=60)
                {kind}(target=outlive).start()
            if __name__ == "__main__":
                multiprocessing.get_context({method!r}).Process(target=work).start()
        """)
    )
    assert subprocess.check_output([sys.executable, script], text=True, timeout=60) == "True\n"
    assert is_free(key, wait=10)


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_a_multiprocessing_child_releases_if_its_module_has_used_the_client(key, tmp_path, method):
    script = tmp_path / "script.py"
    script.write_text(
        textwrap.dedent(f"""
            import multiprocessing, holdfast
            client = holdfast.Client(reconnect_grace=600, connect_timeout=30)
            client.inspect({key!r})
            def work():
                global lock
                lock = client.acquire({key!r}, lease=60)
                multiprocessing.get_logger()  # makes the exit hook of multiprocessing run first
            if __name__ == "__main__":
                multiprocessing.set_forkserver_preload(["holdfast"])
                multiprocessing.get_context({method!r}).Process(target=work).start()
        """)
    )
    subprocess.run([sys.executable, script], check=True, timeout=60)
    assert is_free(key, wait=10)


def test_a_forked_process_does_not_wait_for_the_children_of_its_parent(key):
    program = f"""
        import multiprocessing.pool, os, sys, time, holdfast
        child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,))
        child.start()
        if os.fork() == 0:
            lock = holdfast.Client(reconnect_grace=600, connect_timeout=30).acquire({key!r}, lease=60)
            sys.exit()  # the exit hook of multiprocessing fails here
        os.wait()
        child.kill()
    """
    subprocess.run([sys.executable, "-c", textwrap.dedent(program)], check=True, timeout=60)
    assert is_free(key, wait=10)


def test_the_main_process_releases_once_its_children_have_ended(key):
    ran = python(f"""
        import multiprocessing.pool, time, holdfast
        def outlive():
            time.sleep(1)  # an early release would have happened by now
            print(holdfast.Client(connect_timeout=30).inspect({key!r}).locked)
        lock = holdfast.Client(reconnect_grace=600, connect_timeout=30).acquire({key!r}, lease=60)
        multiprocessing.get_context("fork").Process(target=outlive).start()
    """)
    assert ran.stdout == "True\n"
    assert is_free(key, wait=10)


def test_stopping_a_test_server_loses_the_locks_of_other_clients():
    with Server(binary=BINARY) as server, holdfast.Client(server.address, ttl=60) as client:
        lock = client.acquire("k", lease=60)
        server.stop()
        until(lambda: not lock.held)


def test_false_means_unset(key):
    names = ("namespace", "name", "tls_ca", "tls_cert", "tls_key", "tls_server_name", "token", "token_file")
    with holdfast.Client(False, **dict.fromkeys(names, False)) as client:
        assert client.acquire(key, shared="").held


def test_a_sessionless_lock_warns_of_the_default_max_hold(caplog):
    with Server(binary=BINARY, args=["--default-max-hold=4s"]) as server:
        lock = server.client().acquire_sessionless("k", lease=30)
        until(lambda: "a lease of 30 s" in caplog.text)
        until(lambda: lock.renew() or "four fifths" in caplog.text)
