# SPDX-License-Identifier: Apache-2.0
"""The blocking client."""

import contextlib
import copy
import functools
import inspect
import threading
import time
from collections.abc import Callable, Generator
from typing import ParamSpec, Self, TypeVar, Unpack, cast

from ._calls import Call
from ._core import BaseClient, election_options
from ._election import Leader, Observer
from ._handle import Handle, Steps
from ._request import Keys, LockOptions, Seconds
from ._scope import Entries
from .errors import HoldfastError, LockBusyError, LockLostError

P = ParamSpec("P")
T = TypeVar("T")


def _run(steps: Steps[T]) -> T:
    try:
        while True:
            step = next(steps)
            if not isinstance(step, Call):
                time.sleep(step)
                continue
            gate = threading.Lock()
            gate.acquire()
            step.wake = gate.release
            while not step.finished:
                gate.acquire(timeout=1)  # on Windows, Ctrl-C does not interrupt the wait
    except StopIteration as result:
        return cast(T, result.value)
    finally:
        steps.close()


class Lock(Handle):
    """A held lock. Release it even if it was lost: that lets the next owner start before the lease ends."""

    def release(self) -> None:
        """Releases the lock, and raises `LockLostError` if it was lost before. Further calls do nothing.

        If the daemon is silent it raises `UnavailableError` after 10 s, and the release continues in the background.
        """
        _run(self._release())

    def heartbeat(self) -> None:
        """Reports progress on a lock acquired with `heartbeat`."""
        _run(self._heartbeat())

    def on_lost(self, callback: Callable[[LockLostError], object]) -> None:
        """Runs the callback in a new thread when the lock is lost, or at once if it already is."""

        def ended() -> None:
            if self._claim.loss:
                threading.Thread(target=callback, args=(copy.copy(self._claim.loss),), daemon=True).start()

        self._listen(ended)

    def __enter__(self) -> Self:
        try:
            self.check()
        except LockLostError:
            self.release()
            raise
        self._scoped = True
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        try:
            self.release()
        except HoldfastError as failure:
            if error is None:
                raise
            if not isinstance(error, LockLostError):
                error.add_note(f"holdfast: {failure}")


class Leadership(Lock):
    """The lock of an elected leader. Its token identifies the term."""

    resign = Lock.release


class LockScope:
    """Holds a lock during a `with` block, or during each call of a decorated function."""

    def __init__(self, acquire: Callable[[], Lock]) -> None:
        self._acquire = acquire
        self._entries: Entries[Lock] = Entries()

    def __enter__(self) -> Lock:
        lock = self._acquire().__enter__()
        self._entries.push(lock)
        return lock

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._entries.pop().__exit__(kind, error, traceback)

    def __call__(self, function: Callable[P, T]) -> Callable[P, T]:
        if (
            inspect.iscoroutinefunction(function)
            or inspect.isgeneratorfunction(function)
            or inspect.isasyncgenfunction(function)
        ):
            raise TypeError("a coroutine or generator would run after the release; use holdfast.aio or a with block")

        @functools.wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            with self._acquire():
                return function(*args, **kwargs)

        return locked


class Client(BaseClient):
    """Acquires locks over one shared session, which it replaces if it ends. Create one for all threads."""

    def lock(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> LockScope:
        """`acquire` as a context manager or decorator. Leaving it raises `LockLostError` if the lock was lost."""
        return LockScope(lambda: self.acquire(key, wait=wait, **options))

    def acquire(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> Lock:
        """Acquires a key, or all of up to 16. Raises `LockBusyError` after `wait`; None waits forever.

        After any exception, including `KeyboardInterrupt`, nothing stays held.
        """
        return _run(self._acquire(Lock, key, wait, options))

    def try_acquire(self, key: Keys, **options: Unpack[LockOptions]) -> Lock | None:
        """Returns None instead of waiting for another holder."""
        with contextlib.suppress(LockBusyError):
            return self.acquire(key, wait=0, **options)
        return None

    def campaign(
        self, election: str, value: str, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Leadership:
        """Waits until the caller leads, in order of arrival, and publishes `value`. Leadership has no max hold."""
        return _run(self._acquire(Leadership, election, wait, election_options(value, options)))

    def observe(self, election: str) -> Generator[Leader | None, None, None]:
        """Yields the current leader, or None, and then each change. It can miss terms during an outage."""
        return Observer(self._dialer, election, lambda: self._closed).leaders()

    def close(self) -> None:
        """Releases all locks, which their handles report as lost, and fails waiting calls."""
        self._close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
