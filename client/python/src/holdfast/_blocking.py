# SPDX-License-Identifier: Apache-2.0
"""The blocking client."""

import contextlib
import copy
import functools
import inspect
from collections.abc import Callable, Generator
from typing import ParamSpec, Self, TypeVar, Unpack

from . import _host
from ._arguments import Seconds
from ._calls import Call
from ._core import BaseClient
from ._election import Leader, Observer
from ._handle import Handle, await_release, run_blocking, wait_blocking
from ._request import Keys, LockOptions, check_call, check_keys, election_options, semaphore_options
from ._scope import Scope, Statement, guarded
from .errors import HoldfastError, LockBusyError, LockLostError

P = ParamSpec("P")
T = TypeVar("T")
L = TypeVar("L", bound="Lock")


class Lock(Handle):
    """A held lock. Release it even if it was lost: that lets the next owner start before the lease ends."""

    def release(self) -> None:
        """Releases the lock, and raises `LockLostError` if it was lost before. Further calls do nothing.

        If the daemon is silent it raises `UnavailableError` after 10 s, and the release continues in the background.
        Any thread, signal handler or finalizer may call it.
        """
        run_blocking(await_release(self._begin_release()))

    def heartbeat(self) -> None:
        """Reports progress on a lock acquired with `heartbeat`."""
        run_blocking(self._heartbeat())

    def on_lost(self, callback: Callable[[LockLostError], object]) -> None:
        """Runs the callback in a new thread when the lock is lost, or at once if it already is."""
        if not callable(callback) or inspect.iscoroutinefunction(callback):
            raise TypeError("on_lost takes a plain function; with holdfast.aio, await wait_lost()")
        claim, threads = self._claim, _host.threads()

        def ended() -> None:
            if loss := claim.loss:
                with contextlib.suppress(RuntimeError):  # the process is exiting, or has run out of threads
                    threads.spawn(lambda: callback(copy.copy(loss)))

        self._listen(ended)

    def __enter__(self) -> Self:
        try:
            if statement := Statement.entering(self):
                statement.guard(self, self.release_nowait)
            self._begin_block()
            return self
        except BaseException:
            self.release_nowait()
            raise

    @guarded
    def __exit__(
        self, kind: object, error: BaseException | None, traceback: object, statement: Statement | None = None
    ) -> None:
        self._end_block(self, error, statement)

    def _end_block(self, manager: object, error: BaseException | None, statement: Statement | None) -> None:
        done = self._begin_release()
        if statement:
            statement.finish(manager)
        try:
            run_blocking(await_release(done))
        except HoldfastError as failure:
            if error is None:
                raise
            if not isinstance(error, LockLostError):
                error.add_note(f"holdfast: {failure}")


class Leadership(Lock):
    """The lock of an elected leader. Its token identifies the term."""

    resign = Lock.release


class LockScope(Scope[Lock]):
    """Holds a lock during a `with` block, or during each call of a decorated function."""

    def __init__(self, acquire: Callable[[], Lock]) -> None:
        super().__init__()
        self._acquire = acquire

    def __enter__(self) -> Lock:
        statement, lock = Statement.entering(self), None
        try:
            lock = self._acquire()
            lock._begin_block()
            self._enter(lock, statement)
            return lock
        except BaseException:
            if lock:
                self._leave(lock)._abandon()
            raise

    @guarded
    def __exit__(
        self, kind: object, error: BaseException | None, traceback: object, statement: Statement | None = None
    ) -> None:
        self._exiting(statement)._end_block(self, error, statement)

    def __call__(self, function: Callable[P, T]) -> Callable[P, T]:
        if (
            inspect.iscoroutinefunction(function)
            or inspect.isgeneratorfunction(function)
            or inspect.isasyncgenfunction(function)
        ):
            raise TypeError("a coroutine or generator would run after the release; use holdfast.aio or a with block")

        @functools.wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            with self:
                return function(*args, **kwargs)

        return locked


class Semaphore(LockScope):
    """Each acquire, `with` block or call of a decorated function takes one permit, whichever thread makes it."""

    def __init__(self, client: "Client", key: str, permits: int, wait: Seconds | None, options: LockOptions) -> None:
        super().__init__(lambda: self.acquire())
        self._client, self._key, self._wait = client, key, wait
        self._options = semaphore_options(permits, options)
        check_call([key], options)

    def acquire(self, *, wait: Seconds | None = None) -> Lock:
        """Takes a permit. Raises `LockBusyError` after `wait`, which defaults to the semaphore's."""
        return self._client._hold(Lock, self._key, self._wait if wait is None else wait, self._options)

    def try_acquire(self) -> Lock | None:
        """Returns None instead of waiting for a permit."""
        try:
            return self.acquire(wait=0)
        except LockBusyError:
            return None


class Client(BaseClient):
    """Acquires locks over one shared session, which it replaces if it ends. Create one for all threads."""

    def lock(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> LockScope:
        """`acquire` as a context manager or decorator. Leaving it raises `LockLostError` if the lock was lost."""
        check_call(key, options)
        return LockScope(lambda: self._call_acquire(key, wait, options))

    def semaphore(
        self, key: str, n: int, /, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Semaphore:
        """A semaphore with `n` permits. All users of the key must give the same number."""
        return Semaphore(self, key, n, wait, options)

    def acquire(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> Lock:
        """Acquires a key, or all of up to 16. Raises `LockBusyError` after `wait`; None waits forever.

        After any exception, including `KeyboardInterrupt`, nothing stays held.
        """
        return self._hold(Lock, key, wait, options)

    def try_acquire(self, key: Keys, **options: Unpack[LockOptions]) -> Lock | None:
        """Returns None instead of waiting for another holder."""
        try:
            return self._call_acquire(key, 0, options)
        except LockBusyError:
            return None

    def campaign(
        self, election: str, value: str, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Leadership:
        """Waits until the caller leads, in order of arrival, and publishes `value`. Leadership has no max hold."""
        return self._hold(Leadership, election, wait, election_options(value, options))

    def observe(self, election: str) -> Generator[Leader | None, None, None]:
        """Yields the current leader, or None, and then each change. It can miss terms during an outage."""
        return self._observe(check_keys([election])[0])

    def close(self) -> None:
        """Fails waiting calls and releases all locks, which their handles report as lost.

        A running `with` block is told of the loss too, but keeps its key until it ends. This does not wait for it.
        """
        run_blocking(self._close())

    _own_acquire = acquire

    def _call_acquire(self, key: Keys, wait: Seconds | None, options: LockOptions) -> Lock:
        # A signal handler can raise, and so drop the handle, after a call with **arguments but not after a plain one.
        if self.acquire == self._own_acquire:
            return self._hold(Lock, key, wait, options)
        return self.acquire(key, wait=wait, **options)  # a subclass's

    def _hold(self, kind: type[L], key: Keys, wait: Seconds | None, options: LockOptions) -> L:
        lock = kind()
        try:
            run_blocking(self._acquire(lock, key, wait, options))
            return lock
        except BaseException:
            lock._abandon()
            raise

    def _observe(self, election: str) -> Generator[Leader | None, None, None]:
        with contextlib.closing(Observer(self._broker(), election).changes()) as changes:
            for change in changes:
                if isinstance(change, Call):
                    wait_blocking(change)
                else:
                    yield change

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
