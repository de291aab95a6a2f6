# SPDX-License-Identifier: Apache-2.0
"""Pairs the entry of a `with` statement with its exit, and releases the lock if that exit never runs.

A signal handler can raise on the first instruction of `__exit__`, before any `try`. But the statement looks
`__exit__` up before it calls `__enter__`, and holds the only reference to the result until the block has ended.
"""

import contextlib
import functools
import itertools
import sys
import traceback
import weakref
from collections.abc import Callable
from types import CodeType
from typing import Any, NamedTuple, cast

from . import _host
from ._chain import current_holder
from ._handle import Handle

#: Like the statement, these look the exit up before they enter.
_STACK_ENTRIES = (contextlib.ExitStack.enter_context.__code__, contextlib.AsyncExitStack.enter_async_context.__code__)


class Statement:
    """One execution of a `with` statement, or one entry of an `ExitStack`."""

    def __init__(self, *, always_exits: bool) -> None:
        self.always_exits = always_exits  # a stack may drop its exits on purpose, with `pop_all`
        self.lock: Handle | None = None
        self.exit: Callable[[], Any] = lambda: None  # a weak reference
        self.swapped = False  # a direct exit has taken its lock, and may have been meant for another block
        self._caller = current_holder(), _host.green_thread()

    @staticmethod
    def entering(manager: Any) -> Statement | None:
        """The statement that is about to call `__enter__`. There is none with a direct call."""
        statement: Statement | None = manager._statements.pop(_host.thread_id(), None)
        if statement and statement.exit() and statement._caller == (current_holder(), _host.green_thread()):
            return statement
        return None

    def guard(self, lock: Handle, release: Callable[[], object]) -> None:
        # The bound exit owns the reference to itself. So the collector does not call back if it finds the block in
        # a suspended generator, whose clean-up has yet to run under the lock.
        self.lock, bound = lock, self.exit()
        if self.always_exits:
            bound.guard = weakref.ref(bound, lambda _: release())

    def finish(self, manager: Any) -> None:
        self.lock = None
        if bound := self.exit():
            bound.guard = None
        if manager._statements.get(_host.thread_id()) is self:  # a direct call
            del manager._statements[_host.thread_id()]


def _stack_method() -> CodeType | None:
    """The method of an exit stack that is making the present lookup, perhaps through a proxy."""
    for frame, _ in itertools.islice(traceback.walk_stack(sys._getframe()), 8):
        if frame.f_globals is vars(contextlib) and frame.f_code.co_name == "_lookup_special" and frame.f_back:
            return frame.f_back.f_code
    return None


class _GuardedExit:
    def __init__(self, function: Callable[..., object]) -> None:
        self.__wrapped__ = function  # unittest.mock looks there for a coroutine function

    def __get__(self, manager: Any, owner: type | None = None) -> Callable[..., object]:
        method = _stack_method()
        if manager is None or (method and method not in _STACK_ENTRIES):
            return cast(Callable[..., object], self.__wrapped__.__get__(manager, owner))
        statement = manager._statements[_host.thread_id()] = Statement(always_exits=not method)
        bound = functools.partial(self.__wrapped__, manager, statement=statement)
        statement.exit = weakref.ref(bound)
        return bound


def guarded[F: Callable[..., object]](function: F) -> F:
    """Gives `__exit__` or `__aexit__` its `Statement`, as a keyword argument."""
    return cast(F, _GuardedExit(function))


class _Entry(NamedTuple):
    """A block that a direct call of the exit may end."""

    holder: object
    green_thread: object
    stacked: Statement | None

    @property
    def has_exit(self) -> bool:
        """Whether a stack still has the block's exit."""
        return bool(self.stacked and self.stacked.exit())


class Scope[H: Handle]:
    """Lets threads and tasks share, reuse and nest the object that `client.lock()` returns."""

    def __init__(self) -> None:
        self._statements: dict[int, object] = {}
        # None for a `with` statement. A released lock stays until its exit, which would otherwise end another block.
        self._entered: dict[H, _Entry | None] = {}

    def _enter(self, lock: H, statement: Statement | None) -> None:
        if not (statement and statement.exit()):  # an earlier block's exit, which has run during the acquire
            statement = None
        is_with = statement and statement.always_exits
        self._entered[lock] = None if is_with else _Entry(current_holder(), _host.green_thread(), statement)
        if statement:
            statement.guard(lock, lambda: self._leave(lock).release_nowait())

    def _leave(self, lock: H) -> H:
        self._entered.pop(lock, None)
        return lock

    def _exiting(self, statement: Statement | None) -> H:
        paired = cast("H | None", statement and statement.lock)
        if paired and paired in self._entered:
            return self._leave(paired)
        if statement and not paired:
            statement.exit = lambda: None  # no later entry may pair with it
        holder, green_thread, entered = current_holder(), _host.green_thread(), self._entered.copy()
        entries = {lock: entry for lock, entry in entered.items() if entry}
        of_holder = [lock for lock in reversed(entries) if entries[lock].holder == holder]
        own = [lock for lock in of_holder if entries[lock].green_thread == green_thread]
        if statement and paired:  # a direct call has left the block, and may have entered it again
            candidates = [*own, *of_holder, *entries] if statement.swapped else own
            return self._leave(next((lock for lock in candidates if not entries[lock].has_exit), paired))
        if not entered:
            raise RuntimeError("the lock's block was not entered")
        # The caller's latest block, or else the oldest: frameworks may leave a block in another thread or task.
        # A block whose lock has ended comes before another greenlet's or the caller's stack, which may be its successor.
        ended = [lock for lock in entries if not lock.held]
        nearest = own or sorted(of_holder, key=lambda lock: lock.held) or entries
        candidates = sorted([*nearest, *ended], key=lambda lock: entries[lock].has_exit)
        if candidates and (stacked := entries[candidates[0]].stacked):
            stacked.swapped = not all(entry.has_exit for entry in entries.values())
        return self._leave(next(iter(candidates or entered)))
