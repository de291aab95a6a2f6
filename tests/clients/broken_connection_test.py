# SPDX-License-Identifier: Apache-2.0
"""Rule 4 of docs/internals/library-contract.md: a session outlives its connection, and a dead client's keys are still freed."""

import concurrent.futures
import contextlib
import os
import random
import signal
import time

import pytest

from counter_test import Counter
from daemon_calls import await_free, await_waiter, state
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT, stays, until

MINUTE = 60_000


def held(client, *locks):
    return all(client.call("check", lock)["held"] for lock in locks)


@contextlib.contextmanager
def frozen(driver):
    driver.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        driver.process.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("store", ["embedded", "redis"])
def test_random_kills_and_cuts_lose_no_update_and_no_lock(connect, stack, folder, daemon, proxy, store):
    seed = int(os.environ.get("SEED") or random.randrange(2**32))
    print(f"SEED={seed}")
    chance = random.Random(seed)
    if store == "redis":
        daemon.kill()
        daemon = stack.enter_context(Daemon(stack.enter_context(RedisServer(folder)).url, "--no-grace", listen=daemon.address))
    clients = [connect(address) for address in (daemon.address, f"unix://{proxy.path}") * 2]
    keepers = {"direct": clients[0], "relayed": clients[1]}  # the other two are idle between their turns
    tokens = {key: client.call("acquire", key)["tokens"] for key, client in keepers.items()}
    counter = Counter(clients)
    pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(clients)))
    stack.callback(counter.stop.set)
    running = [pool.submit(counter.work, client) for client in clients]

    def await_progress():
        before = dict(counter.increments)
        until(lambda: any(future.done() for future in running) or all(counter.increments[client] > before[client] for client in clients),
              15, "every client gets a turn, long before an orphaned hold would expire")

    await_progress()
    for _ in range(5):
        for fault in chance.sample([daemon.restart, proxy.cut, proxy.cut], 3):
            time.sleep(chance.uniform(0, 0.15))
            fault()
        await_progress()
    counter.stop.set()
    for future in running:
        future.result()
    assert counter.value == sum(counter.increments.values())
    assert counter.tokens == sorted(set(counter.tokens))
    for key, client in keepers.items():
        assert held(client, key) and [state(daemon, key).fencing_token] == tokens[key]
    await_free(daemon, "counter")


@pytest.mark.rows("from another host")
def test_commands_in_flight_at_a_cut_run_once(connect, daemon, proxy):
    client = connect(f"unix://{proxy.path}")
    client.call("acquire", "old")
    owner = client.call("acquire", "outer", heartbeat_ms=MINUTE)["owner"]
    proxy.lose_answers()
    calls = [client.start("release", "old"), client.start("acquire", "a", "b"), client.start("heartbeat", "outer"),
             client.start("acquire", "outer", lock="inner", owner=owner, lease_ms=MINUTE)]
    until(lambda: state(daemon, "old").free and not state(daemon, "b").free and state(daemon, "outer").holders[0].hold_count == 2,
          20, "the commands have run")
    proxy.cut()
    assert [call.result(TIMEOUT).get("error") for call in calls] == [None] * 4
    client.call("release", "inner")
    assert not state(daemon, "outer").free
    for lock in ("outer", "a"):
        client.call("release", lock)
    await_free(daemon, "outer", "a", "b")


@pytest.mark.parametrize("then", ["goes on", "closes"])
@pytest.mark.parametrize("store", ["embedded", "redis"])
def test_a_cancelled_grant_of_a_killed_daemon_is_undone(connect, stack, folder, daemon, proxy, store, then):
    if store == "redis":
        daemon.kill()
        daemon = stack.enter_context(Daemon(stack.enter_context(RedisServer(folder)).url, "--no-grace", listen=daemon.address))
    client = connect(f"unix://{proxy.path}", ttl_ms=MINUTE)
    client.call("acquire", "connected")
    proxy.lose_answers()
    proxy.lead_to(f"{folder}/nothing")
    calls = [client.start("acquire", *keys, wait_ms=MINUTE, cancel_after_us=2_000_000) for keys in (["k"], ["a", "b"])]
    until(lambda: not any(state(daemon, key).free for key in "kab"), TIMEOUT, "the keys are granted")
    daemon.restart()
    assert [call.result(TIMEOUT).get("error") for call in calls] == ["cancelled"] * 2
    last = client.start("close") if then == "closes" else client.start("acquire", "resumed")
    proxy.lead_to(daemon.address.removeprefix("unix://"))
    assert "error" not in last.result(TIMEOUT)
    await_free(daemon, "k", "a", "b")


@pytest.mark.rows("on a [direct")
def test_twelve_seconds_without_a_daemon_lose_nothing_on_a_direct_connection(connect, daemon):
    client = connect(daemon.address)
    tokens = client.call("acquire", "k")["tokens"]
    waiter = client.start("acquire", "k", lock="b", wait_ms=MINUTE)
    await_waiter(daemon, "k")
    loss = client.start("await_loss", "k")
    client.call("enter", "ends")
    client.call("acquire", "progresses", heartbeat_ms=MINUTE)
    daemon.kill()
    meanwhile = [client.start("release", "ends"), client.start("heartbeat", "progresses")]
    assert not concurrent.futures.wait([loss, waiter], timeout=12).done
    daemon.start()
    assert [call.result(TIMEOUT).get("error") for call in meanwhile] == [None, None]
    await_free(daemon, "ends")
    await_waiter(daemon, "k")
    assert held(client, "k") and [state(daemon, "k").fencing_token] == tokens
    client.call("release", "k")
    assert "tokens" in waiter.result(20)


@pytest.mark.parametrize("delay", [4.7, 5.5], ids=["just within the TTL", "after the TTL"])
def test_a_resume_that_is_accepted_late_is_repeated(connect, fake, delay):
    """A daemon with socket activation reads the resume only when it has started."""
    daemons = fake(), fake()
    client = connect(*(daemon.address for daemon in daemons), ttl_ms=5000)
    client.call("acquire", "k")
    client.call("acquire", "forced")
    for daemon in daemons:
        daemon.ignores = {"open"}
    next(daemon for daemon in daemons if daemon.called("Session")).stream_of("k").say(detached={})
    until(lambda: any(daemon.resumes for daemon in daemons), TIMEOUT, "the session resumes")
    slow, other = daemons if daemons[0].resumes else reversed(daemons)
    late = slow.resumes[0]
    time.sleep(delay)
    slow.ignores = set()
    slow.accept(late, lost=[{"hold_id": "forced", "reason": "LOSS_REASON_FORCED"}])
    until(lambda: slow.resumes[-1].pongs, TIMEOUT, "a resume is confirmed")
    assert held(client, "k") and not late.commands("ping") and not other.resumes
    assert client.call("await_loss", "forced")["reason"] == "FORCED"


@pytest.mark.parametrize("fault", ["a cut behind a relay", "a frozen direct daemon"])
@pytest.mark.rows("from another host")
def test_only_the_break_of_a_direct_connection_outlasts_the_ttl(connect, daemon, proxy, folder, fault):
    client = connect(f"unix://{proxy.path}" if "relay" in fault else daemon.address, ttl_ms=2000)
    client.call("acquire", "k")
    if "relay" in fault:
        proxy.lead_to(f"{folder}/nothing")
        proxy.cut()
    else:
        daemon.program.stop()
    assert client.start("await_loss", "k").result(8)["reason"] == "SESSION_CLOSED"
    daemon.program.go_on()


def test_a_session_leaves_a_frozen_daemon_in_time(connect, two_daemons):
    first, second = two_daemons
    client = connect(first.address, second.address, ttl_ms=4000)
    client.call("acquire", "k")
    first.program.stop()
    client.call("acquire", "moved", wait_ms=MINUTE)
    client.call("release", "k")
    await_free(second, "k")


@pytest.mark.parametrize("listen", ["unix://{}/direct", "127.0.0.1:0"], ids=["unix socket", "loopback"])
@pytest.mark.rows("on a [direct")
def test_a_killed_direct_client_is_freed_at_once(own_driver, stack, folder, listen):
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", listen=listen.format(folder)))
    own_driver.connect(daemon.address, ttl_ms=MINUTE).call("acquire", "k")
    own_driver.close()
    await_free(daemon, "k")


@pytest.mark.parametrize("through", ["unix socket", "loopback"])
@pytest.mark.rows("from another host", "with `release_on_disconnect`")
def test_a_killed_client_behind_a_relay_is_freed_after_its_ttl(own_driver, daemon, proxy, relay, through):
    address = relay.address if through == "loopback" else f"unix://{proxy.path}"
    own_driver.connect(address, ttl_ms=MINUTE).call("acquire", "long")
    own_driver.connect(address, ttl_ms=MINUTE, release_on_disconnect=True).call("acquire", "at once")
    own_driver.connect(address, ttl_ms=2000).call("acquire", "short")
    own_driver.close()
    await_free(daemon, "at once", "short")
    stays(lambda: not state(daemon, "long").free, 0.5, "the key waits for the TTL")


@pytest.mark.rows("with `reconnect_grace`")
def test_a_killed_client_with_a_grace_is_freed_after_the_longer_of_grace_and_ttl(own_driver, daemon):
    for key, (grace, ttl) in {"grace": (MINUTE, 2000), "ttl": (2000, MINUTE), "short": (3000, 3000)}.items():
        own_driver.connect(daemon.address, reconnect_grace_ms=grace, ttl_ms=ttl).call("acquire", key)
    own_driver.close()
    await_free(daemon, "short")
    stays(lambda: not state(daemon, "grace").free and not state(daemon, "ttl").free, 0.5, "the other keys are kept")


@pytest.mark.rows("with `release_on_disconnect`")
def test_a_break_at_a_daemon_without_the_resume_feature_is_a_loss(connect, fake):
    old, other = fake(), fake()
    old.features = set()
    client = connect(old.address, other.address, ttl_ms=10 * MINUTE)
    client.call("acquire", "k")
    old.close()
    assert client.start("await_loss", "k").result(20)["reason"] == "SESSION_CLOSED" and not other.resumes


def test_a_frozen_direct_client_is_freed_after_its_ttl(connect, daemon, driver):
    client = connect(daemon.address, ttl_ms=2000)
    client.call("acquire", "k", lease_ms=MINUTE)
    with frozen(driver):
        await_free(daemon, "k")
    assert not held(client, "k")
    assert client.error("release", "k") == "lost"


def test_a_stalled_client_with_ttl_0_keeps_its_key_until_it_releases(connect, daemon, driver):
    client = connect(daemon.address, ttl_ms=0)
    tokens = client.call("acquire", "k", lease_ms=3000)["tokens"]

    def kept():
        return [holder.fencing_token for holder in state(daemon, "k").holders] == tokens

    with frozen(driver):
        stays(kept, 3.5, "the key is kept beyond its lease")
    assert client.call("await_loss", "k")["reason"] == "LEASE_EXPIRED"
    daemon.restart()
    stays(kept, 4, "the resume keeps the key for another lease")
    assert not held(client, "k")
    assert client.error("release", "k") == "lost"
    await_free(daemon, "k")


def test_a_close_during_a_break_releases(connect, daemon, proxy, folder):
    client = connect(f"unix://{proxy.path}", ttl_ms=MINUTE)
    client.call("acquire", "k")
    proxy.lead_to(f"{folder}/nothing")
    proxy.cut()
    closed = client.start("close")
    stays(lambda: not state(daemon, "k").free, 1, "the break releases nothing")
    proxy.lead_to(daemon.address.removeprefix("unix://"))
    assert "error" not in closed.result(TIMEOUT)
    await_free(daemon, "k")


def test_a_close_that_is_lost_in_a_break_is_sent_again(connect, daemon, relay):
    client = connect(relay.address, ttl_ms=MINUTE)
    client.call("acquire", "k")
    relay.breaks_at_close = True
    client.call("close")
    until(lambda: not relay.breaks_at_close, TIMEOUT, "the first close is lost")
    await_free(daemon, "k")


def test_a_goaway_keeps_locks_and_queue_positions(connect, daemon, relay):
    client, other = connect(relay.address), connect(daemon.address)
    tokens = client.call("acquire", "k")["tokens"]
    other.call("campaign", "e", value="holder")
    early = client.start("campaign", "e", value="early")
    await_waiter(daemon, "e")
    # A resume shifts a waiter's position by the time that it takes to connect.
    until(lambda: state(daemon, "e").waiters[0].waiting_for.seconds >= 1, TIMEOUT, "the first waiter has a lead")
    late = other.start("campaign", "e", lock="late", value="late")
    await_waiter(daemon, "e", 2)
    sessions = list(relay.opened)  # the campaign can have its own
    with relay.reloading():
        until(lambda: set(relay.opened[len(sessions):]) >= set(sessions), 8, "every session resumes before the old connection is closed")
    await_waiter(daemon, "e", 2)
    client.call("acquire", "new")
    assert held(client, "k") and [state(daemon, "k").fencing_token] == tokens
    other.call("release", "e")
    assert "tokens" in early.result(20) and not late.done()


def test_a_sessionless_waiter_keeps_its_queue_entry_after_a_goaway(connect, daemon, relay):
    holder = connect(daemon.address)
    holder.call("acquire", "k")
    waiter = connect(relay.address).start("acquire_sessionless", "k", wait_ms=MINUTE)
    await_waiter(daemon, "k")
    with relay.reloading():
        stays(lambda: relay.unary_methods.count("Acquire") == 1, 6, "the call outlasts a probe and its timeout")
        holder.call("release", "k")
        assert "tokens" in waiter.result(20)


def test_a_session_that_cannot_move_takes_no_new_locks_after_a_goaway(connect, relay):
    client = connect(relay.address, release_on_disconnect=True)
    client.call("acquire", "old")
    with relay.reloading():
        until(lambda: client.call("nest", "probe") and len(set(relay.opened)) > 1, 8, "new acquires use a new session")
        client.call("acquire", "new")
        assert held(client, "old")
    assert client.call("await_loss", "old")["reason"] == "SESSION_CLOSED"
    client.call("release", "new")


def test_a_resume_at_another_store_says_so(connect, stack, folder, daemon):
    other = stack.enter_context(Daemon(f"memory:{folder}/other"))
    client = connect(daemon.address, other.address)
    client.call("acquire", "k")
    daemon.kill()
    loss = client.call("await_loss", "k")
    assert loss["reason"] == "OTHER_STORE" and "another store" in loss["message"]
    assert state(other, "k").free


def test_a_lock_is_reclaimed_from_its_grant_if_daemon_and_redis_both_forget_it(connect, stack, folder):
    redis = stack.enter_context(RedisServer(folder))
    first = stack.enter_context(Daemon(redis.url, "--no-grace", listen=f"unix://{folder}/daemon"))
    client = connect(first.address)
    tokens = client.call("acquire", "k", note="mine")["tokens"]
    until(lambda: state(first, "k").holders[0].held_for.seconds >= 2, TIMEOUT, "the lock has an age")
    first.kill()
    redis.restart()
    second = stack.enter_context(Daemon(redis.url, listen=first.address, ready=False))
    until(lambda: redis.client.exists("holdfast:default:k"), 15, "the lock is reclaimed")
    assert [(holder.note, [holder.fencing_token]) for holder in state(second, "k").holders] == [("mine", tokens)]
    assert state(second, "k").holders[0].held_for.seconds >= 2
    assert held(client, "k")
    client.call("release", "k")
