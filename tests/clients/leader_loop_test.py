# SPDX-License-Identifier: Apache-2.0
"""Rule 13 of docs/internals/library-contract.md."""

import signal

import pytest

from daemon_calls import await_free, await_waiter, cli, state
from framework.access import PolicyFile, by_token, rule, token_of
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT, stays, until


def await_term(client, number, loop="e"):
    term = until(lambda: (now := client.call("term", loop))["started"] >= number and now, TIMEOUT, f"term {number} begins")
    assert (term["started"], term["running"]) == (number, 1)
    return term["tokens"]


def await_stopping(client, loop="e"):
    until(lambda: client.call("term", loop)["stopping"], TIMEOUT, "the work is cancelled")


def keeps_key(daemon, loop):
    stays(lambda: not state(daemon, "e").free and not loop.done(), 1, "the key is kept while the work runs")


def end(client, loop, name="e"):
    client.call("finish", name)
    assert "error" not in loop.result(TIMEOUT)


@pytest.mark.rows("the work returns or fails", "it still leads, and the work returned")
@pytest.mark.windows
def test_work_that_returns_resigns_for_the_next_candidate(connect, daemon):
    first, second = connect(daemon.address), connect(daemon.address)
    leading = first.start("lead", "e", value="a")
    tokens = await_term(first, 1)
    assert [(holder.note, [holder.fencing_token]) for holder in state(daemon, "e").holders] == [("a", tokens)]
    waiting = second.start("lead", "e", value="b")
    await_waiter(daemon, "e")
    assert second.call("term", "e")["started"] == 0 and not first.call("term", "e")["stopping"]
    end(first, leading)
    assert await_term(second, 1) > tokens
    end(second, waiting)
    assert state(daemon, "e").free and first.call("term", "e")["started"] == 1


@pytest.mark.rows("the work returns or fails", "it still leads, and the work raised")
def test_work_that_raises_resigns_and_ends_the_loop(connect, daemon):
    client = connect(daemon.address)
    loop = client.start("lead", "e", value="a")
    await_term(client, 1)
    client.call("finish", "e", fail=True)
    assert "the work failed" in loop.result(TIMEOUT)["message"]
    assert state(daemon, "e").free


@pytest.mark.parametrize("fail", [False, True])
@pytest.mark.rows("the term is lost", "the validity check fails")
def test_a_loss_stops_the_work_and_the_next_term_waits_for_it(connect, daemon, fail):
    client = connect(daemon.address)
    loop = client.start("lead", "e", value="a")
    tokens = await_term(client, 1)
    cli(daemon, "force-release", "e")
    await_stopping(client)
    keeps_key(daemon, loop)
    assert client.call("term", "e")["started"] == 1
    client.call("finish", "e", fail=fail)
    assert await_term(client, 2) > tokens
    assert not client.call("term", "e")["stopping"]
    end(client, loop)


@pytest.mark.rows("the term is lost")
def test_a_resigned_term_stops_the_work_and_the_loop_goes_on(connect, daemon, driver):
    client = connect(daemon.address)
    loop = client.start("lead", "e", value="a")
    tokens = await_term(client, 1)
    client.call("resign", "e")
    if driver.language != "python":  # its driver uses asyncio
        await_stopping(client)
    client.call("finish", "e")
    assert await_term(client, 2) > tokens
    end(client, loop)


@pytest.mark.rows("the loop was cancelled", "the validity check fails")
def test_the_error_of_stopped_work_is_logged(own_driver, daemon):
    client = own_driver.connect(daemon.address)
    loop = client.start("lead", "e", value="a")
    for term, stop in enumerate((lambda: cli(daemon, "force-release", "e"), lambda: client.call("cancel", "e")), 1):
        await_term(client, term)
        logged = own_driver.log.read_text().count("the work failed")
        stop()
        await_stopping(client)
        client.call("finish", "e", fail=True)
        until(lambda before=logged: own_driver.log.read_text().count("the work failed") > before, 20, "the error is logged")
    assert loop.result(TIMEOUT).get("error") in (None, "cancelled")


def test_two_loops_of_one_client_never_overlap(connect, daemon):
    client = connect(daemon.address)
    first = client.start("lead", "e", value="a")
    await_term(client, 1)
    second = client.start("lead", "e", lock="b", value="b")
    await_waiter(daemon, "e")
    cli(daemon, "force-release", "--immediate", "e")
    await_stopping(client)
    stays(lambda: client.call("term", "b")["started"] == 0, 1, "the new term waits for the old one's work")
    client.call("cancel", "e")
    client.call("finish", "e")
    await_term(client, 1, "b")
    assert first.result(TIMEOUT).get("error") in (None, "cancelled")
    end(client, second, "b")


@pytest.mark.rows("the loop is cancelled", "the loop was cancelled")
def test_cancelling_resigns_after_the_work_has_stopped(connect, daemon):
    client = connect(daemon.address)
    loop = client.start("lead", "e", value="a")
    await_term(client, 1)
    client.call("cancel", "e")
    await_stopping(client)
    keeps_key(daemon, loop)
    client.call("finish", "e")
    assert loop.result(TIMEOUT).get("error") in (None, "cancelled")
    await_free(daemon, "e")


def test_cancelling_withdraws_a_candidate(connect, daemon):
    client = connect(daemon.address)
    client.call("campaign", "e", lock="other", value="other")
    loop = client.start("lead", "e", value="a")
    await_waiter(daemon, "e")
    client.call("cancel", "e")
    assert loop.result(20).get("error") in (None, "cancelled")
    until(lambda: state(daemon, "e").queue_length == 0, 20, "the candidate has left")
    assert client.call("term", "e")["started"] == 0


@pytest.mark.rows("the client is closed", "a wrong argument")
def test_close_ends_the_loops_and_keeps_the_key_for_the_work(connect, daemon):
    client = connect(daemon.address)
    leading = client.start("lead", "e", value="a")
    await_term(client, 1)
    waiting = client.start("lead", "e", lock="b", value="b")
    await_waiter(daemon, "e")
    client.call("close")
    assert "error" in waiting.result(20)
    await_stopping(client)
    keeps_key(daemon, leading)
    client.call("finish", "e")
    assert "error" in leading.result(20)
    await_free(daemon, "e")


def test_it_waits_for_a_daemon_that_is_not_up_yet(connect, daemon):
    daemon.kill()
    client = connect(daemon.address, connect_timeout_ms=1000)
    loop, cancelled = client.start("lead", "e", value="a"), client.start("lead", "f", value="a")
    stays(lambda: not loop.done() and not cancelled.done(), 3, "the loops outlast the connect timeout")
    client.call("cancel", "f")
    assert cancelled.result(20).get("error") in (None, "cancelled")
    daemon.start()
    await_term(client, 1)
    end(client, loop)


def test_a_term_survives_a_planned_restart(connect, daemon):
    client = connect(daemon.address)
    loop = client.start("lead", "e", value="a")
    tokens = await_term(client, 1)
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait(8) == 0
    daemon.start()
    client.call("acquire", "moved")
    assert await_term(client, 1) == tokens and not client.call("term", "e")["stopping"]
    end(client, loop)


def test_it_leads_again_after_a_daemon_crash_and_a_store_outage(connect, stack, folder):
    redis = stack.enter_context(RedisServer(folder))
    daemon = stack.enter_context(Daemon(redis.url, "--no-grace"))
    client = connect(daemon.address, connect_timeout_ms=1000, release_on_disconnect=True)
    loop = client.start("lead", "e", value="a")
    await_term(client, 1)
    daemon.kill()
    await_stopping(client)
    redis.client.delete(*redis.client.keys("holdfast:*"))  # instead of waiting for the lease
    redis.stop()
    try:
        client.call("finish", "e")
        daemon.start(ready=False)
        stays(lambda: not loop.done() and client.call("term", "e")["started"] == 1, 3, "the loop waits for the store")
    finally:
        redis.go_on()
    await_term(client, 2)
    end(client, loop)


@pytest.mark.rows("a wrong argument")
def test_only_permanent_errors_end_the_loop(connect, stack, folder):
    policy = PolicyFile(folder, {"ann": by_token("ann", holds=1)}, [rule("ann", "acquire", prefix="e")])
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", policy.option))
    client = connect(daemon.address, token=token_of("ann"))
    assert client.error("lead", "", lock="empty", value="a") == "invalid_argument"
    assert client.error("lead", "e", lock="long", value="a" * 2000) == "invalid_argument"
    assert client.error("lead", "other", value="a") == "permission_denied"
    assert connect(daemon.address, token="unknown").error("lead", "e", value="a") == "unauthenticated"
    client.call("acquire", "exhausts the quota")
    loop = client.start("lead", "e", value="a")
    stays(lambda: not loop.done(), 1, "the loop outlasts the quota")
    client.call("release", "exhausts the quota")
    await_term(client, 1)
    end(client, loop)
