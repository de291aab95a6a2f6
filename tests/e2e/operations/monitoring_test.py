# SPDX-License-Identifier: Apache-2.0
"""The probes and metrics of --admin."""

import pathlib
import re
import signal
import socket
import subprocess
import time
from contextlib import ExitStack, suppress
from urllib.parse import urlsplit

import pytest

from framework.admin_http import ADMIN, Metrics, fetch
from framework.certificates import Authority
from framework.daemon import BIN, Daemon
from framework.process import Program
from framework.raw_session import RawSession
from framework.redis_server import RedisServer
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, readable, until

PROBES = ("livez", "startupz", "readyz?exclude=store", "readyz")


@pytest.fixture
def daemon(memory):
    with Daemon(memory, ADMIN) as running:
        yield running


def passing(daemon):
    statuses = {probe: fetch(f"{daemon.admin}/{probe}").status for probe in PROBES}
    assert set(statuses.values()) <= {200, 503}
    return tuple(probe for probe in PROBES if statuses[probe] == 200)


def wait_not_ready(daemon, reason):
    until(lambda: reason in fetch(f"{daemon.admin}/readyz").text, 15, reason)


def test_the_endpoint_is_off_unless_given(memory):
    with Daemon(memory) as daemon:
        daemon.program.out.wait_for("inspect demo")
        assert "admin" not in daemon.program.out.text()


def test_a_taken_address_is_named(daemon, folder):
    address = urlsplit(daemon.admin).netloc
    with Program([f"{BIN}/holdfastd", "--listen=127.0.0.1:0", f"--store=memory:{folder}/2", f"--admin={address}"]) as second:
        assert second.wait() == 69
        assert f"--admin={address}" in second.err.wait_end()


def test_probes_tell_a_store_that_was_never_reached_from_an_outage(folder):
    with Daemon(f"redis+unix://{folder}/redis.sock", ADMIN, "--max-lease=20s", ready=False) as daemon:
        wait_not_ready(daemon, "[-]startup failed: the store has never been reached: ")
        assert passing(daemon) == ("livez",)
        with RedisServer(folder):
            wait_not_ready(daemon, "[-]store failed: the store is in its grace period for another")
            assert passing(daemon) == PROBES[:3]
            assert 0 < Metrics(daemon)("holdfast_grace_period_remaining_seconds") <= 21
        wait_not_ready(daemon, "[-]store failed: the store is unreachable: ")
        assert passing(daemon) == PROBES[:3]


def test_a_wrong_password_never_passes_startup(folder):
    with RedisServer(folder) as redis:
        redis.client.execute_command("ACL", "SETUSER", "app", "on", ">right", "+@all", "~*", "&*")
        with Daemon(redis.url.replace("://", "://app:mistyped@"), ADMIN, "--no-grace", ready=False) as daemon:
            wait_not_ready(daemon, "password")
            assert passing(daemon) == ("livez",)
            assert "mistyped" not in fetch(f"{daemon.admin}/readyz").text + Metrics(daemon).text


def test_every_shared_store_becomes_ready_and_reports_its_latency(shared_store):
    with Daemon(shared_store, ADMIN, "--no-grace") as daemon, UnaryClient(daemon.address) as client:
        assert passing(daemon) == PROBES
        client.release(client.acquire("k"))
        metrics = Metrics(daemon)
        assert metrics.nonzero("holdfast_store_request_duration_seconds_count", "operation") == {"acquire": 1, "release": 1}
        assert metrics("holdfast_store_request_duration_seconds_sum") > 0
        assert metrics("holdfast_build_info", store=shared_store.partition(":")[0]) == 1
        assert metrics("holdfast_store_reconnects_total") == metrics("holdfast_store_data_losses_total") == 0


def test_a_draining_daemon_is_alive_but_not_ready(daemon, open_session):
    open_session().acquire("k")
    daemon.program.signal(signal.SIGTERM)
    wait_not_ready(daemon, "[-]drain failed")
    assert passing(daemon) == PROBES[:2]
    assert Metrics(daemon)("holdfast_draining") == 1


def test_bad_requests_are_refused(daemon):
    assert fetch(f"{daemon.admin}/readyz?exclude=stor").status == 400
    assert fetch(f"{daemon.admin}/nothing").status == 404
    assert fetch(f"{daemon.admin}/metrics", "POST", "x" * 100_000).status == 413


def test_idle_connections_do_not_delay_a_probe(daemon):
    url = urlsplit(daemon.admin)
    with ExitStack() as connections:
        for _ in range(300):
            connections.enter_context(socket.create_connection((url.hostname, url.port), 10, ("127.0.0.2", 0)))
        assert fetch(f"{daemon.admin}/livez").status == 200


def send(daemon, data):
    url = urlsplit(daemon.admin)
    connection = socket.create_connection((url.hostname, url.port), 10)
    connection.sendall(data)
    return connection


def test_a_declared_long_body_is_refused_before_it_is_sent(daemon):
    with send(daemon, b"POST /metrics HTTP/1.1\r\nHost: localhost\r\nContent-Length: 16385\r\n\r\n") as connection:
        assert connection.recv(100).startswith(b"HTTP/1.1 413")


@pytest.mark.parametrize("beginning", [b"GET /metrics HTTP/1.1\r\nX-Slow: ",
                                       b"POST /metrics HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9999\r\n\r\n"])
def test_trickling_requests_keep_no_probe_out_and_are_ended(daemon, beginning):
    with ExitStack() as connections:
        slow = [connections.enter_context(send(daemon, beginning)) for _ in range(100)]
        assert fetch(f"{daemon.admin}/livez").status == 200

        def all_ended():
            for connection in slow:
                with suppress(ConnectionError):
                    connection.send(b"a")
            return readable(slow, 0) == len(slow)

        until(all_ended, 18, "the deadline ends all of them")


def test_the_console_opens_through_a_published_port_only_if_that_is_set(memory):
    compose = (pathlib.Path(__file__).parents[3] / "deploy/compose.yaml").read_text(encoding="utf-8")
    assert 'HOLDFAST_CONSOLE_FORWARDED: "true"' in compose and '"127.0.0.1:7421:7421"' in compose
    own = subprocess.run(["hostname", "-I"], capture_output=True, text=True, check=False).stdout.split()
    bridge = next((address for address in own if "." in address), None) or pytest.skip("this machine has only loopback")
    for forwarded, status in (("false", 403), ("true", 200)):
        with Daemon(memory, ADMIN, f"--console-forwarded={forwarded}") as daemon:
            def status_with(url=f"{daemon.admin}/api/status", **headers):
                return fetch(url, headers={"Host": "localhost:7421", **headers}, source=bridge).status

            assert status_with() == status
            assert status_with(Host="example.com") == status_with(Origin="http://example.com") == 403


@pytest.mark.parametrize("end", [RawSession.half_close, RawSession.break_off])
def test_the_waits_of_a_session_that_ends_count_as_cancelled(daemon, client, open_session, end):
    client.acquire_all(["a", "b"])
    session = open_session()
    session.begin_acquire("a", wait=30)
    session.begin_acquire_all(["b", "c"], wait=30)
    for key in "ab":
        client.wait_queue(key, 1)
    end(session)
    for key in "ab":
        client.wait_queue(key, 0)
    assert Metrics(daemon).nonzero("holdfast_acquires_total", "outcome") == {"acquired": 1, "cancelled": 2}


def test_each_acquire_is_counted_once_by_outcome(daemon, client, open_session):
    session = open_session()
    session.acquire_all(["a", "b"])
    for _ in range(2):
        client.acquire("c", command_id="retried-with-the-same-id")
    assert outcome(client.try_acquire("a")) == "BUSY"
    assert outcome(client.try_acquire_all(["a", "z"])) == "BUSY"
    assert outcome(client.try_acquire("a", wait=0.3)) == "WAIT_EXPIRED"
    with pytest.raises(Refused):
        client.try_acquire("")
    waiting = client.begin_acquire("a", wait=30)
    client.wait_queue("a", 1)
    metrics = Metrics(daemon)
    assert [metrics(f"holdfast_{name}") for name in ("sessions", "holds", "waiters")] == [1, 2, 1]
    assert metrics("holdfast_oldest_hold_age_seconds") >= 0.3
    waiting.cancel()
    client.wait_queue("a", 0)
    metrics = Metrics(daemon)
    assert metrics.nonzero("holdfast_acquires_total", "outcome") == {
        "acquired": 2, "busy": 2, "timeout": 1, "rejected": 1, "cancelled": 1}
    assert metrics("holdfast_wait_duration_seconds_count") == 3
    assert metrics("holdfast_wait_duration_seconds_bucket", le="0.25") <= 2
    assert metrics("holdfast_waiters") == metrics("holdfast_oldest_wait_age_seconds") == 0


def test_losses_are_counted_once_by_reason(daemon, client, open_session):
    session = open_session()
    session.release(session.acquire("released"))
    session.wait_lost(session.acquire("bounded", max_hold=0.5), 10)
    session.acquire("left behind")
    session.close()
    client.wait_free("left behind", 10)
    metrics = Metrics(daemon)
    assert metrics.nonzero("holdfast_losses_total", "reason") == {"max_hold": 1, "session_closed": 1}
    assert (metrics("holdfast_hold_duration_seconds_count"), metrics("holdfast_holds")) == (3, 0)


def test_namespaces_are_bounded_and_keys_are_no_labels(daemon, client):
    with pytest.raises(Refused):
        client.try_acquire("k", namespace='in"valid')
    for number in range(100):
        client.acquire("a-secret-key", namespace=f"team-{number}")
    metrics = Metrics(daemon)
    counted = metrics.nonzero("holdfast_wait_duration_seconds_count", "lock_namespace")
    assert (len(counted), counted["(other)"], sum(counted.values())) == (64, 37, 100)
    assert "a-secret-key" not in metrics.text and "valid" not in metrics.text


def test_a_store_restart_is_counted(redis_server):
    with Daemon(redis_server.url, ADMIN, "--no-grace", "--max-lease=2s") as daemon:
        redis_server.kill()
        until(lambda: Metrics(daemon)("holdfast_store_up") == 0, 10, "the store is down")
        redis_server.start()
        until(lambda: Metrics(daemon)("holdfast_grace_periods_total"), 10, "a grace period")
        daemon.wait_serving()
        metrics = Metrics(daemon)
        names = ("store_up", "store_reconnects_total", "store_data_losses_total", "grace_periods_total")
        assert [metrics(f"holdfast_{name}") for name in names] == [1, 1, 1, 1]


def test_a_paused_daemon_reports_lag_and_late_renewals(daemon):
    with RawSession(daemon.address, ttl=30) as session:
        session.acquire("k", lease=6)
        daemon.program.stop()
        boot_to(boot_now() + 3.2)
        daemon.program.go_on()
        until(lambda: Metrics(daemon)("holdfast_late_renewals_total") == 1, TIMEOUT, "the renewal counts as late")
        assert Metrics(daemon)("holdfast_renewal_lateness_seconds_sum") > 1
        until(lambda: Metrics(daemon)("holdfast_event_loop_lag_seconds_sum") > 2.5, TIMEOUT, "the pause counts as lag")


def test_the_manual_lists_exactly_the_exported_metrics(memory, folder):
    certificate, key = Authority(folder).issue("daemon", days=30)
    with Daemon(memory, ADMIN, f"--tls-cert={certificate}", f"--tls-key={key}", "--monitor-job=default:k=1h", ready=False) as daemon:
        until(lambda: "holdfast_job_" in Metrics(daemon).text, TIMEOUT, "the job has been read")
        metrics = Metrics(daemon)
    assert metrics("holdfast_tls_certificate_expiry_timestamp_seconds") == pytest.approx(time.time() + 30 * 86400, abs=300)
    assert metrics("process_start_time_seconds") == pytest.approx(time.time(), abs=300)
    assert 0 < metrics("process_open_fds") < metrics("process_max_fds")
    manual = (pathlib.Path(__file__).parents[3] / "docs/monitoring.md").read_text(encoding="utf-8")
    assert set(re.findall(r"`((?:holdfast|process)_\w+)`", manual)) == set(re.findall(r"# TYPE (\w+)", metrics.text))
