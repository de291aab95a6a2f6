# SPDX-License-Identifier: Apache-2.0
"""The I/O thread of one client.

It alone changes the client's sessions. Other threads append to its inbox and share no mutex with it, so a
signal handler or a finalizer can call the library wherever it has interrupted the library.
"""

import _socket
import select
import sys
import traceback
from collections import deque
from collections.abc import Generator
from typing import TypeVar

from . import _host
from ._validity import clock
from .errors import UnavailableError

T = TypeVar("T")
#: Runs on the I/O thread. It yields how long it may sleep at most, and is resumed in every loop iteration.
Task = Generator[float, None, T]

MAX_SLEEP = 0.25  # timers stop during a suspend, so the clock is read at least this often

if sys.platform == "win32":
    _select = _host.native("select", "select")

    def _ready(watched: dict[int, bool], timeout: float) -> set[int]:
        writers = [number for number, writing in watched.items() if writing]
        return {number for group in _select(watched, writers, writers, timeout) for number in group}

else:
    _poll, _IN, _OUT = _host.native("select", "poll"), select.POLLIN, select.POLLOUT

    def _ready(watched: dict[int, bool], timeout: float) -> set[int]:
        poller = _poll()
        for number, writing in watched.items():
            poller.register(number, _IN | _OUT if writing else _IN)
        return {number for number, _ in poller.poll(timeout * 1000)}


def sleep(seconds: float) -> Task[None]:
    end = clock() + seconds
    while (left := end - clock()) > 0:
        yield left


class Loop:
    """The thread runs while there are tasks. Only `post` and `wake` are for other threads."""

    def __init__(self) -> None:
        self.log = _host.BackgroundLog()
        self.running = False
        self.stalled = 0.0  # seconds for which the thread could not run, as when C code kept the GIL
        self.uptime = clock()  # at the start of this iteration, on a clock that leaves out those stalls
        self.watched: dict[int, bool] = {}  # descriptors, and whether each waits to write
        self.ready: set[int] = set()
        self._process = _host.process_id()
        self._inbox: deque[_host.Action] = deque()
        self._tasks: list[Task[None]] = []
        self._waker: _host.Waker | None = None
        self._woken = False
        self._turn = _host.new_lock()  # an interrupted or concurrent `post` can start a second thread

    @property
    def inherited(self) -> bool:
        """Whether this is a forked child's copy, which has no thread."""
        return self._process != _host.process_id()

    def post(self, action: _host.Action) -> None:
        """Runs the action on the I/O thread, after those posted before it."""
        self._inbox.append(action)
        if not self.running:
            self._start()
        self.wake()

    def wake(self) -> None:
        # Each write gives up the GIL, so one serves all callers until the thread's next iteration.
        if not self._woken and (waker := self._waker):
            self._woken = True
            waker.wake()

    def spawn(self, task: Task[None]) -> None:
        self._tasks.append(task)

    def open_socket(self, family: int) -> _socket.socket:
        sock = _socket.socket(family, _socket.SOCK_STREAM)
        _host.connections.add(sock)
        sock.setblocking(False)
        self.ready.discard(sock.fileno())
        return sock

    def close_socket(self, sock: _socket.socket) -> None:
        self.watched.pop(sock.fileno(), None)
        _host.connections.discard(sock)
        sock.close()

    def _start(self) -> None:
        try:
            waker, now = _host.Waker(), clock()
            self.running = True
            _host.start_thread(lambda: self._run(waker, now), ())
        except BaseException as error:
            self.running = False
            if type(error) in (OSError, RuntimeError):  # not a subclass that a signal handler raised
                raise UnavailableError(f"the client's thread cannot start: {error}") from None
            raise

    def _run(self, waker: _host.Waker, started: float) -> None:
        _host.io_threads.add(_host.thread_id())
        with self._turn:
            while True:
                self.running, self._waker = True, waker
                try:
                    self._serve(waker, started)
                finally:
                    self.running, self._waker, started = False, None, clock()
                if not self._inbox:  # only now, since whoever saw `running` relies on this thread
                    break
        _host.io_threads.discard(_host.thread_id())

    def _serve(self, waker: _host.Waker, last: float) -> None:
        pause = 0.0
        while self._inbox or self._tasks:
            self.ready = _ready({waker.fileno: False, **self.watched}, max(pause, 0))
            if waker.fileno in self.ready:
                waker.reset()
            self._woken = False  # also without a write, which a signal handler may have prevented
            now = clock()
            self.stalled, last = self.stalled + max(now - last - 2 * MAX_SLEEP, 0), now
            self.uptime = now - self.stalled
            for _ in range(len(self._inbox)):
                try:
                    self._inbox.popleft()()
                except Exception:  # noqa: BLE001
                    self.log.warning(f"internal error: {traceback.format_exc()}")
            pause = min([MAX_SLEEP, *map(self._step, self._tasks.copy())])

    def _step(self, task: Task[None]) -> float:
        try:
            return next(task)
        except StopIteration:
            pass
        except Exception:  # noqa: BLE001
            self.log.warning(f"internal error: {traceback.format_exc()}")
        self._tasks.remove(task)
        return 0  # another task may be waiting for this one
