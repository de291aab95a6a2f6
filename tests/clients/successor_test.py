# SPDX-License-Identifier: Apache-2.0
"""The tables of "Choosing a daemon" in docs/internals/library-contract.md, against scripted daemons."""

import pytest

from fake_daemon import NO_STORE, TOO_OLD
from framework.waiting import TIMEOUT, boot_now, until

SERVING = ["PENDING", "SERVING"]


def acquire_at(connect, first, *others, lease_ms=60_000, **options):
    """The others refuse the first open, which a slow client could send there."""
    for daemon in others:
        daemon.failure = NO_STORE
    client = connect(*(daemon.address for daemon in (first, *others)), ttl_ms=60_000, **options)
    client.call("acquire", "k", lease_ms=lease_ms)
    for daemon in others:
        daemon.failure = None
    return client


def hold(connect, first, *others, **options):
    """Returns the client and its stream. The short lease makes silence show soon, and a pong then leaves a minute to move."""
    client = acquire_at(connect, first, *others, lease_ms=4500, **options)
    stream = first.stream_of("k")
    until(lambda: stream.pongs, TIMEOUT, "the lease is extended")
    return client, stream


def await_resume(daemon):
    resume = until(lambda: daemon.resumes, 20, "the session resumes there")[0]
    assert [known.key for known in resume.open.resume.holds] == ["k"]
    return resume


def keep_reporting(daemon, call, status, is_over):
    until(lambda: daemon.report(call, status) or is_over(), 20, "the reports end")


@pytest.mark.rows("silent", "going away", "impaired")
@pytest.mark.parametrize(("problem", "refused", "accepted"), [
    ("silent", ["IMPAIRED"], ["PENDING"]),
    ("silent", [], [TOO_OLD]),
    ("going away", ["PENDING"], SERVING),
    ("going away", ["IMPAIRED"], ["own", "PENDING"]),
    ("going away", [], [TOO_OLD]),
    ("impaired", ["own", *SERVING], SERVING),
    ("impaired", ["PENDING"], [TOO_OLD]),
], ids=lambda value: value if isinstance(value, str) else "+".join(value))
def test_a_stream_is_left_only_for_its_successor(connect, fake, problem, refused, accepted):
    first, second = fake(), fake()

    def respond(script):
        second.probe_responses = []
        second.id = first.id if "own" in script else "second"
        second.probe_responses = [status for status in script if status != "own"]

    respond(refused)
    client, stream = hold(connect, first, second)
    {"silent": lambda: first.ignores.add("ping"), "going away": first.go_away, "impaired": lambda: first.report(stream, "IMPAIRED")}[problem]()
    until(lambda: len(second.probes) >= 2, 20, "the search goes on after the first response")
    assert not second.resumes and not stream.ended.is_set()
    assert (second.probes[0].requests[0].probe.key, second.probes[0].requests[0].probe.store_id) == ("k", b"store")
    respond(accepted)
    assert (await_resume(second) in second.probes) == (accepted != [TOO_OLD])
    assert stream.ended.wait(TIMEOUT) and client.call("check", "k")["held"]


@pytest.mark.rows("silent")
def test_an_unanswered_close_is_repeated_at_the_successor(connect, fake, driver):
    if driver.language == "dotnet":
        pytest.skip("its close has nothing to release, because it waits for the handles")
    first, second = fake(), fake()
    first.ignores.add("close")
    second.probe_responses = SERVING
    client = acquire_at(connect, first, second)
    closed = client.start("close")
    resume = await_resume(second)
    until(lambda: any(request.close for request in resume.requests), TIMEOUT, "close follows the resume")
    closed.result(TIMEOUT)


@pytest.mark.rows("impaired")
def test_a_session_that_cannot_move_takes_its_last_release_along(connect, fake):
    first, second = fake(), fake()
    client = acquire_at(connect, first, second, release_on_disconnect=True)
    second.probe_responses = SERVING
    first.replies["release"] = [{"error": NO_STORE}]
    first.report(first.stream_of("k"), "IMPAIRED")
    until(lambda: second.probes, 20, "the client has noticed")
    client.call("release", "k")
    assert [release.key for release in await_resume(second).commands("release")] == ["k"]


@pytest.fixture
def resuming(connect, fake):
    """A session whose daemon has ended, and whose resume at the second gets no response. Only the third responds to probes."""
    first, second, third = fake(), fake(), fake()
    second.ignores.add("open")
    third.probe_responses = ["PENDING"]
    acquire_at(connect, first, second, third)
    broken_at = boot_now()
    first.close()
    return broken_at, second, await_resume(second), third


@pytest.mark.rows("has had no response")
def test_a_resume_without_a_response_is_replaced_after_the_dial_timeout(resuming):
    broken_at, _, resume, third = resuming
    assert await_resume(third).opened_at - broken_at >= 0.95
    assert resume.ended.wait(TIMEOUT)


@pytest.mark.rows("has had a response")
def test_a_resume_is_replaced_a_second_after_its_last_progress(resuming):
    _, second, resume, third = resuming
    last = boot_now() + 1.5
    keep_reporting(second, resume, "PENDING", lambda: boot_now() >= last)
    assert await_resume(third).opened_at - last >= 0.9


@pytest.mark.rows("was last told")
def test_an_impaired_resume_is_replaced_only_by_a_serving_daemon(resuming):
    _, second, resume, third = resuming
    keep_reporting(second, resume, "IMPAIRED", lambda: len(third.probes) >= 2)
    assert not third.resumes
    third.probe_responses = SERVING
    keep_reporting(second, resume, "IMPAIRED", lambda: third.resumes)


@pytest.mark.rows("is at a daemon that was too old")
def test_a_resume_at_an_old_daemon_gets_its_share_of_the_connect_timeout(connect, fake):
    first, old, third = fake(), fake(), fake()
    old.probe_responses = [TOO_OLD]
    old.ignores.add("open")
    hold(connect, first, old, third, connect_timeout_ms=9000)
    first.ignores.add("ping")
    resume = await_resume(old)
    old.probe_responses, third.probe_responses = [], SERVING
    assert await_resume(third).opened_at - resume.opened_at >= 2  # of 3 s, which include connecting


def test_a_retry_reports_a_refusal_rather_than_an_absence(connect, fake, folder):
    daemon = fake()
    daemon.failure = NO_STORE
    addresses = [daemon.address, *(f"unix://{folder}/nothing{number}" for number in range(3))]
    calls = {op: connect(*addresses, connect_timeout_ms=4000).start(op, "k", **fields)
             for op, fields in {"inspect": {}, "acquire_sessionless": {}, "observe": {"until": "never"}}.items()}
    for op, call in calls.items():
        response = call.result(TIMEOUT)
        assert response["error"] == "unavailable" and NO_STORE.message in response["message"], op


def test_acquires_after_an_idle_time_go_to_the_successor(connect, fake):
    first, second = fake(), fake()
    client = acquire_at(connect, first, second)
    client.call("release", "k")
    second.probe_responses = SERVING
    first.report(first.stream_of("k"), "IMPAIRED")
    assert first.stream_of("k").ended.wait(20)
    client.call("acquire", "next")
    assert second.stream_of("next")


def test_the_first_open_gives_each_candidate_its_share_of_the_connect_timeout(connect, fake):
    silent, second = fake(), fake()
    silent.ignores.add("open")
    start = boot_now()
    connect(silent.address, second.address, connect_timeout_ms=6000).call("acquire", "k")
    assert second.stream_of("k").opened_at - start >= 2.9
