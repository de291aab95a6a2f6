# SPDX-License-Identifier: Apache-2.0
"""Adapts to the host process: native threads under gevent and eventlet, forks, and running the application's code.

The library's I/O always runs on a native thread, so that a busy greenlet cannot delay a heartbeat.
"""

import _socket
import functools
import importlib
import logging
import os
import socket
import sys
import threading
import weakref
from collections import deque
from collections.abc import Callable
from typing import Any

Action = Callable[[], object]

log = logging.getLogger("holdfast")


def native(module: str, name: str) -> Any:
    """Returns a standard function as it was before any monkey patching."""
    if (monkey := sys.modules.get("gevent.monkey")) and monkey.is_module_patched(module):
        return monkey.get_original(module, name)
    if patcher := sys.modules.get("eventlet.patcher"):
        return getattr(patcher.original(module), name)
    return getattr(importlib.import_module(module), name)


start_thread: Callable[[Action, tuple[()]], int] = native("_thread", "start_new_thread")
thread_id: Callable[[], int] = native("_thread", "get_ident")
new_lock: Callable[[], threading.Lock] = native("_thread", "allocate_lock")

#: The threads that run a `Loop`. The collector can run the application's finalizers there.
io_threads: set[int] = set()
#: Open connections, which a forked child closes so that they end with the parent.
connections: set[_socket.socket] = set()
_forks = 0


def _after_fork() -> None:
    global _forks
    _forks += 1
    io_threads.clear()
    while connections:
        connections.pop().close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


def process_id() -> tuple[int, int]:
    """Differs from every ancestor's, even if a pid is reused or C code forks without Python's hooks."""
    return os.getpid(), _forks


def can_wait() -> bool:
    """False if the I/O thread would never answer, because it is the caller or the interpreter has stopped it."""
    return thread_id() not in io_threads and not sys.is_finalizing()


class Waker:
    """Makes a descriptor readable from any thread. It closes only once nobody can be using it."""

    def __init__(self) -> None:
        self._pair = getattr(_socket, "socketpair", socket.socketpair)()
        for end in self._pair:
            end.setblocking(False)
        self.fileno: int = self._pair[0].fileno()

    def wake(self) -> None:
        try:
            self._pair[1].send(b"\0")
        except BlockingIOError:
            pass

    def reset(self) -> None:
        try:
            self._pair[0].recv(65536)
        except BlockingIOError:
            pass

    def __del__(self) -> None:
        for end in getattr(self, "_pair", ()):
            end.close()


class Threads:
    """How the application's code blocks and runs. Subclasses do the same with green threads."""

    def gate(self) -> tuple[Action, Callable[[float], object]]:
        """Returns a function that any thread may call once, and one that waits some seconds for that call."""
        lock = new_lock()
        lock.acquire()
        return lock.release, lambda timeout: lock.acquire(timeout=timeout)

    def spawn(self, action: Action) -> None:
        """Runs the application's code concurrently. Any thread may call it."""
        # Tracing libraries hook into Thread.start, so that call too stays off the I/O thread.
        start_thread(action if _patched() else lambda: threading.Thread(target=action, daemon=True).start(), ())


class _Gevent(Threads):
    def __init__(self, gevent: Any) -> None:
        self._gevent, self._hub = gevent, gevent.get_hub()

    def gate(self) -> tuple[Action, Callable[[float], object]]:
        if self._gevent.getcurrent() is self._hub:  # a signal handler or finalizer, which must not switch
            return super().gate()
        event = importlib.import_module("gevent.event").Event()
        return functools.partial(self._hub.loop.run_callback_threadsafe, event.set), event.wait

    def spawn(self, action: Action) -> None:
        if self._hub.main_hub:
            self._hub.loop.run_callback_threadsafe(self._gevent.spawn, action)
        else:  # the hub of a pool thread may never run again
            super().spawn(action)


class _Eventlet(Threads):
    """Eventlet has no thread-safe call, so one green thread of each hub runs what native threads queue."""

    def __init__(self, eventlet: Any, hub: Any) -> None:
        self._eventlet, self._hub, self.process = eventlet, hub, process_id()
        self._actions: deque[Action] = deque()
        self._waker = Waker()
        eventlet.spawn_n(self._relay)

    def _relay(self) -> None:
        while self.process == process_id():  # a forked child must not consume its parent's wake-ups
            self._waker.reset()
            while self._actions:
                self._actions.popleft()()
            self._eventlet.hubs.trampoline(self._waker.fileno, read=True)

    def _soon(self, action: Action) -> None:
        self._actions.append(action)
        self._waker.wake()

    def gate(self) -> tuple[Action, Callable[[float], object]]:
        if self._eventlet.getcurrent() is self._hub.greenlet:
            return super().gate()
        gate = self._eventlet.Semaphore(0)
        return lambda: self._soon(gate.release), lambda timeout: gate.acquire(timeout=timeout)

    def spawn(self, action: Action) -> None:
        self._soon(lambda: self._eventlet.spawn_n(action))


_THREADS = Threads()


def _patched() -> str:
    if (monkey := sys.modules.get("gevent.monkey")) and monkey.is_module_patched("socket"):
        return "gevent"
    if (patcher := sys.modules.get("eventlet.patcher")) and patcher.is_monkey_patched("socket"):
        return "eventlet"
    return ""


def green_thread() -> object:
    """Identifies the calling greenlet under gevent or eventlet, without keeping it alive. Otherwise None."""
    return weakref.ref(sys.modules["greenlet"].getcurrent()) if _patched() else None


def threads() -> Threads:
    """The caller's kind of thread. It is looked up at each use, because servers patch after they import and fork."""
    match _patched():
        case "gevent":
            return _Gevent(sys.modules["gevent"])
        case "eventlet":
            eventlet = sys.modules["eventlet"]
            hub = eventlet.hubs.get_hub()
            relay: _Eventlet | None = getattr(hub, "holdfast_relay", None)
            if not relay or relay.process != process_id():
                relay = hub.holdfast_relay = _Eventlet(eventlet, hub)
            return relay
    return _THREADS


class BackgroundLog:
    """Takes the I/O thread's warnings to the application's handlers, and drops the oldest if those are stuck."""

    def __init__(self) -> None:
        self._threads = threads()
        self._pending: deque[str] = deque(maxlen=1000)
        self._writing = False

    def warning(self, message: str) -> None:
        self._pending.append(message)
        if not self._writing:
            self._writing = True
            try:
                self._threads.spawn(self._write)
            except RuntimeError:  # no thread can start; the next warning tries again
                self._writing = False

    def _write(self) -> None:
        try:
            self._flush()
        finally:
            self._writing = False
        self._flush()

    def _flush(self) -> None:
        while True:
            try:
                message = self._pending.popleft()
            except IndexError:
                return
            log.warning("%s", message)
