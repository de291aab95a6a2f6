# SPDX-License-Identifier: Apache-2.0
"""`holdfast doctor` on the daemon, one key and the embedded store."""

import re
import signal
import tempfile

import grpc
import pytest
from holdfast.v1 import admin_pb2, admin_pb2_grpc

from framework.access import PolicyFile, by_token, rule, token_of
from framework.cli import holdfast
from framework.daemon import Daemon
from framework.doctor import Report, assert_names, assert_quiet
from framework.raw_session import RawSession
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, boot_to


@pytest.fixture
def daemon(redis_server):
    with Daemon(redis_server.url, "--no-grace") as running:
        yield running


def test_a_sound_embedded_store_is_quiet(memory):
    with Daemon(memory, "--no-grace", "--empty-state=grace") as daemon:
        assert_quiet(daemon, "embedded-persistence", "embedded-disk")


def test_state_on_tmpfs():
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder, Daemon(f"memory:{folder}") as daemon:
        assert_names(daemon, "warning", "embedded-persistence", "tmpfs")


def test_no_daemon(folder):
    run = holdfast(f"unix://{folder}/none", "doctor")
    assert run.returncode == 2 and "cannot reach a daemon" in run.stdout


def test_a_key_shows_its_holder_count_expiry_and_waiters_as_plain_text(daemon, client, open_session):
    owner = "a-secret-owner-of-the-test"
    session = open_session()
    for _ in range(2):
        session.acquire("k", owner=owner, note="pod-7 \x1b[2J")
    waiter = client.begin_acquire("k", wait=9)
    client.wait_queue("k", 1)
    run = holdfast(daemon.address, "doctor", "k")
    assert re.search(r"^ok +key +default.k: held by \w+ \(pod-7 \\x1b\[2J\) for \S+, count 2, expires in ", run.stdout, re.MULTILINE)
    assert "1 waiting" in run.stdout and owner not in run.stdout and "\x1b" not in run.stdout
    assert Report(daemon, "k", "--namespace=other").names("ok", "key", "free")
    waiter.cancel()


def test_keys_that_can_never_be_locked(daemon, redis_server):
    redis_server.client.hset("holdfast:default:stuck", "dead-program", 1)
    redis_server.client.rpush("holdfast:default:list", "x")
    assert_names(daemon, "error", "key", "no expiry", "stuck")
    assert_names(daemon, "error", "key", "list", "list")


def test_a_hot_key_is_named_while_its_queue_is_long(daemon, client, open_session):
    client.acquire("orders")
    session = open_session()
    for _ in range(20):
        session.begin_acquire("orders", wait=60)
    assert assert_names(daemon, "warning", "hot-key", "orders: 20 requests").problems == {"hot-key": "warning"}
    session.close()
    assert_names(daemon, "ok", "hot-key", "no long wait queue")


def test_a_loss_is_explained(daemon, open_session):
    session = open_session()
    session.wait_lost(session.acquire("slow", max_hold=0.3), 10)
    report = assert_names(daemon, "warning", "recent-losses", "max_hold", "slow")
    assert report.names("warning", "key-losses", "max_hold")
    assert Report(daemon, "other").names("ok", "key-losses", "none")


def test_a_policy_hides_keys_that_the_caller_may_not_inspect(memory, folder):
    rules = [rule("anonymous", "acquire"), {"identity": "oncall", "allow": "admin"}, rule("oncall", "inspect", prefix="open/")]
    with Daemon(memory, PolicyFile(folder, {"oncall": by_token("oncall")}, rules).option) as daemon:
        def doctor(*arguments):
            return holdfast(daemon.address, "doctor", *arguments, env={"HOLDFAST_AUTH_TOKEN": token_of("oncall")}).stdout

        with RawSession(daemon.address) as session:
            session.wait_lost(session.acquire("private", max_hold=0.3), 10)
        assert "a key that you may not inspect" in doctor() and "private" not in doctor()
        assert "open/1: free" in doctor("open/1")
        assert "whoami" in doctor("private") and "max_hold" not in doctor("private")
        assert holdfast(daemon.address, "doctor").returncode == 2


def test_late_renewals(daemon, redis_server, open_session):
    open_session().acquire("k", lease=9)
    late = boot_now() + 4.6  # the renewal is due after 3 s, and late after 4.5 s
    redis_server.stop()
    boot_to(late)
    redis_server.go_on()
    assert_names(daemon, "warning", "renewals", "of them late")


def test_a_grace_period(redis_server):
    with Daemon(redis_server.url, ready=False) as daemon:
        assert_names(daemon, "warning", "store", "grace period")


def test_a_stalled_store_delays_neither_other_calls_nor_the_shutdown(daemon, redis_server):
    redis_server.stop()
    with UnaryClient(daemon.address) as client:
        diagnose = admin_pb2_grpc.AdminServiceStub(client.channel).Diagnose
        calls = [diagnose.future(admin_pb2.DiagnoseRequest(key="k"), timeout=60) for _ in range(80)]
        RawSession(daemon.address).close()
        assert not all(call.done() for call in calls)
        assert {call.code() for call in calls} == {grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED}
        served = next(call.result() for call in calls if call.code() == grpc.StatusCode.OK)
        assert any(one.check == "redis-connection" and "timed out" in one.message for one in served.findings)
        pending = diagnose.future(admin_pb2.DiagnoseRequest(), timeout=60)
        daemon.program.signal(signal.SIGTERM)
        assert daemon.program.wait(30) == 0
        pending.exception(10)


def test_a_bad_key_is_an_error_of_the_call(client):
    with pytest.raises(grpc.RpcError) as error:
        admin_pb2_grpc.AdminServiceStub(client.channel).Diagnose(admin_pb2.DiagnoseRequest(key="a\nb"), timeout=10)
    assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT
