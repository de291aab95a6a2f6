# SPDX-License-Identifier: Apache-2.0
"""The clients and locks as structural types. Annotate with these to let a test pass its own fake or mock.

The members are documented on the classes in `holdfast` and `holdfast.aio`.
"""

import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from types import TracebackType
from typing import TYPE_CHECKING, Any, ParamSpec, Protocol, Self, TypeVar, Unpack

from ._arguments import Seconds
from ._election import Leader
from ._request import Keys, LockOptions
from ._sessionless import SessionlessOptions
from ._state import KeyState
from .errors import LockLostError

__all__ = [
    "AsyncClient",
    "AsyncLeadership",
    "AsyncLock",
    "AsyncLockScope",
    "AsyncSemaphore",
    "AsyncSessionlessLock",
    "Client",
    "Leadership",
    "Lock",
    "LockScope",
    "Semaphore",
    "SessionlessLock",
]

P = ParamSpec("P")
T = TypeVar("T")


class _Handle(Protocol):
    @property
    def key(self) -> str: ...
    @property
    def token(self) -> int: ...
    @property
    def tokens(self) -> dict[str, int]: ...
    @property
    def owner(self) -> str: ...
    @property
    def held(self) -> bool: ...
    def check(self) -> None: ...
    def release_nowait(self) -> None: ...


class _SessionlessHandle(Protocol):
    @property
    def key(self) -> str: ...
    @property
    def token(self) -> int: ...
    @property
    def held(self) -> bool: ...
    def check(self) -> None: ...
    def serialize(self) -> str: ...


class _Exit(Protocol):
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None, /
    ) -> None: ...


class _AsyncExit(Protocol):
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None, /
    ) -> None: ...


class Lock(_Handle, _Exit, Protocol):
    """See `holdfast.Lock`."""

    def release(self) -> None: ...
    def heartbeat(self) -> None: ...
    def on_lost(self, callback: Callable[[LockLostError], object]) -> None: ...
    def __enter__(self) -> Self: ...


class Leadership(Lock, Protocol):
    """See `holdfast.Leadership`."""

    def resign(self) -> None: ...


class SessionlessLock(_SessionlessHandle, Protocol):
    """See `holdfast.SessionlessLock`."""

    def renew(self, lease: Seconds | None = None) -> None: ...
    def release(self) -> None: ...


class LockScope(_Exit, Protocol):
    """See `holdfast.LockScope`."""

    def __enter__(self) -> Lock: ...
    def __call__(self, function: Callable[P, T]) -> Callable[P, T]: ...


class Semaphore(LockScope, Protocol):
    """See `holdfast.Semaphore`."""

    def acquire(self, *, wait: Seconds | None = None) -> Lock: ...
    def try_acquire(self) -> Lock | None: ...


class Client(_Exit, Protocol):
    """See `holdfast.Client`."""

    def lock(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> LockScope: ...
    def semaphore(
        self, key: str, n: int, /, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Semaphore: ...
    def acquire(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> Lock: ...
    def try_acquire(self, key: Keys, **options: Unpack[LockOptions]) -> Lock | None: ...
    def campaign(
        self, election: str, value: str, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Leadership: ...
    def observe(self, election: str) -> Iterator[Leader | None]: ...
    def synchronized(
        self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Callable[[Callable[P, T]], Callable[P, T]]: ...
    def lead(
        self,
        election: str,
        value: str,
        work: Callable[[Leadership, threading.Event], T],
        *,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> T | None: ...
    def inspect(self, key: str) -> KeyState: ...
    def acquire_sessionless(
        self, key: str, *, wait: Seconds | None = None, **options: Unpack[SessionlessOptions]
    ) -> SessionlessLock: ...
    def try_acquire_sessionless(self, key: str, **options: Unpack[SessionlessOptions]) -> SessionlessLock | None: ...
    def restore(self, text: str) -> SessionlessLock: ...
    def close(self) -> None: ...
    def __enter__(self) -> Self: ...


class AsyncLock(_Handle, _AsyncExit, Protocol):
    """See `holdfast.aio.Lock`."""

    async def release(self) -> None: ...
    async def heartbeat(self) -> None: ...
    async def wait_lost(self) -> LockLostError | None: ...
    async def __aenter__(self) -> Self: ...


class AsyncLeadership(AsyncLock, Protocol):
    """See `holdfast.aio.Leadership`."""

    async def resign(self) -> None: ...


class AsyncSessionlessLock(_SessionlessHandle, Protocol):
    """See `holdfast.aio.SessionlessLock`."""

    async def renew(self, lease: Seconds | None = None) -> None: ...
    async def release(self) -> None: ...


class AsyncLockScope(_AsyncExit, Protocol):
    """See `holdfast.aio.LockScope`."""

    async def __aenter__(self) -> AsyncLock: ...
    def __call__(self, function: Callable[P, Awaitable[T]]) -> Callable[P, Coroutine[Any, Any, T]]: ...


class AsyncSemaphore(AsyncLockScope, Protocol):
    """See `holdfast.aio.Semaphore`."""

    async def acquire(self, *, wait: Seconds | None = None) -> AsyncLock: ...
    async def try_acquire(self) -> AsyncLock | None: ...


class AsyncClient(_AsyncExit, Protocol):
    """See `holdfast.aio.Client`."""

    def lock(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> AsyncLockScope: ...
    def semaphore(
        self, key: str, n: int, /, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> AsyncSemaphore: ...
    async def acquire(self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]) -> AsyncLock: ...
    async def try_acquire(self, key: Keys, **options: Unpack[LockOptions]) -> AsyncLock | None: ...
    async def campaign(
        self, election: str, value: str, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> AsyncLeadership: ...
    def observe(self, election: str) -> AsyncIterator[Leader | None]: ...
    def synchronized(
        self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Callable[[Callable[P, Awaitable[T]]], Callable[P, Coroutine[Any, Any, T]]]: ...
    async def lead(
        self, election: str, value: str, work: Callable[[AsyncLeadership], Awaitable[T]], **options: Unpack[LockOptions]
    ) -> T: ...
    async def inspect(self, key: str) -> KeyState: ...
    async def acquire_sessionless(
        self, key: str, *, wait: Seconds | None = None, **options: Unpack[SessionlessOptions]
    ) -> AsyncSessionlessLock: ...
    async def try_acquire_sessionless(
        self, key: str, **options: Unpack[SessionlessOptions]
    ) -> AsyncSessionlessLock | None: ...
    def restore(self, text: str) -> AsyncSessionlessLock: ...
    async def close(self) -> None: ...
    async def __aenter__(self) -> Self: ...


if TYPE_CHECKING:  # the type checker verifies that the real clients, and all that they return, conform
    from . import _blocking, aio

    _client: Client = _blocking.Client()
    _async_client: AsyncClient = aio.Client()
