# SPDX-License-Identifier: Apache-2.0
"""What every client library must do against real daemons."""

import concurrent.futures
import pathlib
import signal
import socket
import time

import grpc
import pytest
from holdfast.v1 import lock_pb2_grpc

from daemon_calls import await_waiter, cli, state
from framework.certificates import Authority
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT, until

LONG = 20_000


def test_a_busy_error_names_the_holders_process_at_another_daemon(connect, driver, two_daemons):
    holder, rival = (connect(daemon.address) for daemon in two_daemons)
    holder.call("acquire", "k")
    client = until(lambda: (found := state(two_daemons[1], "k").holders[0].client).host and found, TIMEOUT, "the client is published")
    assert client.pid == driver.process.pid  # over TCP, only the library can have said so
    origin = f"on {socket.gethostname()}, pid {client.pid}, identity anonymous, daemon {client.daemon_id}"
    until(lambda: origin in rival.start("acquire", "k", lock="b", wait_ms=1).result(20)["message"], TIMEOUT, "the error names the holder")


@pytest.mark.windows
def test_exclusion_tokens_and_double_release(connect, daemon):
    client = connect(daemon.address)
    first = client.call("acquire", "k")
    assert client.error("acquire", "k", lock="b") == "busy"
    assert client.error("acquire", "k", lock="b", wait_ms=50) == "busy"
    assert client.error("acquire", "x", lease_ms=1) == "invalid_argument"
    client.call("release", "k")
    assert client.call("acquire", "k", lock="b")["tokens"] > first["tokens"]
    client.call("release", "k")
    assert not client.call("check", "k")["held"]
    assert not state(daemon, "k").free
    client.call("close")
    until(lambda: state(daemon, "k").free, 5, "close releases")


@pytest.mark.windows
def test_lock_types(connect, daemon):
    client = connect(daemon.address)
    assert [client.error("acquire", "r", lock=name, mode="shared") for name in "ab"] == [None, None]
    assert [client.error("acquire", "s", lock=name, mode="permit", limit=2) for name in "cde"] == [None, None, "busy"]
    assert client.error("acquire", "m", "r") == "busy"
    assert len(client.call("acquire", "m", "n", min_hold_ms=60_000, wait_ms=LONG)["tokens"]) == 2
    client.call("release", "m")
    assert client.error("acquire", "n") == "busy"


@pytest.mark.rows("Python", "Java, C++", "Go, Node", "C#")
@pytest.mark.windows
def test_nesting_reenters_and_siblings_do_not(connect, daemon):
    client = connect(daemon.address)
    nested = client.call("nest", "k")
    assert nested["held"] and nested["tokens"][0] == nested["tokens"][1]
    assert client.call("siblings", "k", count=3, wait_ms=50)["results"] in (["busy"] * 3, ["self_wait"] * 3)
    outer = client.call("acquire", "k")
    assert connect(daemon.address).call("acquire", "k", owner=outer["owner"])["tokens"] == outer["tokens"]


@pytest.mark.rows("A session's release")
def test_a_release_that_finds_no_record_names_the_cause(connect, stack, folder):
    redis = stack.enter_context(RedisServer(folder))
    client = connect(stack.enter_context(Daemon(redis.url, "--no-grace")).address)
    client.call("acquire", "k", lease_ms=60_000)
    assert redis.client.delete("holdfast:default:k") == 1
    assert client.start("release", "k").result(TIMEOUT).get("reason") == "STORE_LOST_IT"


@pytest.mark.windows
def test_a_forced_lock_is_free_only_when_all_its_handles_are_released(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire", "k", owner=client.call("acquire", "j", "k")["owner"])
    cli(daemon, "force-release", "k")
    for name in "kj":
        assert client.call("await_loss", name)["reason"] == "FORCED"
        assert client.error("acquire", "k", lock="next", wait_ms=100) == "busy"
        assert client.error("release", name) == "lost"
    client.call("acquire", "j", "k", lock="next", wait_ms=10_000)


def test_time_limits(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire", "fed", heartbeat_ms=2000)
    client.call("heartbeat", "fed")
    client.call("acquire", "k", max_hold_ms=3000, lease_ms=2000)
    loss = client.call("await_loss", "k")
    assert loss["reason"] == "MAX_HOLD" and "3 minutes" in loss["message"]
    assert client.call("await_loss", "fed")["reason"] == "FEED_MISSED"
    assert client.error("heartbeat", "fed") == "lost"


def test_mixed_leases_are_all_renewed(connect, daemon):
    client = connect(daemon.address)
    leases = {"short": 1500, "medium": 3000, "long": 60_000}
    for key, lease in leases.items():
        client.call("acquire", key, lease_ms=lease)
    time.sleep(3.5)
    assert [client.error("release", key) for key in leases] == [None] * 3


@pytest.mark.parametrize("options", [{}, {"reconnect_grace_ms": 0}, {"reconnect_grace_ms": LONG}], ids=["default", "no grace", "grace"])
def test_a_thousand_concurrent_acquires(connect, daemon, options):
    assert connect(daemon.address, **options).call("burst", prefix="k", count=1000)["acquired"] == 1000
    assert state(daemon, "k999").free


def test_a_cancel_that_crosses_a_grant_leaves_nothing(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire", "k")
    assert client.error("acquire", "k", lock="b", wait_ms=LONG, cancel_after_us=20_000) == "cancelled"
    for delay in range(0, 1000, 10):
        client.call("release", "k")
        assert client.error("acquire", "k", wait_ms=LONG, cancel_after_us=delay) in (None, "cancelled")
    client.call("release", "k")
    until(lambda: state(daemon, "k").free, 10, "nothing is held")


@pytest.mark.rows("with `release_on_disconnect`")
def test_a_killed_daemon_loses_locks_and_waiters_get_a_new_session(connect, daemon):
    client = connect(daemon.address, release_on_disconnect=True)
    client.call("acquire", "k", lease_ms=2000)
    waiter = client.start("acquire", "k", lock="b", wait_ms=LONG)
    await_waiter(daemon, "k")
    daemon.restart()
    assert client.call("await_loss", "k")["reason"] == "SESSION_CLOSED"
    assert "tokens" in waiter.result(30)


@pytest.mark.rows("with `reconnect_grace`")
@pytest.mark.windows
def test_a_resume_keeps_locks_and_waiters_through_a_restart(connect, daemon):
    client = connect(daemon.address, reconnect_grace_ms=LONG)
    client.call("acquire", "k")
    waiter = client.start("acquire", "k", lock="b", wait_ms=LONG)
    await_waiter(daemon, "k")
    daemon.restart()
    await_waiter(daemon, "k")
    client.call("release", "k")
    assert "tokens" in waiter.result(10)


@pytest.mark.windows
def test_a_drain_moves_a_resumable_session(connect, two_daemons):
    first, second = two_daemons
    client = connect(first.address, second.address, reconnect_grace_ms=LONG)
    client.call("acquire", "k")
    first.program.signal(signal.SIGTERM)
    assert first.program.wait() == 0
    assert not state(second, "k").free
    client.call("release", "k")
    assert state(second, "k").free


def test_a_drain_ends_although_clients_are_idle_or_busy(connect, two_daemons):
    first, second = two_daemons
    connect(first.address).call("nest", "idle")
    client = connect(first.address, second.address)
    client.call("acquire", "k")
    cli(first, "drain")
    client.call("acquire", "new")
    client.call("release", "k")
    assert first.program.wait() == 0
    client.call("release", "new")


def test_a_frozen_client_sees_the_loss_at_its_first_check(connect, daemon, driver):
    client = connect(daemon.address, ttl_ms=2000)
    client.call("acquire", "k", lease_ms=2000)
    driver.process.send_signal(signal.SIGSTOP)
    try:
        until(lambda: state(daemon, "k").free, 20, "the session expires")
        check = client.start("check", "k")
    finally:
        driver.process.send_signal(signal.SIGCONT)
    assert not check.result(20)["held"]
    client.call("acquire", "k", lock="b")


def test_a_black_hole_is_noticed_by_the_clock(connect, proxy):
    client = connect(f"unix://{proxy.path}", ttl_ms=2000, release_on_disconnect=True)
    client.call("acquire", "k")
    proxy.lose_answers()
    assert client.call("await_loss", "k")["reason"] == "SESSION_CLOSED"
    assert client.error("release", "k") == "lost"
    client.call("acquire", "k", wait_ms=LONG)


def test_commands_whose_responses_were_lost_run_once(connect, daemon, proxy):
    client = connect(f"unix://{proxy.path}", ttl_ms=2000, reconnect_grace_ms=LONG)
    client.call("acquire", "old")
    proxy.lose_answers()
    calls = [client.start("release", "old"), client.start("acquire", "new"),
             client.start("acquire", "gone", wait_ms=LONG, cancel_after_us=50_000)]
    assert [call.result(30).get("error") for call in calls] == [None, None, "cancelled"]
    client.call("release", "new")
    until(lambda: all(state(daemon, key).free for key in ("old", "new", "gone")), 10, "nothing is held")


@pytest.mark.windows
def test_a_wrong_address_fails_soon_or_is_skipped(connect, daemon, folder):
    wrong = f"unix://{folder}/nothing"
    client = connect(wrong, connect_timeout_ms=300)
    assert client.error("acquire", "k", wait_ms=600_000) == "unavailable"
    assert client.error("observe", "k", until="x") == "unavailable"
    connect(wrong, daemon.address).call("acquire", "k")


@pytest.mark.windows
@pytest.mark.usefixtures("client_certificates")
def test_mutual_tls(connect, stack, folder):
    authority = Authority(folder)
    cert, key = authority.issue("daemon", "DNS:locks.test")
    options = (f"--tls-cert={cert}", f"--tls-key={key}", f"--tls-client-ca={authority.file}")
    address = stack.enter_context(Daemon(f"memory:{folder}/state", *options, ready=False)).address
    cert, key = authority.issue("client")
    tls = {"tls_ca": authority.file, "tls_cert": cert, "tls_key": key, "tls_server_name": "locks.test"}
    connect(address, **tls).call("acquire", "k")
    for wrong in ({"tls_server_name": "other.test"}, {"tls_ca": Authority(folder, "other").file}):
        assert connect(address, connect_timeout_ms=500, **{**tls, **wrong}).error("acquire", "j") == "unavailable"


@pytest.mark.windows
def test_the_token_file_is_read_for_each_stream(connect, stack, folder):
    class Refuser(lock_pb2_grpc.LockServiceServicer):
        def Session(self, _, context):
            context.abort(grpc.StatusCode[dict(context.invocation_metadata())["authorization"].removeprefix("Bearer ").upper()], "no")

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2))
    lock_pb2_grpc.add_LockServiceServicer_to_server(Refuser(), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    stack.callback(server.stop, 0)
    file = pathlib.Path(folder, "token")
    file.write_text("first")
    client = connect(f"127.0.0.1:{port}", token_file=str(file))
    for error in ("unauthenticated", "permission_denied", "resource_exhausted"):
        file.write_text(error + "\n")
        assert client.error("acquire", "k") == error


@pytest.mark.windows
def test_an_election_is_observed_through_a_restart(connect, daemon):
    client = connect(daemon.address, reconnect_grace_ms=LONG)
    client.call("campaign", "e", value="a")
    observed = client.start("observe", "e", until="b")
    assert client.call("observe", "e", until="a")["values"] == ["a"]
    second = client.start("campaign", "e", lock="b", value="b")
    daemon.restart()
    client.call("campaign", "e/other", value="unrelated")
    client.call("release", "e")
    assert "tokens" in second.result(20)
    assert observed.result(20)["values"] in (["a", "b"], ["b"])
