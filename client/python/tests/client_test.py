# SPDX-License-Identifier: Apache-2.0
"""What is specific to Python, against the daemon in HOLDFAST_ADDRESS."""

import asyncio
import contextlib
import pickle
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from helpers import ROOT, force, lose, python, until
from opentelemetry import trace

import holdfast
from holdfast._request import Request


def test_threads_that_share_a_scope_exclude_each_other(client, key):
    scope, counter = client.lock(key), [0]

    def increment(_):
        with scope:
            seen = counter[0]
            time.sleep(0.001)
            counter[0] = seen + 1

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(increment, range(40)))
        list(pool.map(scope(increment), range(40)))
    assert counter == [80]
    with pytest.raises(TypeError):
        scope(asyncio.sleep)


def test_other_calls_go_through_an_overridden_acquire(key):
    class Prefixed(holdfast.Client):
        def acquire(self, key, **options):
            return super().acquire(f"tenant/{key}", **options)

    with Prefixed() as client, client.lock(key) as lock:
        assert lock.key == client.try_acquire(key).key == f"tenant/{key}"


def test_nesting_across_modes_and_key_sets(client, key):
    with client.lock(key) as outer:
        with client.lock([f"{key}/2", key], wait=0, shared=True) as inner:
            assert inner.tokens[key] == outer.token
        assert client.try_acquire(key, reentrant=False) is None
    with client.lock(key, shared=True), pytest.raises(holdfast.SelfWaitError) as refusal:
        client.acquire(key)
    assert str(refusal.value).count("from the start") == 1


def test_opposite_orders_are_reported_as_a_deadlock(client, key):
    both_hold = threading.Barrier(2)

    def work(first, second):
        with client.lock(key + first):
            both_hold.wait()
            client.acquire(key + second, wait=20).release()

    with ThreadPoolExecutor(2) as pool:
        results = [pool.submit(work, *order) for order in ("ab", "ba")]
    assert {type(result.exception()) for result in results} == {type(None), holdfast.DeadlockError}


def test_a_lost_lock_refuses_reentry_and_raises_at_the_end(client, key):
    with pytest.raises(holdfast.LockLostError) as raised, client.lock(key) as lock:
        lose(lock)
        with pytest.raises(holdfast.LockLostError):
            client.acquire(key)
    assert str(pickle.loads(pickle.dumps(raised.value))) == str(raised.value)
    with pytest.raises(KeyError, match="FORCED"), client.lock(key, wait=20) as lock:
        lose(lock)
        raise KeyError


@pytest.mark.parametrize("method", ["acquire", "acquire_sessionless"])
def test_the_end_of_the_max_hold_is_not_blamed_on_a_renewal(client, key, method):
    lock = getattr(client, method)(key, max_hold=2)
    until(lambda: not lock.held)
    with pytest.raises(holdfast.LockLostError, match="MAX_HOLD") as lost:
        lock.check()
    assert "renew" not in repr(lost.value)


def test_a_thread_can_acquire_again_after_dropping_a_lost_lock(client, key):
    lose(client.acquire(key, lease=2))
    assert client.acquire(key, wait=20).held


def test_an_interrupted_wait_leaves_nothing(client, key):
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    with client.lock(key, reentrant=False), pytest.raises(KeyboardInterrupt):
        signal.alarm(1)
        client.acquire(key)
    assert client.acquire(key, wait=20, reentrant=False).held


@pytest.mark.parametrize(
    "wrong",
    [
        {"key": b"k"},
        {"key": "\ud800"},
        {"key": ""},
        {"key": []},
        {"wait": -1},
        {"wait": True},
        {"lease": float("nan")},
        {"permits": 0},
        {"permits": True},
        {"note": "x" * 2000},
        {"shared": "no"},
        {"reentrant": "false"},
        {"fifo": "fifo"},
        {"owner": 7},
    ],
)
def test_a_bad_argument_does_not_harm_other_locks(client, key, wrong):
    with client.lock(key), pytest.raises(holdfast.InvalidArgumentError, match=next(iter(wrong))):
        client.acquire(**{"key": "other", **wrong})


@pytest.mark.parametrize(
    "wrong",
    [
        {"address": ("host", 7420)},
        {"address": 7420},
        {"address": b"a:1"},
        {"tls_ca": 3},
        {"token": b"t"},
        {"ttl": 10_000},
    ],
)
def test_a_bad_setting_is_named(wrong):
    with pytest.raises(holdfast.InvalidArgumentError, match=next(iter(wrong))):
        holdfast.Client(**wrong)


@pytest.mark.parametrize(
    ("wrong", "right"),
    [("waitMs", "wait"), ("timeout", "wait"), ("maxHold", "max_hold"), ("leese", "lease"), ("limit", "permits")],
)
def test_a_near_miss_names_the_right_option(client, wrong, right):
    for method in (client.acquire, client.lock):
        with pytest.raises(TypeError, match=f"did you mean '{right}'"):
            method("k", **{wrong: 1})


@pytest.mark.parametrize(("theirs", "ours"), [("timeout", "'max_hold'"), ("blocking_timeout", "'wait'")])
def test_an_option_of_redis_py_names_its_equivalent(client, theirs, ours):
    with pytest.raises(TypeError, match=ours):
        client.lock("k", **{theirs: 3600})


def test_settings_are_checked_without_connecting(monkeypatch):
    monkeypatch.setenv("HOLDFAST_TOKEN", "17")
    holdfast.Client("locks.invalid:7420")
    monkeypatch.setenv("HOLDFAST_AUTH_TOKEN", "secret")
    with pytest.raises(holdfast.InvalidArgumentError, match="requires TLS"):
        holdfast.Client("locks.invalid:7420")
    with pytest.raises(holdfast.InvalidArgumentError, match="HOST:PORT"):
        holdfast.Client("localhost")


def test_the_current_span_becomes_the_traceparent():
    with trace.use_span(trace.NonRecordingSpan(trace.SpanContext(1, 2, False, trace.TraceFlags(1)))):
        assert Request("", "k", 0, {}).message.traceparent == f"00-{1:032}-{2:016}-01"


@pytest.mark.parametrize("lost", ["outer", "inner"])
def test_a_loss_cancels_an_async_block(key, lost):
    async def main():
        async with holdfast.aio.Client() as client:

            @client.lock(key + "outer")
            async def work():
                async with client.lock(key + "outer"), client.lock(key + "inner"):
                    force(key + lost)
                    await asyncio.sleep(20)
                    pytest.fail("not cancelled")

            with pytest.raises(holdfast.LockLostError, match=lost):
                await work()
            assert not asyncio.current_task().cancelling()
            with pytest.raises(TimeoutError):
                async with client.lock([key + "outer", key + "inner"], wait=20), asyncio.timeout(0):
                    await asyncio.sleep(20)

    asyncio.run(main())


def test_a_loss_is_raised_in_a_task_that_took_over_an_entered_lock(key):
    async def work(lock):
        async with lock:
            force(key)
            await asyncio.sleep(20)

    async def main():
        async with holdfast.aio.Client() as client:
            lock = await contextlib.AsyncExitStack().enter_async_context(client.lock(key))
            with pytest.raises(holdfast.LockLostError):
                await asyncio.create_task(work(lock))

    asyncio.run(main())


def test_forked_children_have_their_own_sessions_and_leave_the_parents_lock():
    python("""
        import holdfast, os, signal, sys
        client = holdfast.Client()
        with client.lock("parent") as lock:
            for _ in range(4):
                if not os.fork():
                    signal.alarm(30)
                    assert not lock.held and not client.try_acquire("parent")
                    client.acquire("child", wait=20).release()
                    client.close()
                    sys.exit()
            assert [os.wait()[1] for _ in range(4)] == [0] * 4
            assert not client.try_acquire("parent", reentrant=False)
    """)


def test_exiting_releases_a_resumable_session(client, key):
    python(f"import holdfast; holdfast.Client(reconnect_grace=120).acquire({key!r})")
    assert client.acquire(key, wait=20).held


def test_a_dropped_client_ends_its_thread_and_connection():
    python("""
        import holdfast, os, time
        files = os.listdir("/proc/self/fd")
        with holdfast.Client().lock("dropped"):
            time.sleep(0.5)
        while len(os.listdir("/proc/self/task")) > 1 or os.listdir("/proc/self/fd") != files:
            time.sleep(0.05)
    """)


def test_an_applications_own_stubs_keep_working(tmp_path):
    subprocess.run(
        ["protoc", f"-I{ROOT}/proto", f"--python_out={tmp_path}", *ROOT.glob("proto/holdfast/v1/*.proto")], check=True
    )
    python("from holdfast.v1 import admin_pb2; import holdfast; holdfast.Client().acquire('stubs')", cwd=tmp_path)


def test_the_sql_example_rejects_the_stale_writer():
    output = subprocess.check_output([sys.executable, ROOT / "examples/sql-fencing/fencing.py"], text=True, timeout=60)
    assert output == "B wrote: True\nA wrote: False\nA lost the lock: MAX_HOLD\nbalance: 70\n"
