# SPDX-License-Identifier: Apache-2.0
"""The asyncio client. Its methods match those of `holdfast.Client`.

The session runs on a background thread, so a busy event loop does not delay its heartbeats.
"""

import asyncio
import contextlib
import copy
import functools
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Sequence
from typing import Any, ParamSpec, Self, TypeVar, Unpack

from ._arguments import Seconds
from ._calls import Call
from ._chain import Chain
from ._core import BaseClient
from ._election import Leader, Observer
from ._handle import Handle, Steps, await_release
from ._leader import LeaderLoop
from ._request import Keys, LockOptions, check_call, check_keys, election_options, semaphore_options
from ._scope import Scope, Statement, guarded
from ._serialized import parse
from ._sessionless import SessionlessHandle, SessionlessOptions
from ._state import KeyState
from ._template import KeyTemplate, warn_of_fields
from .errors import HoldfastError, LockBusyError, LockLostError

__all__ = ["Client", "Leadership", "Lock", "LockScope", "Semaphore", "SessionlessLock"]

P = ParamSpec("P")
T = TypeVar("T")
L = TypeVar("L", bound="Lock")


def _on_loop(callback: Callable[[], object]) -> Callable[[], None]:
    loop = asyncio.get_running_loop()

    def schedule() -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(callback)

    return schedule


async def _wait(call: Call) -> None:
    done = asyncio.Event()
    call.wake = _on_loop(done.set)
    if not call.finished:
        await done.wait()


async def _run[T](steps: Steps[T]) -> T:
    while True:
        try:
            step = next(steps)
        except StopIteration as stop:
            result: T = stop.value
            return result
        await (_wait(step) if isinstance(step, Call) else asyncio.sleep(step))


def _check_not_generator(function: object) -> None:
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError("a generator would run after the release; use an async with block inside it")


async def _supervise(working: asyncio.Task[Any], term: Handle) -> asyncio.CancelledError | None:
    """Waits for the work, and cancels it once, on a loss or with the caller. Returns the caller's cancellation."""
    cancel, cancellation = functools.cache(working.cancel), None
    on_loop = _on_loop(cancel)
    term._listen(lambda: on_loop() if term._claim.loss else None)
    while not working.done():
        try:
            await asyncio.wait([working])
        except asyncio.CancelledError as error:
            cancellation = error
            cancel()
    return cancellation


class Lock(Handle):
    """A held lock. Its loss cancels the body of `async with`, which then raises `LockLostError`."""

    _task: asyncio.Task[Any] | None = None  # while it runs the body
    _cancelled = False

    async def release(self) -> None:
        """Releases the lock, and raises `LockLostError` if it was lost before. Further calls do nothing.

        In a signal handler, a finalizer or another thread, use `release_nowait`.
        """
        await _run(await_release(self._begin_release()))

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
        if self._task and not self._cancelled and not self._claim.released:  # each entry has a listener
            self._cancelled = self._task.cancel()

    def _begin_block(self) -> None:
        super()._begin_block()
        self._task = asyncio.current_task()
        self._earlier_cancels = self._task.cancelling() if self._task else 0
        claim, cancel = self._claim, _on_loop(self._cancel_body)
        self._listen(lambda: None if claim.released else cancel())

    async def __aenter__(self) -> Self:
        try:
            if statement := Statement.entering(self):
                statement.guard(self, self.release_nowait)
            self._begin_block()
            return self
        except BaseException:
            self.release_nowait()
            raise

    @guarded
    @inspect.markcoroutinefunction
    def __aexit__(
        self, kind: object, error: BaseException | None, traceback: object, statement: Statement | None = None
    ) -> Coroutine[Any, Any, None]:
        return self._end_block(self, error, statement)

    def _end_block(
        self, manager: object, error: BaseException | None, statement: Statement | None
    ) -> Coroutine[Any, Any, None]:
        done = self._begin_release()
        if statement:
            statement.finish(manager)
        return self._report(done, error)

    async def _report(self, done: Call | None, error: BaseException | None) -> None:
        task, self._task = self._task, None
        only_ours = task and self._cancelled and task.uncancel() <= self._earlier_cancels
        try:
            if not isinstance(error, GeneratorExit):  # a coroutine that the collector closes cannot wait
                await _run(await_release(done))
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


class SessionlessLock(SessionlessHandle):
    """A lock that lasts until its lease ends, whatever becomes of this process. Only `renew` extends it."""

    async def renew(self, lease: Seconds | None = None) -> None:
        """Makes the lock last for `lease` from now, by default the acquire's. Raises `LockLostError` if it has ended."""
        await _run(self._renew(lease))

    async def release(self) -> None:
        """Releases the lock, and raises `LockLostError` if it had ended. After `UnavailableError`, call it again."""
        await _run(self._release())


class LockScope(Scope[Lock]):
    """Holds a lock during an `async with` block, or during each call of a decorated coroutine function."""

    def __init__(self, acquire: Callable[[], Awaitable[Lock]], keys: Sequence[str] = ()) -> None:
        super().__init__()
        self._acquire, self._keys = acquire, keys

    async def __aenter__(self) -> Lock:
        statement, lock = Statement.entering(self), None
        try:
            lock = await self._acquire()
            lock._begin_block()
            self._enter(lock, statement)
            return lock
        except BaseException:
            if lock:
                self._leave(lock)._abandon()
            raise

    @guarded
    @inspect.markcoroutinefunction
    def __aexit__(
        self, kind: object, error: BaseException | None, traceback: object, statement: Statement | None = None
    ) -> Coroutine[Any, Any, None]:
        return self._exiting(statement)._end_block(self, error, statement)

    def __call__(self, function: Callable[P, Awaitable[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
        _check_not_generator(function)
        warn_of_fields(self._keys, function)

        @functools.wraps(function)
        async def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            async with self:
                return await function(*args, **kwargs)

        return locked


class Semaphore(LockScope):
    """Each acquire, `async with` block or call of a decorated function takes one permit, whichever task makes it."""

    def __init__(self, client: Client, key: str, permits: int, wait: Seconds | None, options: LockOptions) -> None:
        super().__init__(self.acquire)
        self._client, self._key, self._wait = client, key, wait
        self._options = semaphore_options(permits, options)
        check_call([key], options)

    async def acquire(self, *, wait: Seconds | None = None) -> Lock:
        """Takes a permit. Raises `LockBusyError` after `wait`, which defaults to the semaphore's."""
        return await self._client._hold(Lock, self._key, self._wait if wait is None else wait, self._options)

    async def try_acquire(self) -> Lock | None:
        """Returns None instead of waiting for a permit."""
        try:
            return await self.acquire(wait=0)
        except LockBusyError:
            return None


class Client(BaseClient):
    """Acquires locks over one shared session. It is not bound to an event loop."""

    def lock(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> LockScope:
        """`acquire` as a context manager or decorator, whose body is cancelled if the lock is lost."""
        return LockScope(lambda: self.acquire(key, wait=wait, **options), check_call(key, options))

    def synchronized(
        self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Callable[[Callable[P, Awaitable[T]]], Callable[P, Coroutine[Any, Any, T]]]:
        """`lock` as a decorator whose keys are `str.format` templates of the arguments, such as "order:{order.id}"."""
        templates = check_call(key, options)

        def decorate(function: Callable[P, Awaitable[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
            _check_not_generator(function)
            template = KeyTemplate(templates, function)

            @functools.wraps(function)
            async def locked(*args: P.args, **kwargs: P.kwargs) -> T:
                keys = template.keys(args, kwargs)
                async with self.lock(keys[0] if isinstance(key, str) else keys, wait=wait, **options):
                    return await function(*args, **kwargs)

            return locked

        return decorate

    def semaphore(
        self, key: str, n: int, /, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Semaphore:
        """A semaphore with `n` permits. All users of the key must give the same number."""
        return Semaphore(self, key, n, wait, options)

    async def acquire(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> Lock:
        """Acquires a key, or all of up to 16. Raises `LockBusyError` after `wait`. Cancelling leaves nothing held."""
        return await self._hold(Lock, key, wait, options)

    async def try_acquire(self, key: Keys, **options: Unpack[LockOptions]) -> Lock | None:
        """Returns None instead of waiting for another holder."""
        try:
            return await self.acquire(key, wait=0, **options)
        except LockBusyError:
            return None

    async def campaign(
        self, election: str, value: str, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Leadership:
        """Waits until the caller leads, in order of arrival, and publishes `value`. Leadership has no max hold."""
        return await self._hold(Leadership, election, wait, election_options(value, options))

    async def lead(
        self, election: str, value: str, work: Callable[[Leadership], Awaitable[T]], **options: Unpack[LockOptions]
    ) -> T:
        """Runs `work(leadership)` as a task whenever this process leads, through any outage.

        A loss cancels the work, which keeps the key until it has ended, and the loop campaigns again. If the work ends
        while it still leads, the loop resigns and returns its result or raises its exception. Cancelling the loop
        cancels the work and then resigns. A wrong argument, a denial or `close` ends the loop with an error.
        """
        _check_not_generator(work)
        loop = LeaderLoop(self, election, value, work, options)
        while not (ended := await self._serve_term(loop, work)):
            pass
        return ended.result()

    async def observe(self, election: str) -> AsyncGenerator[Leader | None]:
        """Yields the current leader, or None, and then each change. It can miss terms during an outage."""
        with contextlib.closing(Observer(self._broker(), check_keys([election])[0]).changes()) as changes:
            for change in changes:
                if isinstance(change, Call):
                    await _wait(change)
                else:
                    yield change

    async def inspect(self, key: str) -> KeyState:
        """Whether the key is locked, by whom, and who waits. For an election, those are its leader and candidates."""
        return await _run(self._inspect(key))

    async def acquire_sessionless(
        self, key: str, *, wait: Seconds | None = None, **options: Unpack[SessionlessOptions]
    ) -> SessionlessLock:
        """Acquires a lock that another process can renew or release. Raises `LockBusyError` after `wait`."""
        lock = SessionlessLock(self)
        try:
            await _run(lock._acquire(key, wait, options))
            return lock
        except BaseException:
            lock._abandon()
            raise

    async def try_acquire_sessionless(self, key: str, **options: Unpack[SessionlessOptions]) -> SessionlessLock | None:
        """Returns None instead of waiting for another holder."""
        try:
            return await self.acquire_sessionless(key, wait=0, **options)
        except LockBusyError:
            return None

    def restore(self, text: str) -> SessionlessLock:
        """The lock whose `serialize()` gave the text. It does no I/O, so the lock is `held` only after `renew()`."""
        lock = SessionlessLock(self)
        lock._name = parse(text)
        return lock

    async def close(self) -> None:
        """Fails waiting calls and releases all locks, which their handles report as lost.

        A running `async with` block is cancelled, but keeps its key until it ends. This does not wait for it.
        """
        await _run(self._close())

    async def _serve_term(self, loop: LeaderLoop, work: Callable[[Leadership], Awaitable[T]]) -> asyncio.Task[T] | None:
        """Returns the work if its outcome is the loop's."""

        async def run() -> T:
            term.check()  # other tasks have run since the grant
            term._worker = Chain.current()
            return await work(term)

        term, working = Leadership(), None
        try:
            await _run(loop.begin(term))
            working = asyncio.create_task(run())
            cancellation = await _supervise(working, term)
        except BaseException:
            if working and not working.done():  # a signal handler raised, or the collector closes this coroutine
                working.add_done_callback(lambda _: loop.end(term))
                with contextlib.suppress(RuntimeError):  # the loop is closed
                    working.cancel()
            else:
                loop.end(term)
            raise
        try:
            error = None if working.cancelled() else working.exception()
            dropped = loop.goes_on(term, error, cancelled=bool(cancellation))
        finally:
            await _run(loop.end(term))
            if cancellation:
                raise cancellation  # also on a closed client, because asyncio's timeouts and groups rely on it
        return None if dropped else working

    async def _hold(self, kind: type[L], key: Keys, wait: Seconds | None, options: LockOptions) -> L:
        lock = kind()
        try:
            await _run(self._acquire(lock, key, wait, options))
            return lock
        except BaseException:
            lock._abandon()
            raise

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
