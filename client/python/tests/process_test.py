# SPDX-License-Identifier: Apache-2.0
"""The library among signals, finalizers, forks, log handlers and green threads."""

import asyncio
import contextlib
import gc
import inspect
import itertools
import signal
import subprocess
import sys
import traceback

import pytest
from helpers import daemon_process, is_free, python

import holdfast


class Interrupt(Exception):
    pass


@contextlib.contextmanager
def at_step(visited, action):
    """Runs the action at the first place not yet visited where a signal handler could run in the library.

    Those are the start of a function and the return from C code, each with every call stack that leads there.
    """
    fired = []

    def profile(frame, event, _):
        if event in ("call", "c_return") and frame.f_globals["__name__"].startswith("holdfast"):
            place = (event, *((caller.f_code, caller.f_lasti) for caller, _ in traceback.walk_stack(frame)))
            if place not in visited and frame.f_code.co_name != "__del__":
                sys.setprofile(None)
                visited.add(place)
                fired.append(frame.f_code.co_name)
                action()

    gc.disable()
    sys.setprofile(profile)
    try:
        yield fired
    finally:
        sys.setprofile(None)
        gc.enable()


def interrupt():
    raise Interrupt


@pytest.mark.parametrize("kind", ["blocking", "asyncio"])
def test_an_exception_at_any_step_of_a_block_leaves_nothing_held(client, key, kind):
    def block(name):
        with client.lock(name):
            pass

    async def async_block(name):
        async with async_client.lock(name):
            pass

    async_client, errors, places = holdfast.aio.Client(), [], set()
    run = block if kind == "blocking" else lambda name: asyncio.run(async_block(name))
    run(key)
    visited = set()
    for number in itertools.count():
        with at_step(visited, interrupt) as fired:
            try:
                run(f"{key}/{number}")
            except Interrupt as error:
                errors.append(error)  # its traceback keeps the library's frames alive
        if not fired:
            break
        places.update(fired)
        assert client.acquire(f"{key}/{number}", wait=5, reentrant=False), fired
    assert places & {"__exit__", "__aexit__"}
    asyncio.run(async_client.close())


def test_an_interrupted_acquire_leaves_no_minimum_hold(client, key):
    client.acquire(key)
    visited = set()
    for number in itertools.count():
        with contextlib.suppress(Interrupt), at_step(visited, interrupt) as fired:
            client.acquire(f"{key}/{number}", min_hold=120)
        if not fired:
            break
        client.acquire(f"{key}/{number}", wait=5, reentrant=False)
    assert number > 20


def test_a_release_can_interrupt_any_step_of_the_library(client, key):
    visited = set()
    while True:
        victim = client.acquire(key, wait=0)
        with at_step(visited, victim.release) as fired, client.lock(key + "other") as lock:
            lock.check()
        if not fired:
            break
        assert not victim.held
    assert len(visited) > 20


@pytest.mark.parametrize("action", ["lock.release()", "client.close()"])
def test_a_signal_handler_frees_the_key(key, action):
    python(f"""
        import holdfast, signal, sys
        client = holdfast.Client()
        lock = client.acquire({key!r})
        def stop(*_):
            {action}
            sys.exit(not holdfast.Client().try_acquire({key!r}))
        signal.signal(signal.SIGALRM, stop)
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        while True:
            lock.check()
    """)


def test_a_finalizer_on_the_io_thread_can_release(client, key):
    lock, errors = client.acquire(key), []

    def finalizer():
        lock.release()
        try:
            client.acquire(key)
        except holdfast.UnavailableError as error:
            errors.append(error)

    client._broker().loop.post(finalizer)
    assert client.acquire(key, wait=5, reentrant=False) and errors


def test_a_collected_generator_keeps_its_lock_until_it_has_cleaned_up(client, key):
    seen = []

    def rows(cycle):
        with client.lock(key) as lock:
            try:
                yield
            finally:
                seen.append(lock.held)

    cycle = []
    cycle.append(rows(cycle))
    next(cycle[0])
    del cycle
    gc.collect()
    assert seen == [True] and is_free(key, wait=20)


def test_exit_waits_for_no_observer_and_late_hooks_can_release(key):
    python(f"""
        import atexit
        atexit.register(lambda: lock.release())
        import holdfast
        class Owner:
            def __del__(self):
                self.lock.release()
        client, owner = holdfast.Client(), Owner()
        lock, owner.lock = client.acquire({key!r}), client.acquire({key + "2"!r})
        leaders = client.observe({key!r})
        next(leaders)
    """)
    assert is_free([key, key + "2"], wait=5)


def test_a_stuck_log_handler_delays_no_heartbeat_and_sees_no_token(key):
    python(f"""
        import holdfast, logging, threading, time
        records, stuck = [], threading.Event()
        class Handler(logging.Handler):
            def handle(self, record):
                records.append(record.name)
                stuck.set()
                time.sleep(60)
        logging.basicConfig(level=logging.DEBUG, handlers=[Handler()])
        client = holdfast.Client(ttl=2, token="secret")
        other = client.acquire({key!r})
        client.acquire({key + "2"!r}, max_hold=0.5)
        assert stuck.wait(20)
        time.sleep(2.5)
        assert other.held and records == ["holdfast"], records
    """)


def test_children_of_a_holder_run_normally(client, key):
    with client.lock(key):
        assert {subprocess.call(["true"], preexec_fn=int) for _ in range(200)} == {0}


def test_a_child_does_not_keep_a_killed_parents_lock(key):
    program = f"""
        import holdfast, os, signal, sys
        holdfast.Client(ttl=120).acquire({key!r})
        if os.fork():
            os.kill(os.getpid(), signal.SIGKILL)
        sys.stdin.read()
    """
    with subprocess.Popen([sys.executable, "-c", inspect.cleandoc(program)], stdin=subprocess.PIPE) as parent:
        assert parent.wait(60) == -signal.SIGKILL
        assert is_free(key, wait=20)


PATCHES = {
    "gevent": "import gevent.monkey; gevent.monkey.patch_all()",
    "eventlet": "import eventlet; eventlet.monkey_patch()",
}


@pytest.mark.parametrize("first", ["", "import holdfast"], ids=["patched first", "imported first"])
@pytest.mark.parametrize("library", PATCHES)
def test_green_threads_wait_cooperatively_and_cannot_delay_heartbeats(key, library, first):
    python(
        first,
        PATCHES[library],
        f"""
        import holdfast, queue, threading, time
        client, counter, losses = holdfast.Client(ttl=2), [0], queue.Queue()
        def increment():
            with client.lock({key!r}, wait=20), client.lock({key!r}, wait=0):
                seen = counter[0]
                time.sleep(0.001)
                counter[0] = seen + 1
        threads = [threading.Thread(target=increment) for _ in range(200)]
        [thread.start() for thread in threads]
        [thread.join() for thread in threads]
        assert counter == [200]
        client.acquire({key + "short"!r}, max_hold=0.5).on_lost(losses.put)
        assert losses.get(timeout=20).reason is holdfast.LossReason.MAX_HOLD
        with client.campaign({key!r}, "me"):
            assert next(client.observe({key!r})).value == "me"
            end = time.monotonic() + 2.5
            while time.monotonic() < end:
                pass
        """,
    )


@pytest.mark.parametrize("beside_task", [False, True])
@pytest.mark.parametrize("library", PATCHES)
def test_a_lock_that_another_greenlet_has_taken_over_is_not_reentered(key, library, beside_task):
    python(
        PATCHES[library],
        f"""
        import asyncio, holdfast, threading
        client = holdfast.Client()
        parked, entered, done = threading.Event(), threading.Event(), threading.Event()
        async def block():  # all greenlets of the thread then see this task as the current one
            parked.set()
            done.wait(20)
        def export(lock):
            with lock:
                entered.set()
                done.wait(20)
        if {beside_task}:
            threading.Thread(target=asyncio.run, args=[block()]).start()
            assert parked.wait(20)
        thread = threading.Thread(target=export, args=[client.acquire({key!r})])
        thread.start()
        assert entered.wait(20)
        second = client.try_acquire({key!r})
        done.set()
        thread.join()
        assert second is None
        """,
    )


@pytest.mark.parametrize(("library", "spawned"), [("gevent", False), ("gevent", True), ("eventlet", False)])
def test_a_lock_from_before_the_patch_is_reentered(key, library, spawned):
    python(f"""
        import holdfast
        client, results = holdfast.Client(), []
        def main():
            lock = client.acquire({key!r})
            {PATCHES[library]}
            with lock:
                results.append(client.try_acquire({key!r}))
        if {spawned}:
            import gevent
            gevent.spawn(main).get()
        else:
            main()
        assert results[0]
    """)


@pytest.mark.parametrize("library", PATCHES)
def test_a_greenlet_that_enters_its_own_lock_in_another_context_takes_nothing_over(key, library):
    python(
        PATCHES[library],
        f"""
        import contextvars, holdfast
        client, context = holdfast.Client(), contextvars.copy_context()
        with context.run(client.acquire, {key!r}):
            assert context.run(client.try_acquire, {key!r})
        """,
    )


def test_a_greenlet_that_bridges_a_nested_call_reenters(key):
    """SQLAlchemy and greenback call their functions in this way. Under eventlet, one that waits never returns."""
    python(
        PATCHES["gevent"],
        f"""
        import greenlet, holdfast
        client = holdfast.Client()
        def nested(lock):
            with lock:
                return client.try_acquire({key!r})
        lock, bridge = client.acquire({key!r}), greenlet.greenlet(nested)
        bridge.gr_context = greenlet.getcurrent().gr_context
        assert bridge.switch(lock)
        """,
    )


@pytest.mark.parametrize("library", PATCHES)
def test_a_direct_exit_releases_the_permit_of_its_own_greenlet_or_else_the_latest(key, library):
    python(
        PATCHES[library],
        f"""
        import holdfast, threading
        semaphore, permits = holdfast.Client().semaphore({key!r}, 3), []
        def elsewhere(action):
            thread = threading.Thread(target=action)
            thread.start()
            thread.join()
        permits.append(semaphore.__enter__())
        for _ in range(2):
            elsewhere(lambda: permits.append(semaphore.__enter__()))
        elsewhere(lambda: semaphore.__exit__(None, None, None))
        assert [permit.held for permit in permits] == [True, True, False]
        semaphore.__exit__(None, None, None)
        assert [permit.held for permit in permits] == [False, True, False]
        """,
    )


@pytest.mark.parametrize("library", PATCHES)
def test_a_late_exit_from_another_greenlet_leaves_the_next_holder(key, library):
    python(
        PATCHES[library],
        f"""
        import holdfast, threading
        scope, locks = holdfast.Client().lock({key!r}), []
        def enter_elsewhere():
            thread = threading.Thread(target=lambda: locks.append(scope.__enter__()))
            thread.start()
            thread.join()
        enter_elsewhere()
        locks[0].release()
        enter_elsewhere()
        scope.__exit__(None, None, None)
        assert locks[1].held
        scope.__exit__(None, None, None)
        assert not locks[1].held
        """,
    )


@pytest.mark.skipif(sys.platform != "linux", reason="counts threads and descriptors in /proc")
@pytest.mark.parametrize(
    "patch", ["", "import gevent.monkey; gevent.monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"]
)
def test_probes_reach_no_forked_child_and_leave_nothing_behind(tmp_path, patch: str) -> None:
    program = """
        import os, signal, socket, time, holdfast
        from holdfast import _host

        def until(condition):
            while not condition():
                time.sleep(0.01)

        def resources():
            return len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd"))

        silent = socket.create_server(("127.0.0.1", 0))
        client = holdfast.Client([address, f"127.0.0.1:{silent.getsockname()[1]}"], ttl=600, connect_timeout=60)
        lock = client.acquire("k", lease=6)
        time.sleep(0)  # a green hub opens its descriptors on first use
        threads, descriptors = resources()
        os.kill(daemon, signal.SIGSTOP)
        until(lambda: len(_host.connections) >= 3)
        if not (child := os.fork()):
            os._exit(len(_host.connections))
        os.kill(daemon, signal.SIGCONT)
        assert _host.native("os", "waitpid")(child, 0)[1] == 0  # gevent's can miss a child that exits at once
        until(lambda: resources()[0] <= threads and resources()[1] <= descriptors)
        client.close()
        until(lambda: not _host.connections and not _host.io_threads)
    """
    with daemon_process(tmp_path, "--listen=127.0.0.1:0") as (process, address):
        python(patch, f"daemon, address = {process.pid}, {address!r}", program)
