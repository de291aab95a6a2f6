# SPDX-License-Identifier: Apache-2.0
"""Who may reenter, what a semaphore counts, and how long a key stays locked."""

import asyncio
import contextlib
import contextvars
import gc
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest
from helpers import is_free, until

import holdfast
from holdfast._broker import Broker
from holdfast._calls import AcquireCall, Call
from holdfast._chain import Chain
from holdfast._holds import Claim
from holdfast._request import Request
from holdfast._session import Session


def test_a_copy_of_the_context_does_not_reenter(client, key):
    with client.lock(key) as outer:
        assert contextvars.copy_context().run(client.try_acquire, key) is None
        with client.lock(key, wait=0) as inner:
            assert inner.token == outer.token


def test_jobs_of_one_pool_thread_exclude_each_other_but_can_nest(client, key):
    def job():
        with client.lock(key, wait=0), client.lock(key, wait=0):
            return client.acquire(key, wait=0)

    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(job).result()
        assert pool.submit(client.try_acquire, key).result() is None
    first.release()
    assert is_free(key)


@pytest.mark.parametrize("entered_before", [False, True])
def test_a_lock_that_another_thread_has_taken_over_is_not_reentered(client, key, entered_before):
    entered, done = threading.Event(), threading.Event()

    def export(lock):
        with lock:
            entered.set()
            done.wait(20)

    with client.lock(key + "outer"):  # its owner holds the key too
        lock = client.acquire(key)
        if entered_before:
            with contextlib.ExitStack() as stack:
                stack.enter_context(lock)
                stack.pop_all()
        thread = threading.Thread(target=export, args=[lock])
        thread.start()
        assert entered.wait(20)
        assert client.try_acquire(key) is None
        done.set()
        thread.join()
        assert client.try_acquire(key)


def test_a_lock_that_another_task_has_taken_over_is_not_reentered(key):
    async def main():
        async with holdfast.aio.Client() as client:
            lock, entered, done = await client.acquire(key), asyncio.Event(), asyncio.Event()

            async def export():
                async with lock:
                    entered.set()
                    await done.wait()

            exporting = asyncio.create_task(export())
            await entered.wait()
            second = await client.try_acquire(key)
            done.set()
            await exporting
            return second

    assert asyncio.run(main()) is None


def test_only_reentry_after_the_callers_return_warns(client, key, caplog):
    def view():
        return client.try_acquire(key)

    def nested():
        outer = client.acquire(key + "nested")
        with client.lock(key + "nested", wait=0):
            pass
        with outer:
            assert client.try_acquire(key + "nested")

    nested()
    assert view() and view() and view()
    until(lambda: caplog.records)
    (message,) = caplog.messages
    assert repr(key) in message and ".view in " in message and "reentrant=False" in message


def test_a_client_can_turn_reentry_off(key):
    with holdfast.Client(reentrant=False) as client:
        with client.lock(key) as outer:
            assert client.try_acquire(key) is None
            assert client.try_acquire(key, owner=outer.owner)
        with client.lock(key + "2", reentrant=True):
            assert client.try_acquire(key + "2", reentrant=True)


def test_tasks_that_share_a_context_exclude_each_other(key):
    async def main():
        async with holdfast.aio.Client() as client:
            context = contextvars.Context()
            return [bool(await asyncio.create_task(client.try_acquire(key), context=context)) for _ in range(2)]

    assert asyncio.run(main()) == [True, False]


def test_a_semaphore_counts_acquires_where_permits_warns_once(client, key, caplog):
    semaphore = client.semaphore(key, 2)
    with semaphore, semaphore:
        assert semaphore.try_acquire() is None
    assert semaphore(lambda: semaphore.try_acquire())()
    assert not caplog.records
    assert all(client.try_acquire(key + "old", permits=2) for _ in range(5))
    assert ["semaphore(key, n)" in record.getMessage() for record in caplog.records] == [True]
    with pytest.raises(holdfast.InvalidArgumentError, match="owner"):
        client.semaphore(key, 2, owner="x" * 16)


def test_an_async_semaphore_counts_the_acquires_of_one_task(key):
    async def main():
        async with holdfast.aio.Client() as client:
            semaphore = client.semaphore(key, 3, wait=0)
            async with semaphore:
                return [bool(await semaphore.try_acquire()) for _ in range(4)]

    assert asyncio.run(main()) == [True, True, False, False]


def test_blocks_of_one_semaphore_can_end_in_any_order_and_thread(client, key):
    semaphore = client.semaphore(key, 2)

    @contextlib.contextmanager
    def dependency():
        with semaphore as permit:
            yield permit

    blocks = [dependency(), dependency()]
    permits = [block.__enter__() for block in blocks]
    with ThreadPoolExecutor(1) as pool:
        pool.submit(blocks[1].__exit__, None, None, None).result()
    assert [permit.held for permit in permits] == [True, False]
    blocks[0].__exit__(None, None, None)


def test_a_scope_works_without_a_with_statement(client, key):
    with contextlib.ExitStack() as stack:
        lock = stack.enter_context(client.lock(key))
        gc.collect()
        assert lock.held
    scope = client.lock(key)
    assert hasattr(scope, "__exit__")
    lock = scope.__enter__()
    assert lock.held
    scope.__exit__(None, None, None)
    leave = scope.__exit__
    for _ in range(2):
        scope.__enter__()
        leave(None, None, None)
    assert is_free(key)


def test_reentered_handles_free_the_key_with_the_last_release(client, key):
    outer = client.acquire([key, key + "2"])
    inner = [client.acquire(key, shared=True), client.acquire(key, owner=outer.owner, lease=60)]
    outer.release()
    assert is_free(key + "2")
    for lock in inner:
        assert lock.held and not is_free(key)
        lock.release()
    assert is_free(key)


def test_a_block_can_close_its_client_and_keeps_its_key(client, key):
    with pytest.raises(holdfast.LockLostError, match="closed"), client.lock(key) as lock:
        plain = [client.acquire(key), client.acquire(key + "plain")]
        client.close()
        assert not lock.held and not any(handle.held for handle in plain)
        assert is_free(key + "plain") and not is_free(key)
    assert is_free(key, wait=20)


def test_an_expired_handle_leaves_no_memory(client, key):
    with client.lock(key + "outer"):
        claim = weakref.ref(client.acquire(key, max_hold=0.5)._claim)
        until(lambda: gc.collect() >= 0 and claim() is None)
        assert client.acquire(key, wait=20).held


def test_a_borrowed_owner_does_not_reenter_a_key_that_it_delegated(client, key):
    with client.lock(key + "outer") as outer, holdfast.Client() as service:
        with client.lock(key) as lock:
            delegated = service.acquire(key, owner=lock.owner)
        assert client.try_acquire(key) is None
        assert delegated.held
        assert client.acquire(key + "other").owner == outer.owner


@pytest.mark.parametrize("guest", ["same client", "other client"])
@pytest.mark.parametrize("shared", [False, True])
def test_a_borrowed_owner_does_not_enter_beside_work_that_was_given_it(client, key, guest, shared):
    with client.lock(key + "outer") as outer, holdfast.Client() as service, ThreadPoolExecutor(1) as pool:
        acquire = (client if guest == "same client" else service).acquire
        delegated = pool.submit(acquire, key, owner=outer.owner, shared=shared).result()
        assert client.try_acquire(key, min_hold=120) is None
        with pytest.raises((holdfast.LockBusyError, holdfast.SelfWaitError) if shared else holdfast.LockBusyError):
            client.acquire([key + "outer", key], wait=0.2)
        assert delegated.held
        delegated.release()
        assert is_free(key, wait=10)


def test_a_retry_inside_a_lock_does_not_keep_the_minimum_hold_of_a_cancelled_acquire(client, key):
    with client.lock(key + "outer"):
        broker, chain = client._broker(), Chain.current()
        cancelled, retry = (
            AcquireCall(Claim(Request("", key, 20, options), chain), 20, 20) for options in ({"min_hold": 120}, {})
        )

        def cross():
            """Runs in one step of the I/O thread, so the first grant cannot arrive before the retry."""
            broker.acquire(cancelled)
            session = broker._session()
            message, batch = session.batch(), session.batch
            broker.abandon(cancelled)
            session.calls._control.pop()  # the cancel comes too late
            broker.acquire(retry)

            def first_batch():
                session.batch = batch
                message.MergeFrom(batch())
                return message

            session.batch = first_batch

        broker.loop.post(cross)
        until(lambda: retry.finished)
        assert not retry.error
        retry.claim.delivered = True
        broker.loop.post(lambda: broker.release(retry.claim, Call()))
        assert is_free(key, wait=10)


def test_reentry_survives_a_helper_whose_context_is_copied_back(client, key):
    """Django's sync_to_async and async_to_sync do that."""
    with client.lock(key) as outer:
        for number in range(20):
            helper = contextvars.copy_context()
            assert helper.run(client.try_acquire, f"{key}{number}")
            for variable, value in helper.items():
                variable.set(value)
        assert client.try_acquire(key + "19") is None
        with client.lock(key, wait=0) as inner:
            assert inner.token == outer.token


@pytest.mark.parametrize("holder", ["job", "task"])
def test_a_lock_does_not_keep_the_result_of_its_job_or_task_alive(client, key, holder):
    class Guard:
        def __init__(self):
            weakref.finalize(self, client.acquire(key).release)

    async def task():
        return Guard()

    if holder == "task":
        asyncio.run(task())
    else:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(Guard).result()
    gc.collect()
    assert is_free(key)


@pytest.mark.parametrize("parked_on", [0, 1])
def test_a_parked_acquire_can_be_abandoned_while_a_retired_session_lives(client, parked_on):
    broker = Broker(client._dialer, client)
    broker._sessions = [Session(client._dialer.config, {}, broker.warnings) for _ in range(2)]
    session = broker._sessions[parked_on]
    calls = [AcquireCall(Claim(Request("", "hot", 60, {}), None), 60, 60) for _ in range(129)]
    for call in calls:
        session.acquire(call)
    assert calls[-1].parked_at
    broker.abandon(calls[-1])
    assert session.calls.all() == calls[:-1]
