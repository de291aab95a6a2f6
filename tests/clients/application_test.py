# SPDX-License-Identifier: Apache-2.0
"""The rules for life inside an application, in the order of docs/internals/library-contract.md."""

import concurrent.futures
import contextlib
import signal

import grpc
import pytest
from holdfast.v1 import types_pb2

from daemon_calls import await_free, await_waiter, cli, state
from drivers import Client, Driver
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT, stays, until
from holding_relay import HoldingRelay

LONG = 20_000


def only(driver, *languages):
    if driver.language not in languages:
        pytest.skip("does not apply to this language")


def held(client, *locks):
    return all(client.call("check", lock)["held"] for lock in locks)


def stop(daemon):
    """Fails if a client makes the daemon wait for its drain limit."""
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait(8) == 0


def leave_unreleased(client, max_hold_ms):
    """Takes more locks than a resume can carry. Returns the keys that were taken last."""
    for prefix in "abc":
        assert client.call("burst", prefix=prefix, count=1400, max_hold_ms=max_hold_ms)["acquired"] == 1400
    return [f"c{number}" for number in range(0, 1400, 50)]


@pytest.mark.rows("Python", "Java, C++", "Go, Node", "C#")
def test_unrelated_jobs_on_one_thread_exclude_each_other(connect, daemon):
    assert connect(daemon.address).call("dispatch", "k", count=3)["acquired"] == 1
    await_free(daemon, "k")


def test_a_semaphore_counts_the_acquires_of_one_thread(connect, daemon):
    assert connect(daemon.address).call("dispatch", "k", count=5, limit=3)["acquired"] == 3
    await_free(daemon, "k")


def test_close_signals_running_work_and_keeps_its_key(connect, daemon):
    client = connect(daemon.address, ttl_ms=2000)
    client.call("enter", "work")
    client.call("acquire", "plain")
    client.call("close")
    assert client.call("await_loss", "work")["reason"] == "SESSION_CLOSED"
    assert not held(client, "work")
    await_free(daemon, "plain")
    assert client.error("acquire", "later") is not None
    stays(lambda: not state(daemon, "work").free, 2.5, "the key is kept for longer than the TTL")
    stop(daemon)
    daemon.start()
    assert not state(daemon, "work").free
    assert client.error("release", "work") == "lost"
    await_free(daemon, "work")


def test_a_forked_child_leaves_its_parents_lock_alone(connect, daemon, driver):
    only(driver, "python", "cpp")
    client = connect(daemon.address)
    client.call("acquire", "k")
    child = client.call("fork", "k")
    assert (child["held_in_child"], child["status"]) == (False, 0)
    client.call("acquire", "other")
    assert held(client, "k") and not state(daemon, "k").free
    client.call("release", "k")


def test_a_restart_that_outlasts_the_ttl_loses_nothing(connect, daemon):
    client = connect(daemon.address, ttl_ms=2000)
    term = client.call("campaign", "e", value="a")["tokens"]
    client.call("acquire", "k", "l")
    client.call("acquire", "released")
    waiter = client.start("acquire", "k", lock="b", wait_ms=50_000)
    await_waiter(daemon, "k")
    stop(daemon)
    release = client.start("release", "released")
    stays(lambda: held(client, "e", "k"), 2.5, "the locks are valid without a daemon")
    daemon.start()
    assert "error" not in release.result(TIMEOUT)
    await_free(daemon, "released")
    stop(daemon)
    daemon.start()
    await_waiter(daemon, "k")
    assert held(client, "e", "k") and [state(daemon, "e").fencing_token] == term
    client.call("release", "k")
    assert "tokens" in waiter.result(10)


def test_waiters_keep_their_order_in_a_move(connect, two_daemons):
    first, second = two_daemons
    holder = connect(second.address)
    holder.call("campaign", "e", value="holder")
    early = connect(first.address, second.address).start("campaign", "e", value="early")
    await_waiter(first, "e")
    # A resume shifts a waiter's place by the time that it takes to connect.
    until(lambda: state(first, "e").waiters[0].waiting_for.seconds >= 1, TIMEOUT, "the first waiter has a lead")
    late = connect(second.address).start("campaign", "e", value="late")
    until(lambda: len(state(second, "e").waiters) == 2, TIMEOUT, "both wait")
    stop(first)
    until(lambda: [waiter.note for waiter in state(second, "e").waiters] == ["early", "late"], TIMEOUT, "both wait at one daemon")
    holder.call("release", "e")
    assert "tokens" in early.result(20) and not late.done()


@pytest.mark.parametrize("moment", ["before", "during", "after"])
def test_a_killed_client_is_freed_at_once_around_a_drain(driver, stack, two_daemons, moment):
    first, second = two_daemons
    victim = stack.enter_context(contextlib.closing(Driver(driver.language)))
    client = Client(victim)
    client.call("connect", addresses=[first.address, second.address], ttl_ms=60_000, connect_timeout_ms=30_000)
    client.call("acquire", "k")
    if moment == "during":
        victim.process.send_signal(signal.SIGSTOP)
        cli(first, "drain")
    elif moment == "after":
        stop(first)
        client.call("acquire", "moved")
        client.call("release", "moved")  # a request after `opened` confirms the resume
        assert held(client, "k")
    victim.close()
    await_free(second, "k")


def test_a_moved_session_has_no_grace(connect, daemon):
    client = connect(daemon.address, release_on_disconnect=True)
    client.call("acquire", "k")
    stop(daemon)
    daemon.start()
    client.call("acquire", "moved")
    daemon.kill()
    assert client.start("await_loss", "k").result(6)["reason"] == "SESSION_CLOSED"


def test_locks_end_on_the_clients_clock_if_no_daemon_returns(connect, daemon):
    client = connect(daemon.address, ttl_ms=2000, connect_timeout_ms=2000)
    client.call("acquire", "k", lease_ms=3000)
    stop(daemon)
    assert client.start("await_loss", "k").result(6)["reason"] in ("LEASE_EXPIRED", "SESSION_CLOSED")
    assert client.error("acquire", "other") == "unavailable"
    daemon.start()
    client.call("acquire", "k", lock="b", wait_ms=LONG)


def test_an_acquire_during_a_move_keeps_its_timeout(connect, daemon):
    client = connect(daemon.address, connect_timeout_ms=2000)
    client.call("acquire", "k", lease_ms=60_000)
    stop(daemon)
    assert client.start("acquire", "other").result(20).get("error") == "unavailable"
    daemon.start()
    client.call("release", "k")
    await_free(daemon, "k", "other")


def test_a_close_during_a_move_releases(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire", "k")
    stop(daemon)
    closed = client.start("close")
    daemon.start()
    closed.result(TIMEOUT)
    await_free(daemon, "k")


def test_a_session_too_large_to_move_stays_until_it_is_done(connect, two_daemons):
    first, second = two_daemons
    client = connect(first.address, second.address)
    client.call("acquire", "k")
    leave_unreleased(client, max_hold_ms=170_000)
    cli(first, "drain")
    client.call("acquire", "new")
    assert held(client, "k") and first.program.process.poll() is None
    client.call("close")
    assert first.program.wait(30) == 0


def test_a_slow_loss_callback_delays_no_heartbeat(connect, daemon, driver):
    only(driver, "python", "java", "go", "cpp", "dotnet")
    client = connect(daemon.address, ttl_ms=2000)
    client.call("acquire", "other")
    client.call("acquire", "k", max_hold_ms=1500)
    client.call("await_loss", "k", stall_ms=3500)
    stays(lambda: not state(daemon, "other").free, 3, "the session lives")
    client.call("release", "other")


@pytest.mark.parametrize("keys", [["k"], ["k", "l"]], ids=["one key", "two keys"])
def test_a_grant_that_crosses_a_cancel_leaves_no_minimum_hold(connect, daemon, proxy, keys):
    client = connect(f"unix://{proxy.path}")
    client.call("acquire", "connected")
    with proxy.delaying_answers():
        call = client.start("acquire", *keys, min_hold_ms=120_000, cancel_after_us=500_000)
        concurrent.futures.wait([call], timeout=3)
    assert call.result(TIMEOUT).get("error") == "cancelled"
    await_free(daemon, *keys)


def test_a_cancelled_grant_whose_response_was_lost_leaves_no_minimum_hold(connect, daemon, proxy):
    client = connect(f"unix://{proxy.path}", reconnect_grace_ms=LONG)
    client.call("acquire", "connected")
    proxy.lose_answers()
    call = client.start("acquire", "k", min_hold_ms=120_000, cancel_after_us=500_000)
    concurrent.futures.wait([call], timeout=3)
    proxy.cut()
    assert call.result(TIMEOUT).get("error") == "cancelled"
    await_free(daemon, "k")


def test_expired_locks_have_no_place_in_a_resume(connect, daemon):
    client = connect(daemon.address)
    client.call("campaign", "e", value="a")
    last = leave_unreleased(client, max_hold_ms=4000)
    await_free(daemon, *last)
    client.call("acquire", last[0])
    stop(daemon)
    daemon.start()
    client.call("release", "e")
    await_free(daemon, "e")


def test_reentry_needs_no_daemon(connect, daemon):
    client = connect(daemon.address, ttl_ms=60_000)
    tokens = client.call("enter", "k")["tokens"]
    daemon.program.stop()
    try:
        assert client.start("inside", "k", wait_ms=0).result(5).get("tokens") == tokens
    finally:
        daemon.program.go_on()
    assert held(client, "k") and not state(daemon, "k").free
    client.call("release", "k")
    await_free(daemon, "k")


def test_opposite_orders_are_a_deadlock(connect, daemon):
    client = connect(daemon.address)
    for key in "ab":
        client.call("enter", key)
    calls = {client.start("inside", inner, lock=outer, wait_ms=50_000): outer for outer, inner in ("ab", "ba")}
    (refused,), (waiting,) = concurrent.futures.wait(calls, timeout=20, return_when=concurrent.futures.FIRST_COMPLETED)
    assert refused.result().get("error") == "busy"
    client.call("release", calls[refused])
    assert "tokens" in waiting.result(20)
    client.call("release", calls[waiting])
    await_free(daemon, "a", "b")


@pytest.mark.parametrize("wait_ms", [0, LONG])
def test_a_borrowed_owner_with_a_lost_hold_gives_way_to_a_new_one(stack, connect, daemon, wait_ms):
    relay = stack.enter_context(contextlib.closing(HoldingRelay(daemon.address)))
    client = connect(relay.address)
    relay.errors[client.call("enter", "outer")["owner"]] = types_pb2.Error(
        code=grpc.StatusCode.FAILED_PRECONDITION.value[0], reason=types_pb2.ERROR_REASON_LEASE_EXPIRED, field="owner",
        message="the owner's hold of this key was lost meanwhile")
    assert client.error("inside", "k", lock="outer", wait_ms=wait_ms) is None
    assert relay.refused == ["k"]
    client.call("release", "outer")
    await_free(daemon, "outer", "k")


@pytest.mark.parametrize("grace", [0, LONG])
def test_a_hot_key_does_not_fail_the_others(connect, daemon, grace):
    client = connect(daemon.address, reconnect_grace_ms=grace)
    client.call("acquire", "hot")
    crowd = client.start("crowd", "hot", count=2500)
    await_waiter(daemon, "hot", 100)
    stays(lambda: state(daemon, "hot").queue_length <= 128, 1.5, "the excess waits in the client")
    client.call("acquire", "other")
    assert client.error("acquire", "hot", lock="try") == "busy"
    assert client.error("acquire", "hot", lock="timed", wait_ms=100) == "busy"
    assert client.error("acquire", "hot", lock="cancelled", wait_ms=LONG, cancel_after_us=50_000) == "cancelled"
    client.call("release", "hot")
    while not crowd.done():  # a loaded machine needs over a minute for all of them
        token = state(daemon, "hot").fencing_token
        until(lambda last=token: concurrent.futures.wait([crowd], 1).done or state(daemon, "hot").fencing_token != last,
              TIMEOUT, "the key is handed on")
    assert crowd.result().get("acquired") == 2500


def test_another_librarys_option_name_is_an_error(connect, daemon, driver):
    only(driver, "python", "node")
    option = {"python": "leaseMs", "node": "lease"}[driver.language]
    assert connect(daemon.address).error("acquire", "k", extra={option: 5000}) == "invalid_argument"
    assert Client(driver).error("connect", extra={"adresses": [daemon.address]}) == "invalid_argument"
    assert state(daemon, "k").free


@pytest.mark.windows
def test_no_daemon_says_how_to_start_one(connect, folder):
    response = connect(f"unix://{folder}/nothing", connect_timeout_ms=300).start("acquire", "k").result(TIMEOUT)
    assert response["error"] == "unavailable"
    assert all(word in response["message"] for word in (f"{folder}/nothing", "holdfastd", "HOLDFAST_ADDRESS"))


def test_an_observer_does_not_scan_redis(connect, stack, folder):
    redis = stack.enter_context(RedisServer(folder))
    client = connect(stack.enter_context(Daemon(redis.url, "--no-grace")).address)
    client.call("campaign", "e", value="a")
    redis.client.config_resetstat()
    client.call("observe", "e", until="a")
    assert "cmdstat_scan" not in redis.client.info("commandstats")


def test_a_deposed_leader_is_not_announced_again(connect, daemon, proxy):
    leader, observer = connect(daemon.address), connect(f"unix://{proxy.path}")
    leader.call("campaign", "e", value="a")
    observed = observer.start("observe", "e", until="b")
    observer.call("observe", "e", until="a")
    cli(daemon, "force-release", "e")
    leader.call("await_loss", "e")
    proxy.cut()
    stays(lambda: not state(daemon, "e").free, 2, "the deposed leader is listed while the observer reconnects")
    assert leader.error("release", "e") == "lost"
    leader.call("campaign", "e", lock="b", value="b")
    assert observed.result(20)["values"] in (["a", "b"], ["b"])
