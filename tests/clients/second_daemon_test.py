# SPDX-License-Identifier: Apache-2.0
"""The table "Outcomes" of docs/internals/library-contract.md: what a call reports, and where it goes, when a daemon fails."""

import itertools
import subprocess

import pytest

from fake_daemon import NO_STORE
from framework.daemon import BIN, Daemon
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT, until


def only_the_first_opens(connect, first, second, **options):
    """A slow client could send its first open to the second."""
    second.failure = NO_STORE
    client = connect(first.address, second.address, **options)
    until(lambda: client.error("acquire", "warm") is None, TIMEOUT, "the session opens")
    second.failure, second.probe_responses = None, ["PENDING", "SERVING"]
    return client


@pytest.mark.rows("An attempt's outcome")
@pytest.mark.parametrize(("held_for_s", "outcomes"), [(0, {None, "unavailable"}), (3600, {"busy"})], ids=["own", "rival"])
def test_a_grant_whose_response_was_lost_is_not_reported_as_busy(connect, fake, held_for_s, outcomes):
    first, second = fake(), fake()
    first.features.clear()  # so the session ends with its daemon
    client = only_the_first_opens(connect, first, second, connect_timeout_ms=3000)
    client.call("release", "warm")
    first.ignores.add("acquire")
    call = client.start("acquire", "k")
    lost = until(lambda: [one for stream in first.called("Session") for one in stream.commands("acquire") if one.key == "k"], TIMEOUT, "it is sent")[0]
    if held_for_s or not lost.owner:  # a named owner would reenter its grant
        busy = {"outcome": "OUTCOME_NOT_ACQUIRED", "reason": "NOT_ACQUIRED_REASON_BUSY", "holders": [{"hold_id": "h", "held_for": {"seconds": held_for_s}}]}
        second.replies["acquire"] = [{"acquire": busy}] * 1000
    first.close()
    assert call.result(TIMEOUT).get("error") in outcomes
    assert {one.owner for one in second.stream_of("k").commands("acquire")} == {lost.owner}


@pytest.mark.rows("The wait ends during")
def test_a_wait_that_ends_during_an_outage_is_unavailable(connect, driver, stack, folder):
    redis = stack.enter_context(RedisServer(folder))
    daemon = stack.enter_context(Daemon(redis.url, "--no-grace"))
    client = connect(daemon.address, connect_timeout_ms=2000, ttl_ms=3000)
    until(lambda: client.error("acquire", "taken") is None, TIMEOUT, "the session opens")
    limit = {"wait_ms": 60_000, "deadline_ms": 3000} if driver.language == "go" else {"wait_ms": 1000}
    assert client.error("acquire", "taken", lock="second", **limit) != "unavailable"
    redis.kill()
    assert client.error("acquire", "free", **limit) == "unavailable"


@pytest.mark.rows("Silence shows")
def test_a_try_outlasts_the_time_that_silence_takes_to_show(connect, fake):
    first, second = fake(), fake()
    client = only_the_first_opens(connect, first, second, connect_timeout_ms=1000, ttl_ms=6000)
    first.ignores.update(("ping", "acquire", "open"))
    client.call("acquire", "k")
    assert second.stream_of("k")


@pytest.mark.rows("A lock moves")
def test_a_lock_that_leaves_a_direct_connection_has_a_ttl(connect, fake):
    local, remote = fake(), fake()
    local.direct = True
    client = only_the_first_opens(connect, local, remote)
    local.close()
    resumes = until(lambda: remote.resumes, TIMEOUT, "the session resumes")
    assert resumes[0].open.ttl.seconds, "a daemon keeps the TTL of the first resume"
    assert client.call("check", "warm")["held"]


@pytest.mark.rows("The local daemon")
def test_new_locks_return_to_the_local_daemon(connect, two_daemons):
    local, other = two_daemons
    names = (f"new{number}" for number in itertools.count())

    def serves(daemon, key):
        return key in subprocess.check_output([f"{BIN}/holdfast", f"--address={daemon.address}", "--json", "sessions"], text=True)

    def next_lock_is_local():
        client.call("acquire", key := next(names))
        is_local = serves(local, key)
        client.call("release", key)
        return is_local

    client = connect(local.address, other.address)
    client.call("acquire", "kept")
    local.kill()
    until(lambda: serves(other, "kept"), TIMEOUT, "the session moves")
    local.start()
    until(next_lock_is_local, TIMEOUT, "the client returns")
    assert client.call("check", "kept")["held"] and serves(other, "kept")
    client.call("release", "kept")
    client.call("acquire", "kept")
    assert serves(local, "kept")
