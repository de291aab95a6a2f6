# SPDX-License-Identifier: Apache-2.0
"""The blocking client."""

import contextlib
import copy
import functools
import inspect
import threading
from collections.abc import Callable, Generator, Sequence
from typing import ParamSpec, Self, TypeVar, Unpack

from . import _host
from ._arguments import Seconds
from ._calls import Call
from ._chain import Chain
from ._core import BaseClient
from ._election import Leader, Observer
from ._handle import Handle, Steps, await_release, run_blocking, wait_blocking
from ._leader import POLL, LeaderLoop
from ._request import Keys, LockOptions, check_call, check_keys, election_options, semaphore_options
from ._scope import Scope, Statement, guarded
from ._serialized import parse
from ._sessionless import SessionlessHandle, SessionlessOptions
from ._state import KeyState
from ._template import KeyTemplate, warn_of_fields
from ._transactions import in_django_transaction
from .errors import HoldfastError, LockBusyError, LockLostError

P = ParamSpec("P")
T = TypeVar("T")
L = TypeVar("L", bound="Lock")

_RUNS_LATER = "a coroutine or generator would run after the release; use holdfast.aio or a with block"


def _check_plain(function: object) -> None:
    if (
        inspect.iscoroutinefunction(function)
        or inspect.isgeneratorfunction(function)
        or inspect.isasyncgenfunction(function)
    ):
        raise TypeError(_RUNS_LATER)


def _runs_later(function: Callable[..., object], result: object) -> bool:
    """Whether the call has yet to run the function's body.

    Only the result tells: an inner decorator may pass a coroutine or generator on, or run it to its end.
    """
    if inspect.iscoroutine(result):
        return True
    if not hasattr(function, "__wrapped__"):
        return False
    body = inspect.unwrap(function)
    if not (inspect.isgeneratorfunction(body) or inspect.isasyncgenfunction(body)):
        return False
    generator = getattr(result, "gen", result)  # as contextlib's decorators wrap it
    return inspect.isgenerator(generator) or inspect.isasyncgen(generator)


def _finished[T](function: Callable[..., T], result: T) -> T:
    """Returns the result of a call, unless that has yet to run the function's body."""
    if not _runs_later(function, result):
        return result
    if inspect.iscoroutine(result):
        result.close()
    raise TypeError(_RUNS_LATER)


def _run_until(steps: Steps[None], stop: threading.Event) -> bool:
    """Returns False, with steps left, once the event is set."""
    while not stop.is_set():
        match next(steps, None):
            case None:
                return True
            case Call() as call:
                wait_blocking(call, POLL, stop.is_set)
            case pause:
                stop.wait(pause)
    return False


def _stopping(term: Leadership, stop: threading.Event) -> threading.Event:
    """An event for the end of the term or of the loop. Setting it ends the thread that watches for those."""
    stopping = threading.Event()

    def watch() -> None:
        while not stopping.wait(POLL):
            if stop.is_set() or not term.held:
                stopping.set()

    term.on_lost(lambda _: stopping.set())
    _host.threads().spawn(watch)
    return stopping


class Lock(Handle):
    """A held lock. Release it even if it was lost: that lets the next owner start before the lease ends."""

    def release(self) -> None:
        """Releases the lock, and raises `LockLostError` if it was lost before. Further calls do nothing.

        If the daemon or its store is silent it returns after 10 s, and the release continues in the background.
        Any thread, signal handler or finalizer may call it.
        """
        repeated, done = self._claim.released, self._begin_release()
        if not repeated:
            self._check_committed()
        run_blocking(await_release(done))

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
        repeated, done = self._claim.released, self._begin_release()
        if statement:
            statement.finish(manager)
        if not repeated and error is None:  # an exception usually rolls the transaction back
            self._check_committed()
        try:
            run_blocking(await_release(done))
        except HoldfastError as failure:
            if error is None:
                raise
            if not isinstance(error, LockLostError):
                error.add_note(f"holdfast: {failure}")

    def _check_committed(self) -> None:
        claim = self._claim
        if claim.released and not claim.request.limit and in_django_transaction():
            kept = {key for other in claim.sharers() for key in other.request.keys}
            if freed := [key for key in claim.request.keys if key not in kept]:
                self._broker.warnings.open_transaction(freed[0])


class Leadership(Lock):
    """The lock of an elected leader. Its token identifies the term."""

    resign = Lock.release


class SessionlessLock(SessionlessHandle):
    """A lock that lasts until its lease ends, whatever becomes of this process. Only `renew` extends it."""

    def renew(self, lease: Seconds | None = None) -> None:
        """Makes the lock last for `lease` from now, by default the acquire's. Raises `LockLostError` if it has ended."""
        run_blocking(self._renew(lease))

    def release(self) -> None:
        """Releases the lock, and raises `LockLostError` if it had ended. After `UnavailableError`, call it again."""
        run_blocking(self._release())


class LockScope(Scope[Lock]):
    """Holds a lock during a `with` block, or during each call of a decorated function."""

    def __init__(self, acquire: Callable[[], Lock], keys: Sequence[str] = ()) -> None:
        super().__init__()
        self._acquire, self._keys = acquire, keys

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
        _check_plain(function)
        warn_of_fields(self._keys, function)
        warn_once = functools.cache(lambda: _host.log.warning("%r runs without its lock: %s", function, _RUNS_LATER))

        @functools.wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> T:
            with self:
                result = function(*args, **kwargs)
                if _runs_later(function, result):
                    warn_once()  # an error would break existing programs
                return result

        return locked


class Semaphore(LockScope):
    """Each acquire, `with` block or call of a decorated function takes one permit, whichever thread makes it."""

    def __init__(self, client: Client, key: str, permits: int, wait: Seconds | None, options: LockOptions) -> None:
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
        return LockScope(lambda: self._call_acquire(key, wait, options), check_call(key, options))

    def synchronized(
        self, key: Keys, *, wait: Seconds | None = None, **options: Unpack[LockOptions]
    ) -> Callable[[Callable[P, T]], Callable[P, T]]:
        """`lock` as a decorator whose keys are `str.format` templates of the arguments, such as "order:{order.id}"."""
        templates = check_call(key, options)

        def decorate(function: Callable[P, T]) -> Callable[P, T]:
            _check_plain(function)
            template = KeyTemplate(templates, function)

            @functools.wraps(function)
            def locked(*args: P.args, **kwargs: P.kwargs) -> T:
                keys = template.keys(args, kwargs)
                with self.lock(keys[0] if isinstance(key, str) else keys, wait=wait, **options):
                    return _finished(function, function(*args, **kwargs))

            return locked

        return decorate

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

    def lead(
        self,
        election: str,
        value: str,
        work: Callable[[Leadership, threading.Event], T],
        *,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> T | None:
        """Calls `work(leadership, stopping)` in this thread whenever this process leads, through any outage.

        The work must end soon after `stopping` is set, and keeps the key until it has. If it ends while it still
        leads, the loop resigns and returns its result or raises its exception. After a loss the loop campaigns again.
        Setting `stop` resigns and returns None. A wrong argument, a denial or `close` ends the loop with an error.
        """
        _check_plain(work)
        if stop is not None and not hasattr(stop, "is_set"):
            raise TypeError("stop must be a threading.Event")
        loop, stop = LeaderLoop(self, election, value, work, options), stop or threading.Event()
        while True:
            term, stopping = Leadership(), None
            try:
                if not _run_until(loop.begin(term), stop):
                    return None
                stopping, term._worker = _stopping(term, stop), Chain.current()
                try:
                    result = _finished(work, work(term, stopping))
                except Exception as error:
                    if not loop.goes_on(term, error, cancelled=stop.is_set()):
                        raise
                else:
                    if not loop.goes_on(term, None, cancelled=stop.is_set()):
                        return result
            finally:
                try:
                    resigning = loop.end(term)
                except BaseException:  # from a signal handler; a term has no max hold that would end it
                    loop.end(term)
                    raise
                finally:
                    if stopping:
                        stopping.set()
                run_blocking(resigning)

    def observe(self, election: str) -> Generator[Leader | None]:
        """Yields the current leader, or None, and then each change. It can miss terms during an outage."""
        return self._observe(check_keys([election])[0])

    def inspect(self, key: str) -> KeyState:
        """Whether the key is locked, by whom, and who waits. For an election, those are its leader and candidates."""
        return run_blocking(self._inspect(key))

    def acquire_sessionless(
        self, key: str, *, wait: Seconds | None = None, **options: Unpack[SessionlessOptions]
    ) -> SessionlessLock:
        """Acquires a lock that another process can renew or release. Raises `LockBusyError` after `wait`."""
        lock = SessionlessLock(self)
        try:
            run_blocking(lock._acquire(key, wait, options))
            return lock
        except BaseException:
            lock._abandon()
            raise

    def try_acquire_sessionless(self, key: str, **options: Unpack[SessionlessOptions]) -> SessionlessLock | None:
        """Returns None instead of waiting for another holder."""
        try:
            return self.acquire_sessionless(key, wait=0, **options)
        except LockBusyError:
            return None

    def restore(self, text: str) -> SessionlessLock:
        """The lock whose `serialize()` gave the text. It does no I/O, so the lock is `held` only after `renew()`."""
        lock = SessionlessLock(self)
        lock._name = parse(text)
        return lock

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

    def _observe(self, election: str) -> Generator[Leader | None]:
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
