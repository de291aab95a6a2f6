# SPDX-License-Identifier: Apache-2.0
"""The blocking client's calls outside a session, and background release."""

import os
import pickle
from concurrent.futures import ThreadPoolExecutor

import pytest
from helpers import is_free, python, until

import holdfast
from holdfast import _host
from holdfast.testing import Server


def test_a_lock_survives_its_process(client, key):
    source = f"import holdfast; print(holdfast.Client(connect_timeout=30).acquire_sessionless({key!r}).serialize())"
    lock = client.restore(python(source).stdout.strip())
    assert client.try_acquire_sessionless(key) is None
    with pytest.raises(holdfast.NotHeldError, match="renew"):
        lock.check()
    lock.renew()
    lock.check()
    with pytest.raises(TypeError, match="serialize"):
        pickle.dumps(lock)
    lock.release()
    assert is_free(key)
    with pytest.raises(holdfast.NotHeldError):
        lock.renew()


def test_a_forked_child_can_release_it(key):
    python(f"""
        import holdfast, os
        lock = holdfast.Client(connect_timeout=30).acquire_sessionless({key!r})
        if not (pid := os.fork()):
            lock.release()
        else:
            assert os.waitpid(pid, 0)[1] == 0
    """)
    assert is_free(key)


def test_an_interrupted_acquire_leaves_the_queue(client, key):
    with client.lock(key):
        python(f"""
            import holdfast, signal, threading
            client = holdfast.Client(connect_timeout=30)
            def interrupt():
                while not client.inspect({key!r}).waiters:
                    pass
                signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
            signal.signal(signal.SIGINT, signal.default_int_handler)
            try:
                threading.Thread(target=interrupt).start()
                client.acquire_sessionless({key!r})
            except KeyboardInterrupt:
                while client.inspect({key!r}).waiters:
                    pass
        """)
    assert is_free(key)


def test_mistakes_are_errors(client, key):
    for option in ("owner", "min_hold", "heartbeat", "ttl"):
        with pytest.raises(TypeError):
            client.acquire_sessionless(key, **{option: 1})
    for call in (client.acquire_sessionless, client.inspect, client.restore):
        for argument in ([key], None, b"k", ""):
            with pytest.raises(holdfast.InvalidArgumentError):
                call(argument)
    with pytest.raises(holdfast.InvalidArgumentError):
        holdfast.Client(background_release="yes")


@pytest.mark.parametrize(("args", "count"), [([], 120), (["--max-calls-per-connection=16"], 40)])
def test_waiting_calls_share_connections_and_block_no_release(args, count, monkeypatch):
    monkeypatch.setenv("HOLDFAST_TEST_BINARY", f"{os.environ['HOLDFAST_BIN']}/holdfastd")
    with Server(args=args) as server, ThreadPoolExecutor(count) as pool:
        client, before = server.client(connect_timeout=30), len(_host.connections)
        first = client.acquire_sessionless("k")
        waiters = [pool.submit(lambda: client.acquire_sessionless("k", wait=60).release()) for _ in range(count)]
        until(lambda: client.inspect("k").waiter_count == count)
        assert len(_host.connections) - before <= 4
        first.release()
        assert [waiter.exception(60) for waiter in waiters] == [None] * count


def test_inspect_describes_holders_and_waiters(key):
    with holdfast.Client(name="shop", connect_timeout=30) as client, ThreadPoolExecutor() as pool:
        with client.lock(key, shared=True, note="reader", lease=20) as lock:
            pool.submit(client.acquire, key, note="writer")
            until(lambda: client.inspect(key).waiters)
            state = client.inspect(key)
        (holder,), (waiter,) = state.holders, state.waiters
    assert (state.key, holder.note, holder.mode, holder.token) == (key, "reader", "shared", lock.token)
    assert 0 <= holder.held_for and 0 < holder.expires_in <= 20 and lock.owner not in repr(state)
    assert (waiter.note, waiter.mode, waiter.client.name, waiter.client.pid) == (
        "writer",
        "exclusive",
        "shop",
        os.getpid(),
    )


def test_a_background_release_precedes_nested_acquires(key):
    with holdfast.Client(background_release=True, connect_timeout=30) as client, client.lock(key) as outer:
        for _ in range(200):
            for keys in ([key, f"{key}/inner"], f"{key}/inner"):
                with client.lock(keys, wait=0) as inner:
                    assert inner.owner == outer.owner
        assert not client.inspect(f"{key}/inner").locked
    assert is_free(key)


def test_a_release_in_a_later_exit_hook_is_not_left_behind(key):
    python(f"""
        import atexit
        atexit.register(lambda: client.acquire({key!r}).release())
        import holdfast
        client = holdfast.Client(background_release=True, reconnect_grace=60, connect_timeout=30)
    """)
    assert is_free(key)


def test_a_multiprocessing_child_flushes_its_releases(client, key):
    python(f"""
        import holdfast, multiprocessing, time
        def child():
            client = holdfast.Client(background_release=True, reconnect_grace=60, connect_timeout=30)
            locks = [client.acquire(f"{key}/{{number}}") for number in range(50)]
            # The I/O thread stalls until the child's exit has begun.
            broker = client._broker()
            def stall():
                while not broker.exiting:
                    time.sleep(0.01)
            broker.loop.post(stall)
            for lock in locks:
                lock.release()
        process = multiprocessing.get_context("fork").Process(target=child)
        process.start()
        process.join()
    """)
    assert not any(client.inspect(f"{key}/{number}").locked for number in range(50))


def test_a_holder_shows_its_clients_name(key):
    with holdfast.Client(name="the shop", connect_timeout=30) as client:
        client.acquire_sessionless(key)
        assert client.inspect(key).holders[0].client.name == "the shop"
    with holdfast.Client(name="café\n", connect_timeout=30) as client:
        assert client.acquire_sessionless(f"{key}/not a header").held


def test_a_renewal_after_the_max_hold_names_it(client, key):
    lock = client.acquire_sessionless(key, max_hold=2)
    with client.lock(key), pytest.raises(holdfast.LockLostError, match="max hold has passed"):
        lock.renew()
