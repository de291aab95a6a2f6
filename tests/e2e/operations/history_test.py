# SPDX-License-Identifier: Apache-2.0
"""A key's history, trace context, the loss log and the audit log."""

import json
from contextlib import ExitStack

import pytest
from holdfast.v1 import lock_pb2

from framework.admin_http import audit_record
from framework.cli import holdfast
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.requests import Refused, seconds
from framework.resuming import DEFAULT_FEATURES
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, until

TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


@pytest.fixture
def daemon(memory):
    with Daemon(memory) as running:
        yield running


def history(daemon, key):
    return json.loads(holdfast(daemon.address, "--json", "inspect", key, "--history").stdout)["history"]


def test_inspect_says_who_lost_a_lock_and_why(daemon, client, open_session):
    session = open_session(client_name="billing-7f9c")
    session.release(session.acquire("k"))
    hold = session.acquire("k", note="invoice 12", traceparent=TRACE)
    assert holdfast(daemon.address, "force-release", "k", "--note=stuck\x1b[2J").returncode == 0
    client.wait_free("k", 10)
    events = history(daemon, "k")
    assert [event["event"] for event in events] == ["granted", "released", "granted", "force_release", "lost"]
    assert events[3]["note"] == "stuck\x1b[2J" and events[3]["principal"]
    expected = {"loss_reason": "forced", "note": "invoice 12", "traceparent": TRACE, "client_name": "billing-7f9c",
                "fencing_token": hold.token}
    assert expected.items() <= events[4].items()
    brief = holdfast(daemon.address, "inspect", "k").stdout
    assert "lost (forced)" in brief and "billing-7f9c" in brief and TRACE in brief and "granted" not in brief
    full = holdfast(daemon.address, "inspect", "k", "--history").stdout
    assert "force-release by" in full and "\x1b" not in full and hold.owner not in full
    assert not client.call("Inspect", lock_pb2.InspectRequest(key="k")).history


def test_a_handoff_is_listed_in_order(redis_server):
    with Daemon(redis_server.url, "--no-grace") as daemon, RawSession(daemon.address) as session:
        first = session.acquire("k")
        waiting = session.begin_acquire("k", wait=30)
        session.contended.get(timeout=10)
        session.release(first)
        waiting.result(10)
        assert [event["event"] for event in history(daemon, "k")] == ["granted", "released", "granted"]


def test_a_job_that_stops_ahead_of_its_max_hold_has_that_reason(daemon, client):
    assert holdfast(daemon.address, "run", "k", "--max-hold=2s", "--", "sleep", "30").returncode == 125
    client.wait_free("k", 10)
    assert history(daemon, "k")[-1]["loss_reason"] == "max_hold"


def test_an_expired_sessionless_lock_is_explained(daemon, client):
    grant = client.acquire("k", lease=0.3)
    client.wait_free("k", 10)
    for claim in (client.renew, client.release):
        with pytest.raises(Refused):
            claim(grant)
    assert [event["event"] for event in history(daemon, "k")] == ["granted", "not_found", "not_found"]


def test_a_store_outage_appears_before_the_loss_that_it_caused(redis_server):
    with Daemon(redis_server.url, "--no-grace", "--max-lease=1s") as daemon, RawSession(daemon.address) as session:
        hold = session.acquire("k", lease=1)
        redis_server.kill()
        session.wait_lost(hold, 10)
        redis_server.start()
        daemon.wait_serving()
        assert [event["event"] for event in history(daemon, "k")][:3] == ["granted", "store_down", "lost"]


def test_the_trace_of_a_holder_is_seen_from_another_daemon(shared_store):
    with ExitStack() as stack:
        client = stack.enter_context(UnaryClient(stack.enter_context(Daemon(shared_store, "--no-grace")).address))
        watch = client.stub.Watch(lock_pb2.WatchRequest(prefix="one"), timeout=30)
        next(watch)
        # Started later, so that it knows of the watcher from the beginning.
        session = stack.enter_context(RawSession(stack.enter_context(Daemon(shared_store, "--no-grace")).address))
        longest = {"note": "n" * 1024, "traceparent": "t" * 256}
        session.acquire("one", **longest)
        session.acquire_all(["a", "b"], traceparent=TRACE)
        for seen in (client.inspect("one").holders[0], client.try_acquire("one").holders[0], next(watch).events[0]):
            assert {"note": seen.note, "traceparent": seen.traceparent} == longest
        holder = client.inspect("b").holders[0]
        assert (holder.note, holder.traceparent) == ("", TRACE)
        watch.cancel()


def test_the_cli_passes_on_the_trace_of_its_environment(daemon, client):
    holdfast(daemon.address, "acquire", "traced", env={"TRACEPARENT": TRACE})
    assert TRACE in holdfast(daemon.address, "inspect", "traced").stdout
    holdfast(daemon.address, "run", "a", "--key=b", "--", "true", env={"TRACEPARENT": TRACE})
    assert history(daemon, "b")[0]["traceparent"] == TRACE
    assert holdfast(daemon.address, "run", "k", "--", "true", env={"TRACEPARENT": "x" * 300}).returncode == 0


def test_a_resumed_hold_keeps_its_note_trace_and_age(store):
    with Daemon(store, "--no-grace") as daemon, RawSession(daemon.address, reconnect_grace=30) as session:
        session.acquire("k", note="nightly backup", traceparent=TRACE)
        boot_to(boot_now() + 1)
        daemon.restart()
        with RawSession(daemon.address, resumes=session) as resumed, UnaryClient(daemon.address) as client:
            assert not resumed.opened.lost
            waiting = client.begin_acquire("k", wait=30)
            client.wait_queue("k", 1)
            for holder in (client.try_acquire("k").holders[0], client.try_acquire("k", wait=0.1).holders[0]):
                assert (holder.note, holder.traceparent) == ("nightly backup", TRACE)
                assert seconds(holder.held_for) >= 1
            assert history(daemon, "k")[0]["note"] == "nightly backup"
            waiting.cancel()


def test_a_single_loss_is_logged_with_its_trace(daemon, open_session):
    hold = open_session(client_name="worker\x1b[2J\x9b").acquire("k", max_hold=0.3, traceparent=TRACE)
    line = daemon.log.wait_for("a lock was lost")
    assert "key=default:k reason=max_hold" in line and TRACE in line and "worker" in line
    assert not {"\x1b", "\x9b"} & set(line) and hold.owner not in line


def test_a_loss_that_a_resume_finds_is_logged_without_an_age(store):
    with Daemon(store, "--no-grace") as daemon, RawSession(daemon.address, features=DEFAULT_FEATURES) as session:
        session.acquire("k")
        daemon.restart()
        assert holdfast(daemon.address, "force-release", "k", "--immediate").returncode == 0
        with RawSession(daemon.address, resumes=session) as resumed:
            assert len(resumed.opened.lost) == 1
            assert 'held_for="" ' in daemon.log.wait_for("a lock was lost")


def test_a_mass_loss_is_one_line(daemon, open_session):
    session = open_session()
    with session.batched():
        pending = [session.begin_acquire(f"k{number}") for number in range(1000)]
    for future in pending:
        future.result(TIMEOUT)
    session.close()
    assert "locks=1000" in daemon.log.wait_for("reasons=session_closed:1000")
    assert daemon.log.text().count("lost") == 1


def test_administrative_actions_are_audited_as_json_at_any_log_level(memory):
    with Daemon(memory, "--log-level=error") as daemon, RawSession(daemon.address) as session:
        session.acquire("k")
        reason = 'ticket "7"\nsecond line'
        holdfast(daemon.address, "force-release", "k", f"--note={reason}")
        record = audit_record(daemon, "force_release")
        assert {"outcome": "ok", "reason": reason, "key": "k", "holds_ended": "1"}.items() <= record.items()
        assert record["principal"] and "127.0.0.1" in record["peer"] and record["time"]

        holdfast(daemon.address, "close-session", "no-such-session", "--note=cleanup")
        record = audit_record(daemon, "close_session")
        assert (record["outcome"], record["reason"]) == ("failed", "cleanup") and "no such session" in record["error"]

        holdfast(daemon.address, "drain", "--limit=0s", "--note=kernel update")
        assert audit_record(daemon, "drain")["reason"] == "kernel update"
        until(lambda: daemon.program.process.poll() is not None, 15, "the daemon exits")
        assert daemon.log.wait_end().count('"level":"audit"') == 3
