# SPDX-License-Identifier: Apache-2.0
"""Which lock an exit releases: blocks, exit stacks and direct calls, on objects that several jobs share."""

import asyncio
import contextlib
import queue
import random
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from unittest import mock

import pytest
from helpers import lose

import holdfast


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
