# SPDX-License-Identifier: Apache-2.0
"""Any daemon knows who ran a job, how it ended and who was refused, and when it last succeeded."""

import json
import signal
import time

import pytest

from framework.admin_http import ADMIN, Metrics
from framework.cli import HOLDFAST, holdfast, start_holdfast
from framework.daemon import Daemon
from framework.doctor import Report, assert_names
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

LAST_SUCCESS = "holdfast_job_last_success_timestamp_seconds"
DEADLINE = "holdfast_job_deadline_timestamp_seconds"


def history(daemon, key):
    return json.loads(holdfast(daemon.address, "--json", "inspect", key, "--history").stdout)["history"]


def wait_for_events(daemon, key, *kinds):
    """The key's events, once they are exactly of these kinds."""
    def events():
        found = [event for event in history(daemon, key) if not event["event"].startswith(("store_", "grace_"))]
        return [event["event"] for event in found] == list(kinds) and found

    return until(events, TIMEOUT, f"the history of {key} is {kinds}")


def start_job(stack, address, key):
    job = stack.enter_context(start_holdfast(address, "run", key, "--", "sh", "-c", "trap 'exit 7' USR1; echo in; while sleep 0.1; do :; done"))
    job.out.wait_for("in")
    return job


@pytest.fixture
def pair(stack, redis_server):
    return [stack.enter_context(Daemon(redis_server.url, "--no-grace")) for _ in range(2)]


@pytest.mark.parametrize("kind", ["redis", "redlock", "etcd", "zookeeper", "postgres"])
def test_another_daemon_knows_a_run_after_its_daemon_has_stopped(kind, new_store, stack):
    url = new_store(kind)
    sidecar, other = (stack.enter_context(Daemon(url, "--no-grace")) for _ in range(2))
    run = ["run", "report", "--wait=0", "--at-least=1m"]
    assert holdfast(sidecar.address, *run, "--", "sh", "-c", "exit 3", "secret-argument").returncode == 3
    assert holdfast(sidecar.address, *run, "--note=late", "--", "true").returncode == 124
    sidecar.program.signal(signal.SIGTERM)
    assert sidecar.program.wait() == 0
    start, end, refusal = wait_for_events(other, "report", "granted", "released", "refused")
    assert start["note"].endswith(" sh") and start["client"]["name"] == "holdfast run" and start["client"]["host"]
    assert (end["exit_code"], end["hold_id"], "held_for_ms" in end) == (3, start["hold_id"], True)
    assert (refusal["reason"], refusal["note"]) == ("busy", "late")
    text = holdfast(other.address, "inspect", "report", "--history").stdout
    assert "released with exit code 3" in text and "refused (busy)" in text and "secret-argument" not in text
    report = Report(other, "report")
    assert report.names("ok", "key-runs", "exited with 3") and report.names("ok", "key-runs", "no success is recorded"), report


def test_a_sidecar_that_exits_waits_for_a_slow_store_to_record_its_job(stack, redis_server, folder):
    relay = Relay(f"{folder}/relay", redis_server.url.removeprefix("redis+unix://"))
    stack.callback(relay.close)
    sidecar, other = (stack.enter_context(Daemon(url, "--no-grace")) for url in (f"redis+unix://{relay.path}", redis_server.url))
    with RawSession(sidecar.address, client_name="holdfast run") as session:
        for code in [0] * 8 + [3]:  # after a burst of writes, a key's events wait
            held = session.acquire("report")
            if code == 0:
                until(lambda held=held: held.hold_id in str(history(other, "report")), TIMEOUT, "the start is written")
            session.release(held, result={"exit_code": code})
    relay.delay = 0.35
    sidecar.program.signal(signal.SIGTERM)
    assert sidecar.program.wait() == 0
    assert history(other, "report")[-1].get("exit_code") == 3


def test_the_embedded_store_keeps_runs_over_a_restart(memory):
    with Daemon(memory) as daemon:
        assert holdfast(daemon.address, "run", "report", "--", "true").returncode == 0
        daemon.program.signal(signal.SIGTERM)
        daemon.program.wait()
        daemon.start()
        assert wait_for_events(daemon, "report", "granted", "released")[1]["exit_code"] == 0


def test_a_minimum_hold_makes_a_job_and_an_ordinary_lock_writes_nothing(pair, redis_server):
    first, second = pair
    with UnaryClient(first.address) as client, UnaryClient(second.address) as elsewhere, RawSession(first.address) as session:
        session.release(session.acquire("ordinary"))
        client.release(client.acquire("ordinary"))
        elsewhere.release(client.acquire("sessionless", min_hold=60))
        session.release(session.acquire("in-session", min_hold=60))
    for daemon in pair:
        wait_for_events(daemon, "sessionless", "granted", "released")
        wait_for_events(daemon, "in-session", "granted", "released")
    assert history(second, "ordinary") == []
    (table,) = redis_server.client.keys("*history")
    assert len(redis_server.client.hkeys(table)) == 2 * 3  # a claim, the runs and the last success


def test_each_key_of_a_multi_key_run_has_its_events(pair):
    first, second = pair
    run = ["run", "a", "--key=b", "--wait=0", "--at-least=1m", "--", "true"]
    assert [holdfast(first.address, *run).returncode for _ in range(2)] == [0, 124]
    for key in "ab":
        wait_for_events(second, key, "granted", "released", "refused")


def test_a_nested_run_and_a_wait_that_ends_in_a_grant_add_no_events(pair, stack):
    first, second = pair
    with UnaryClient(first.address) as client:
        held = client.acquire("report")
        inner = f"{HOLDFAST} --address={first.address} run report -- true; exit 4"
        job = stack.enter_context(start_holdfast(first.address, "run", "report", "--wait=1m", "--", "sh", "-c", inner, env={"CI": "1"}))
        job.err.wait_for("waiting for report")
        client.release(held)
    assert job.wait() == 4
    assert wait_for_events(second, "report", "granted", "released")[1]["exit_code"] == 4
    report = Report(first, "report")
    assert report.names("ok", "key-runs", "exited with 4") and report.names("ok", "key-runs", "no success is recorded"), report


def test_a_wait_does_not_become_a_refusal_when_its_run_is_pushed_out(pair, stack):
    first, second = pair
    with RawSession(first.address, client_name="holdfast run") as session:
        held = session.acquire("report")
        job = stack.enter_context(start_holdfast(first.address, "run", "report", "--wait=1m", "--", "true", env={"CI": "1"}))
        job.err.wait_for("waiting for report")
        session.release(held)
        assert job.wait() == 0
        for code in [0] * 50 + [2]:
            session.release(session.acquire("report", wait=TIMEOUT), result={"exit_code": code})
    events = until(lambda: (found := history(second, "report")) and found[-1].get("exit_code") == 2 and found, TIMEOUT, "the last run")
    assert {event["event"] for event in events} == {"granted", "released"}


def test_a_run_that_finds_no_slot_was_refused(pair):
    with UnaryClient(pair[0].address) as client:
        client.acquire("gpu/0")
    assert holdfast(pair[0].address, "run", "gpu", "--slots=1", "--wait=0", "--", "true").returncode == 124
    for daemon in pair:
        assert wait_for_events(daemon, "gpu", "refused")[0]["reason"] == "busy"


@pytest.mark.parametrize("kind", [{}, {"mode": "MODE_PERMIT", "limit": 2}], ids=["mutex", "permit"])
def test_a_run_that_returns_a_late_grant_was_cancelled(pair, kind):
    with RawSession(pair[0].address, client_name="holdfast run") as session:
        session.release(session.acquire("report", **kind), undo=True)
    for daemon in pair:
        assert wait_for_events(daemon, "report", "refused")[0]["reason"] == "cancelled"


def test_a_run_that_gets_a_signal_while_it_waits_was_cancelled(pair, stack):
    with UnaryClient(pair[0].address) as client:
        client.acquire("report", lease=60)
        job = stack.enter_context(start_holdfast(pair[0].address, "run", "report", "--wait=1m", "--", "true", env={"CI": "1"}))
        job.err.wait_for("waiting for report")
        until(lambda: json.loads(holdfast(pair[0].address, "--json", "inspect", "report").stdout)["waiters"], TIMEOUT, "it waits")
        job.signal(signal.SIGTERM)
        job.wait()
        until(lambda: [event["reason"] for event in history(pair[1], "report")] == ["cancelled"], TIMEOUT, "it was cancelled")


def test_a_run_that_moves_ends_at_its_next_daemon(pair, stack):
    first, second = pair
    job = start_job(stack, f"{first.address},{second.address}", "report")
    (start,) = wait_for_events(second, "report", "granted")
    if start["client"]["daemon_id"] in second.log.text():
        first, second = second, first
    wait_for_events(second, "report", "granted")
    first.kill()
    job.err.wait_for("reconnected")
    job.signal(signal.SIGUSR1)
    assert job.wait() == 7
    assert_names(second, "ok", "key-runs", "exited with 7", "report")


def test_a_killed_run_is_one_loss(pair, stack):
    first, second = pair
    start_job(stack, first.address, "report").kill()
    for daemon in pair:
        assert wait_for_events(daemon, "report", "granted", "lost")[1]["loss_reason"] == "session_closed"
    assert Report(second, "report").names("ok", "key-runs", "lost the lock (session_closed)")


def test_a_refusal_during_an_outage_is_recorded_afterwards(pair, redis_server):
    first, second = pair
    redis_server.kill()
    first.log.wait_for("the store is unreachable")
    assert holdfast(first.address, "run", "report", "--wait=0", "--", "true").returncode == 69
    redis_server.start()
    second.log.wait_for("may have lost data")
    assert wait_for_events(second, "report", "refused")[0]["reason"] == "store_unreachable"


def test_frequent_jobs_push_out_neither_a_rare_run_nor_a_loss_nor_their_own_success(pair):
    first, second = pair
    assert holdfast(first.address, "run", "nightly", "--", "true").returncode == 0
    assert holdfast(first.address, "run", "often", "--", "true").returncode == 0
    with RawSession(first.address) as session:
        session.wait_lost(session.acquire("often", max_hold=0.2), TIMEOUT)
    with RawSession(first.address, client_name="holdfast run") as session:
        for code in [1] * 200 + [2]:
            session.release(session.acquire("often", wait=TIMEOUT), result={"exit_code": code})
    events = until(lambda: (found := history(second, "often")) and found[-1].get("exit_code") == 2 and found, TIMEOUT, "the last run")
    assert len(events) < 100 and events[0]["exit_code"] == 0 and "lost" in {event["event"] for event in events}
    wait_for_events(second, "nightly", "granted", "released")


def test_the_metrics_follow_successes_at_other_daemons_and_outlast_a_loss_of_data(stack, redis_server):
    began = time.time()
    worker = stack.enter_context(Daemon(redis_server.url, "--no-grace"))
    monitor = stack.enter_context(Daemon(redis_server.url, "--no-grace", ADMIN, "--monitor-job=default:good=10s", "--monitor-job=default:bad=1h"))
    for key, command in (("bad", "false"), ("unmonitored", "true"), ("good", "true")):
        holdfast(worker.address, "run", key, "--", command)
    until(lambda: Metrics(monitor).nonzero(LAST_SUCCESS, "key"), TIMEOUT, "a success")
    metrics = Metrics(monitor)
    success = metrics(LAST_SUCCESS, key="good", lock_namespace="default")
    assert began - 1 < success < time.time() + 1 and metrics(DEADLINE, key="good") == pytest.approx(success + 10, abs=0.01)
    assert metrics(LAST_SUCCESS, key="bad") == 0 and began + 3599 < metrics(DEADLINE, key="bad") < time.time() + 3601
    assert "unmonitored" not in metrics.text
    redis_server.client.flushall()
    until(lambda: sum(redis_server.client.hlen(table) for table in redis_server.client.keys("*history")) >= 2, TIMEOUT, "both are read again")
    assert Metrics(monitor)(LAST_SUCCESS, key="good") == success
