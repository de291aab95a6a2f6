# SPDX-License-Identifier: Apache-2.0
"""What is specific to Python, against the daemon in HOLDFAST_ADDRESS."""

import asyncio
import contextlib
import pickle
import queue
import random
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from unittest import mock

import pytest
from helpers import ROOT, force, lose, python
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


@pytest.mark.parametrize("method", ["lock", "acquire"])
def test_a_lock_stays_held_if_its_exit_stack_gives_it_up(client, key, method):
    with contextlib.ExitStack() as stack:
        lock = stack.enter_context(getattr(client, method)(key))
        stack.pop_all()
    assert lock.held
    lock.release()

    async def main():
        async with holdfast.aio.Client(connect_timeout=30) as other:
            manager = await other.acquire(f"{key}/aio") if method == "acquire" else other.lock(f"{key}/aio")
            async with contextlib.AsyncExitStack() as stack:
                lock = await stack.enter_async_context(manager)
                stack.pop_all()
            assert lock.held
            await lock.release()

    asyncio.run(main())


def test_a_direct_exit_releases_the_permit_that_a_stack_gave_up(client, key):
    semaphore = client.semaphore(key, 2)
    with semaphore as outer:
        with contextlib.ExitStack() as stack:
            inner = stack.enter_context(semaphore)
            stack.pop_all()
        semaphore.__exit__(None, None, None)
        assert (outer.held, inner.held) == (True, False)


def test_a_direct_exit_in_another_job_leaves_the_permit_of_a_stack(client, key):
    semaphore = client.semaphore(key, 2)
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        stacked = stack.enter_context(semaphore)
        direct = pool.submit(semaphore.__enter__).result()
        pool.submit(semaphore.__exit__, None, None, None).result()
        assert (stacked.held, direct.held) == (True, False)


def test_a_direct_exit_after_an_early_release_leaves_the_next_holder(client, key):
    scope = client.lock(key, wait=20)

    def enter():
        with contextlib.ExitStack() as stack:
            lock = stack.enter_context(scope)
            stack.pop_all()
        return lock

    enter().release()
    with ThreadPoolExecutor(1) as pool:
        following = pool.submit(enter).result()
    scope.__exit__(None, None, None)
    assert following.held


@pytest.mark.parametrize("lost", [False, True])
def test_a_late_direct_exit_from_another_thread_leaves_the_mutex_of_a_stack(client, key, lost):
    scope = client.lock(key, wait=20)
    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(scope.__enter__).result()
    if lost:
        lose(first, "--immediate")
    else:
        first.release()
    with contextlib.ExitStack() as stack:
        following = stack.enter_context(scope)
        with pytest.raises(holdfast.LockLostError) if lost else contextlib.nullcontext():
            scope.__exit__(None, None, None)
        assert following.held
    assert not following.held


def test_a_stack_that_is_left_and_entered_again_leaves_the_permit_of_another_job(client, key):
    semaphore = client.semaphore(key, 2)
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        other = pool.submit(semaphore.__enter__).result()
        own = stack.enter_context(semaphore)
        semaphore.__exit__(None, None, None)
        assert (own.held, other.held) == (False, True)
        again = semaphore.__enter__()
    assert (again.held, other.held) == (False, True)


def test_a_stack_releases_the_permit_of_the_job_whose_exit_took_its_own(client, key):
    semaphore = client.semaphore(key, 2)
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        permits = pool.submit(semaphore.__enter__).result(), stack.enter_context(semaphore)
        semaphore.__exit__(None, None, None)
        assert sum(permit.held for permit in permits) == 1
    assert not any(permit.held for permit in permits)


@pytest.mark.parametrize("dropped_at_once", [False, True])
def test_a_saved_exit_that_admits_the_next_entry_leaves_its_lock(client, key, dropped_at_once):
    saved = []

    def acquire():
        if saved:  # the previous job ends while this one waits
            (saved.pop() if dropped_at_once else saved[0])(None, None, None)
        return client.acquire(key, wait=0, reentrant=False)

    scope = holdfast.LockScope(acquire)
    first = scope.__enter__()
    saved.append(scope.__exit__)
    second = scope.__enter__()
    saved.clear()
    assert (first.held, second.held) == (False, True)
    scope.__exit__(None, None, None)
    assert not second.held


@pytest.mark.parametrize("seed", range(5))
def test_blocks_that_end_in_any_order_and_thread_hold_one_permit_each(client, key, seed):
    """As FastAPI runs the two halves of a dependency."""
    semaphore, chance = client.semaphore(key, 4, wait=0), random.Random(seed)

    def statement():
        with semaphore as permit:
            yield permit

    def stacked():
        with contextlib.ExitStack() as stack:
            yield stack.enter_context(semaphore)

    def direct():
        try:
            yield semaphore.__enter__()
        finally:
            semaphore.__exit__(None, None, None)

    workers = [queue.SimpleQueue() for _ in range(2)]

    def serve(steps):
        for step, done in iter(steps.get, None):
            try:
                done.set_result(step())
            except Exception as error:  # noqa: BLE001
                done.set_exception(error)

    def in_any_thread(step):
        chance.choice(workers).put((step, done := Future()))
        return done.result(60)

    running, permits = [], []
    with contextlib.ExitStack() as stop:
        for steps in workers:
            threading.Thread(target=serve, args=(steps,)).start()
            stop.callback(steps.put, None)
        while len(permits) < 40 or running:
            if len(permits) < 40 and len(running) <= chance.randrange(4):
                kind = chance.choice([statement, stacked, direct])
                block = kind()
                permits.append(in_any_thread(block.__next__))
                running.append((kind, block, permits[-1]))
            else:
                in_any_thread(running.pop(chance.randrange(len(running)))[1].close)
            assert sum(permit.held for permit in permits) == len(running)
            assert all(permit.held for kind, _, permit in running if kind is statement)


def test_a_block_that_was_left_early_leaves_the_next_holder(client, key):
    scope = client.lock(key, wait=20)
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        stack.enter_context(scope)
        scope.__exit__(None, None, None)
        following = pool.submit(scope.__enter__).result()
    assert following.held


def test_a_block_releases_a_lock_that_was_left_and_entered_again(client, key):
    scope = client.lock(key)
    with scope:
        scope.__exit__(None, None, None)
        again = scope.__enter__()
    assert not again.held
    with contextlib.ExitStack() as stack:
        stack.enter_context(scope)
        scope.__exit__(None, None, None)
        again = scope.__enter__()
    assert not again.held


def test_a_direct_exit_prefers_its_direct_entry_to_a_later_stack(client, key):
    semaphore = client.semaphore(key, 2)
    direct = semaphore.__enter__()
    with contextlib.ExitStack() as stack:
        stacked = stack.enter_context(semaphore)
        semaphore.__exit__(None, None, None)
        assert (direct.held, stacked.held) == (False, True)


def test_an_exit_that_is_looked_up_first_releases_its_own_permit(client, key):
    """Compilers such as Cython expand a `with` statement in this way."""
    semaphore = client.semaphore(key, 2)
    blocks = [(semaphore.__exit__, semaphore.__enter__()) for _ in range(2)]
    blocks[0][0](None, None, None)
    assert [permit.held for _, permit in blocks] == [False, True]


def test_an_exit_that_is_looked_up_late_leaves_the_permit_of_the_next_task(key):
    async def main():
        async with holdfast.aio.Client(connect_timeout=30) as client:
            semaphore = client.semaphore(key, 2)
            own, leave = await semaphore.__aenter__(), semaphore.__aexit__
            other = await asyncio.create_task(semaphore.__aenter__())
            await leave(None, None, None)
            assert (own.held, other.held) == (False, True)

    asyncio.run(main())


def test_a_saved_exit_leaves_the_mutex_of_another_shielded_entry(key):
    async def enter(scope):
        leave = scope.__aexit__
        return await asyncio.shield(scope.__aenter__()), leave

    async def main():
        async with holdfast.aio.Client(connect_timeout=30) as client:
            scope = client.lock(key, wait=20)
            jobs = asyncio.as_completed([asyncio.create_task(enter(scope)) for _ in range(2)])
            first, leave_first = await next(jobs)
            await first.release()
            second, leave_second = await next(jobs)
            await leave_first(None, None, None)
            assert second.held
            await leave_second(None, None, None)
            assert not second.held

    asyncio.run(main())


def test_a_dropped_exit_leaves_the_mutex_of_another_task(key):
    async def main():
        async with holdfast.aio.Client(connect_timeout=30) as client:
            scope = client.lock(key)
            unused = scope.__aexit__
            lock = await asyncio.create_task(scope.__aenter__())
            del unused
            assert lock.held
            await scope.__aexit__(None, None, None)
            assert not lock.held

    asyncio.run(main())


@pytest.mark.parametrize("stacked", [False, True])
def test_a_block_on_a_proxy_releases_its_own_permit(client, key, stacked):
    semaphore = client.semaphore(key, 2)

    class Proxy:
        __enter__ = property(lambda _: semaphore.__enter__)
        __exit__ = property(lambda _: semaphore.__exit__)

    def block():
        with contextlib.ExitStack() if stacked else Proxy() as entered:
            yield entered.enter_context(Proxy()) if stacked else entered

    first, second = block(), block()
    permits = next(first), next(second)
    first.close()
    assert [permit.held for permit in permits] == [False, True]


def test_each_exit_stack_releases_its_own_permit(client, key):
    semaphore = client.semaphore(key, 2)
    with contextlib.ExitStack() as first, contextlib.ExitStack() as second:
        permits = first.enter_context(semaphore), second.enter_context(semaphore)
        first.close()
        assert [permit.held for permit in permits] == [False, True]

    async def main():
        async with holdfast.aio.Client(connect_timeout=30) as other:
            semaphore = other.semaphore(key, 2)
            async with contextlib.AsyncExitStack() as first, contextlib.AsyncExitStack() as second:
                permits = await first.enter_async_context(semaphore), await second.enter_async_context(semaphore)
                await first.aclose()
                assert [permit.held for permit in permits] == [False, True]

    asyncio.run(main())


@pytest.mark.parametrize("kind", [holdfast.aio.Lock, holdfast.aio.LockScope])
def test_the_asyncio_exits_are_coroutine_functions_for_mocks_and_exit_stacks(key, kind):
    async def main():
        async with mock.create_autospec(kind, instance=True):
            pass
        async with holdfast.aio.Client() as client:
            manager = await client.acquire(key) if kind is holdfast.aio.Lock else client.lock(key)
            async with contextlib.AsyncExitStack() as stack:
                lock = await stack.enter_async_context(manager)
            assert not lock.held

    asyncio.run(main())
