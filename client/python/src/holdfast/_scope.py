# SPDX-License-Identifier: Apache-2.0
"""Pairs the entry of a `with` statement with its exit, and releases the lock if that exit never runs.

A signal handler can raise on the first instruction of `__exit__`, before any `try`. But the statement looks
`__exit__` up before it calls `__enter__`, and holds the only reference to the result until the block has ended.
"""

import functools
import itertools
import opcode
import sys
import traceback
import weakref
from collections.abc import Callable
from contextlib import AsyncExitStack, ExitStack
from types import FrameType
from typing import Any, cast

from . import _host
from ._chain import current_holder
from ._handle import Handle

#: Like the statement, these look the exit up before they enter.
_STACK_ENTRIES = (ExitStack.enter_context.__code__, AsyncExitStack.enter_async_context.__code__)


class Statement:
    """One execution of a `with` statement, or one entry of an `ExitStack`."""

    def __init__(self, *, always_exits: bool) -> None:
        self.always_exits = always_exits  # a stack may drop its exits on purpose, with `pop_all`
        self.lock: Handle | None = None
        self.exit: Callable[[], Any] = lambda: None  # a weak reference

    @staticmethod
    def entering(manager: Any) -> Statement | None:
        """The statement that is about to call `__enter__`. There is none with a direct call."""
        statement: Statement | None = manager._statements.pop(_host.thread_id(), None)
        return statement if statement and statement.exit() else None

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


def _is_stack_entry(caller: FrameType) -> bool:
    """The stack's lookup goes through two helper functions."""
    return any(frame.f_code in _STACK_ENTRIES for frame, _ in itertools.islice(traceback.walk_stack(caller), 3))


class _GuardedExit:
    def __init__(self, function: Callable[..., object]) -> None:
        self.__wrapped__ = function  # unittest.mock looks there for a coroutine function

    def __get__(self, manager: Any, owner: type | None = None) -> Callable[..., object]:
        caller = sys._getframe(1)
        is_with = opcode.opname[caller.f_code.co_code[caller.f_lasti]] == "LOAD_SPECIAL"
        if manager is None or not (is_with or _is_stack_entry(caller)):
            return cast(Callable[..., object], self.__wrapped__.__get__(manager, owner))
        statement = manager._statements[_host.thread_id()] = Statement(always_exits=is_with)
        bound = functools.partial(self.__wrapped__, manager, statement=statement)
        statement.exit = weakref.ref(bound)
        return bound


def guarded[F: Callable[..., object]](function: F) -> F:
    """Gives `__exit__` or `__aexit__` its `Statement`, as a keyword argument."""
    return cast(F, _GuardedExit(function))


class Scope[H: Handle]:
    """Lets threads and tasks share, reuse and nest the object that `client.lock()` returns."""

    def __init__(self) -> None:
        self._statements: dict[int, object] = {}
        self._entered: dict[H, object] = {}  # with the holder, if a direct call may end the block

    def _enter(self, lock: H, statement: Statement | None) -> None:
        self._entered[lock] = None if statement and statement.always_exits else current_holder()
        if statement:
            statement.guard(lock, lambda: self._leave(lock).release_nowait())

    def _leave(self, lock: H) -> H:
        self._entered.pop(lock, None)
        return lock

    def _exiting(self, statement: Statement | None) -> H:
        if statement and statement.lock:
            return self._leave(cast(H, statement.lock))
        holder, entered = current_holder(), self._entered.copy()
        own = [lock for lock, other in entered.items() if other == holder]
        # Frameworks may leave a block in another thread or task.
        others = [lock for lock, other in entered.items() if other is not None] or list(entered)
        if not others:
            raise RuntimeError("the lock's block was not entered")
        return self._leave(own[-1] if own else others[0])
