# SPDX-License-Identifier: Apache-2.0
"""The leader loop on threads, and what only asyncio can do to it."""

import asyncio
import logging
import queue
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from helpers import force, is_free, python, until

import holdfast


@pytest.fixture
def stop():
    return threading.Event()


@pytest.fixture
def start(client, key, stop):
    with ThreadPoolExecutor() as pool:
        yield lambda work, client=client: pool.submit(client.lead, key, "a", work, stop=stop)
        stop.set()


def test_the_works_outcome_ends_the_loop(client, key):
    assert client.lead(key, "a", lambda term, _: client.inspect(term.key).holders[0].note) == "a"
    assert is_free(key)
    with pytest.raises(ZeroDivisionError):
        client.lead(key, "a", lambda *_: 1 / 0)
    assert is_free(key)


def test_a_loss_stops_the_work_and_stop_ends_the_loop(start, key, stop, caplog):
    tokens, freed_early = queue.Queue(), []

    def work(term, stopping):
        tokens.put(term.token)
        assert stopping.wait(30)
        freed_early.append(is_free(key, wait=0.2))
        raise OSError("interrupted")

    loop = start(work)
    first = tokens.get(timeout=20)
    force(key)
    assert tokens.get(timeout=20) > first
    stop.set()
    assert loop.result(20) is None and freed_early == [False, False] and is_free(key)
    assert [record.exc_info[0] for record in caplog.records if record.exc_info] == [OSError, OSError]


def test_stop_withdraws_a_candidate(client, start, key, stop):
    with client.campaign(key, "other"):
        loop = start(lambda *_: "led")
        until(lambda: client.inspect(key).waiters)
        stop.set()
        assert loop.result(20) is None
        until(lambda: not client.inspect(key).waiters)


def test_work_that_resigns_campaigns_again(client, key):
    tokens = []

    def work(term, stopping):
        tokens.append(term.token)
        if len(tokens) == 1:
            term.resign()
            assert stopping.wait(20)
        return len(tokens)

    assert client.lead(key, "a", work) == 2 and tokens[0] < tokens[1]


def test_an_outage_is_logged_once_and_close_ends_it(start, tmp_path, caplog):
    client = holdfast.Client(f"unix://{tmp_path}/nothing", connect_timeout=0.01)
    attempts, connect = [], client._dialer.connect
    client._dialer.connect = lambda *arguments: attempts.append(1) or connect(*arguments)
    with caplog.at_level(logging.WARNING, "holdfast"):
        loop = start(lambda *_: "led", client)
        until(lambda: len(attempts) >= 4 and caplog.records)
        client.close()
        assert isinstance(loop.exception(20), holdfast.ClientClosedError)
    assert ["holdfastd" in record.message for record in caplog.records] == [True]


def test_an_interrupt_resigns_even_after_a_loss(client, key):
    def work(_, stopping):
        force(key)
        assert stopping.wait(20)
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        client.lead(key, "a", work)
    assert is_free(key, wait=5)


def test_mistakes_fail_before_the_campaign(client, key):
    with pytest.raises(TypeError, match="holdfast.aio"):
        client.lead(key, "a", asyncio.sleep)
    for work, options in ((None, {}), (print, {"stop": True}), (print, {"wait": 1})):
        with pytest.raises(TypeError):
            client.lead(key, "a", work, **options)
    for options in ({"owner": "o" * 16}, {"shared": True}, {"lease": -1}):
        with pytest.raises(holdfast.InvalidArgumentError):
            client.lead(key, "a", print, **options)


@pytest.mark.parametrize(
    "patch", ["import gevent.monkey as m; m.patch_all()", "import eventlet as m; m.monkey_patch()"]
)
def test_green_threads_are_stopped_too(key, patch):
    python(
        patch,
        f"""
        import holdfast, threading
        client, stop, ends = holdfast.Client(connect_timeout=30), threading.Event(), []
        def work(term, stopping):
            stop.set()
            ends.append(stopping.wait(20))
        client.lead({key!r}, "a", work, stop=stop)
        assert ends == [True] and not client.inspect({key!r}).locked
        """,
    )


def test_asyncio_cancels_the_work_once_and_waits_for_its_clean_up(key):
    async def main():
        leading, cleaning, cleaned = asyncio.Event(), asyncio.Event(), []

        async def work(_):
            try:
                leading.set()
                await asyncio.Future()
            finally:
                cleaning.set()
                await asyncio.sleep(0.1)
                cleaned.append((await client.inspect(key)).locked)

        async with holdfast.aio.Client(connect_timeout=30) as client:
            loop = asyncio.create_task(client.lead(key, "a", work))
            await leading.wait()
            loop.cancel()
            await cleaning.wait()
            loop.cancel()
            await asyncio.wait([loop])
            assert loop.cancelled() and cleaned == [True] and not (await client.inspect(key)).locked

    asyncio.run(main())


def test_asyncio_reports_the_failure_of_a_task_group_and_a_timeout(key):
    async def fail():
        raise OSError

    async def group(_):
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(fail())

    async def main():
        async with holdfast.aio.Client(connect_timeout=30) as client:
            with pytest.raises(ExceptionGroup):
                await client.lead(key, "a", group)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.lead(key, "a", lambda _: asyncio.Future()), 0.3)
            assert await client.lead(key, "a", lambda _: asyncio.sleep(0, "done")) == "done"

    asyncio.run(main())


def test_an_interrupt_at_the_start_of_the_resignation_still_resigns(client, key, monkeypatch):
    def interrupt(*_):
        monkeypatch.undo()
        raise KeyboardInterrupt

    monkeypatch.setattr("holdfast._leader.LeaderLoop.end", interrupt)
    with pytest.raises(KeyboardInterrupt):
        client.lead(key, "a", lambda *_: None)
    client.acquire(key, wait=20).release()
    assert client.lead(key, "b", lambda *_: "led") == "led"


def test_work_that_waits_for_its_own_election_is_an_error(client, key):
    def work(term, _):
        with pytest.raises(holdfast.SelfWaitError, match="owner="):
            client.acquire(key, wait=5)
        with pytest.raises(holdfast.SelfWaitError):
            client.lead(key, "b", work)
        with pytest.raises(holdfast.SelfWaitError):
            client.acquire(key, wait=5, owner="0123456789abcdef")
        with pytest.raises(holdfast.SelfWaitError):
            client.acquire_sessionless(key, wait=5)
        assert client.try_acquire_sessionless(key) is None
        with client.lock(key, owner=term.owner), ThreadPoolExecutor() as pool:
            assert isinstance(pool.submit(client.acquire, key, wait=0.05).exception(), holdfast.LockBusyError)

    client.lead(key, "a", work)
    assert client.acquire(key, wait=5).held


def test_a_task_that_waits_for_its_own_election_is_an_error(key):
    async def main():
        async with holdfast.aio.Client(connect_timeout=30) as client:

            async def work(_):
                await client.acquire(key, wait=5)

            await client.lead(key, "a", work)

    with pytest.raises(holdfast.SelfWaitError):
        asyncio.run(main())
