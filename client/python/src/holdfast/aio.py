# SPDX-License-Identifier: Apache-2.0
"""The asyncio client. Its methods match those of `holdfast.Client`.

The session runs on background threads, so a busy event loop does not delay its heartbeats.
"""

import asyncio
import contextlib
import copy
import functools
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine
from concurrent.futures import Future
from typing import Any, ParamSpec, Self, TypeVar, Unpack, cast

from ._calls import Call
from ._core import BaseClient, election_options
from ._election import Leader, Observer
from ._handle import Handle, Steps
from ._request import Keys, LockOptions, Seconds
from ._scope import Entries
from .errors import HoldfastError, LockBusyError, LockLostError

__all__ = ["Client", "Leadership", "Lock", "LockScope"]

P = ParamSpec("P")
T = TypeVar("T")


def _on_loop(callback: Callable[[], object]) -> Callable[[], None]:
    loop = asyncio.get_running_loop()

    def schedule() -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(callback)

    return schedule


def _in_daemon_thread(function: Callable[[], T]) -> Awaitable[T]:
    """An endless wait in an executor would occupy a worker and block the exit of the process."""
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(function())
        except Exception as error:  # noqa: BLE001
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return asyncio.wrap_future(future)


async def _run(steps: Steps[T]) -> T:
    try:
        while True:
            step = next(steps)
            if not isinstance(step, Call):
                await asyncio.sleep(step)
                continue
            done = asyncio.Event()
            step.wake = _on_loop(done.set)
            if not step.finished:
                await done.wait()
    except StopIteration as result:
        return cast(T, result.value)
    finally:
        steps.close()


class Lock(Handle):
    """A held lock. Its loss cancels the body of `async with`, which then raises `LockLostError`."""

    _task: asyncio.Task[Any] | None = None  # while it runs the body
    _cancelled = False

    async def release(self) -> None:
        """Releases the lock, and raises `LockLostError` if it was lost before. Further calls do nothing."""
        await _run(self._release())

    async def heartbeat(self) -> None:
        """Reports progress on a lock acquired with `heartbeat`."""
        await _run(self._heartbeat())

    async def wait_lost(self) -> LockLostError | None:
        """Waits for the loss of the lock. Returns None if it is released instead."""
        await self._ended.wait()
        return copy.copy(self._claim.loss)

    @functools.cached_property
    def _ended(self) -> asyncio.Event:
        event = asyncio.Event()
        self._listen(_on_loop(event.set))
        return event

    def _cancel_body(self) -> None:
        if self._task and not self._released:
            self._cancelled = self._task.cancel()

    async def __aenter__(self) -> Self:
        try:
            self.check()
        except LockLostError:
            await self.release()
            raise
        self._scoped, self._task = True, asyncio.current_task()
        self._earlier_cancels = self._task.cancelling() if self._task else 0
        cancel = _on_loop(self._cancel_body)
        self._listen(lambda: None if self._released else cancel())
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        task, self._task = self._task, None
        only_ours = task and self._cancelled and task.uncancel() <= self._earlier_cancels
        try:
            await self.release()
        except HoldfastError as failure:
            if error is None:
                raise
            if not isinstance(error, LockLostError):
                error.add_note(f"holdfast: {failure}")
        if only_ours and self._claim.loss and isinstance(error, asyncio.CancelledError):
            raise copy.copy(self._claim.loss) from error


class Leadership(Lock):
    """The lock of an elected leader. Its token identifies the term."""

    resign = Lock.release


class LockScope:
    """Holds a lock during an `async with` block, or during each call of a decorated coroutine function."""

    def __init__(self, acquire: Callable[[], Awaitable[Lock]]) -> None:
        self._acquire = acquire
        self._entries: Entries[Lock] = Entries()

    async def __aenter__(self) -> Lock:
        lock = await (await self._acquire()).__aenter__()
        self._entries.push(lock)
        return lock

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._entries.pop().__aexit__(kind, error, traceback)

    def __call__(self, function: Callable[P, Awaitable[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
        @functools.wraps(function)
        async def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            async with await self._acquire():
                return await function(*args, **kwargs)

        return locked


class Client(BaseClient):
    """Acquires locks over one shared session. It is not bound to an event loop."""

    def lock(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> LockScope:
        """`acquire` as a context manager or decorator, whose body is cancelled if the lock is lost."""
        return LockScope(lambda: self.acquire(key, wait=wait, **options))

    async def acquire(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> Lock:
        """Acquires a key, or all of up to 16. Raises `LockBusyError` after `wait`. Cancelling leaves nothing held."""
        return await _run(self._acquire(Lock, key, wait, options))

    async def try_acquire(self, key: Keys, **options: Unpack[LockOptions]) -> Lock | None:
        """Returns None instead of waiting for another holder."""
        with contextlib.suppress(LockBusyError):
            return await self.acquire(key, wait=0, **options)
        return None

    async def campaign(
        self, election: str, value: str, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Leadership:
        """Waits until the caller leads, in order of arrival, and publishes `value`. Leadership has no max hold."""
        return await _run(self._acquire(Leadership, election, wait, election_options(value, options)))

    async def observe(self, election: str) -> AsyncGenerator[Leader | None, None]:
        """Yields the current leader, or None, and then each change. It can miss terms during an outage."""
        stopped = False
        leaders = Observer(self._dialer, election, lambda: stopped or self._closed).leaders()
        try:
            while True:
                yield await _in_daemon_thread(leaders.__next__)
        finally:
            stopped = True

    async def close(self) -> None:
        """Releases all locks, which their handles report as lost, and fails waiting calls."""
        await asyncio.to_thread(self._close)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
