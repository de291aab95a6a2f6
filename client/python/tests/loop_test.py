# SPDX-License-Identifier: Apache-2.0
"""How other threads wake the I/O thread."""

import queue
import threading

import pytest

from holdfast import _host, _loop


@pytest.fixture
def loop():
    """A running loop that has nothing to do."""
    running, started, stopped = _loop.Loop(), threading.Event(), threading.Event()

    def idle():
        started.set()
        while not stopped.is_set():
            yield 3600

    running.post(lambda: running.spawn(idle()))
    assert started.wait(20)
    yield running
    running.post(stopped.set)


def test_posts_to_a_busy_thread_share_one_wake_up(loop, monkeypatch):
    monkeypatch.setattr(_loop, "MAX_SLEEP", 3600)
    busy, go_on, done, writes = threading.Event(), threading.Event(), queue.Queue(), []
    loop.post(lambda: (busy.set(), go_on.wait(20)))
    assert busy.wait(20)
    wake = _host.Waker.wake
    monkeypatch.setattr(_host.Waker, "wake", lambda waker: (writes.append(waker), wake(waker)))
    for number in range(100):
        loop.post(lambda number=number: done.put(number))
    assert writes.count(loop._waker) <= 1
    go_on.set()
    assert [done.get(timeout=20) for _ in range(100)] == list(range(100))
    loop.post(lambda: done.put("later"))
    assert done.get(timeout=20) == "later"


def test_an_interrupted_wake_up_does_not_suppress_later_ones(loop, monkeypatch):
    def interrupted(_):
        raise KeyboardInterrupt

    done = queue.Queue()
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(_host.Waker, "wake", interrupted)
        while True:  # an earlier wake-up may still be pending
            loop.wake()
    loop.post(lambda: (monkeypatch.setattr(_loop, "MAX_SLEEP", 3600), done.put("first")))
    assert done.get(timeout=20) == "first"
    loop.post(lambda: done.put("second"))
    assert done.get(timeout=20) == "second"
