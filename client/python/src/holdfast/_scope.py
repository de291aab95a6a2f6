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


def _caller() -> object:
    return current_holder(), _host.green_thread()


def _claim_on_exit(statement: Statement | None) -> int:
    """How surely a block has an exit of its own: 0 if it has none, 1 in a stack, 2 in a `with` statement."""
    if statement is None:
        return 0
    return 2 if statement.always_exits else 1 if statement.exit() else 0


class Scope[H: Handle]:
    """Lets threads and tasks share, reuse and nest the object that `client.lock()` returns."""

    def __init__(self) -> None:
        self._statements: dict[int, object] = {}
        self._entered: dict[H, tuple[Statement | None, object]] = {}  # with the caller, unless it is a `with` statement

    def _enter(self, lock: H, statement: Statement | None) -> None:
        self._entered[lock] = statement, None if statement and statement.always_exits else _caller()
        if statement:
            statement.guard(lock, lambda: self._leave(lock).release_nowait())
            if not statement.always_exits:
                self._forget_dropped()

    def _forget_dropped(self) -> None:
        """No exit will come for a lock that a stack gave up and that the application has released."""
        for lock, (statement, _) in self._entered.copy().items():
            if statement and not statement.exit() and lock._claim.released:
                self._leave(lock)

    def _leave(self, lock: H) -> H:
        self._entered.pop(lock, None)
        return lock

    def _exiting(self, statement: Statement | None) -> H:
        if statement and statement.lock:
            return self._leave(cast(H, statement.lock))
        caller, entered = _caller(), self._entered.copy()
        if not entered:
            raise RuntimeError("the lock's block was not entered")
        claims = {lock: _claim_on_exit(block) for lock, (block, _) in entered.items()}
        weakest = min(claims.values())
        candidates = [lock for lock, claim in claims.items() if claim == weakest]
        own = [lock for lock in candidates if entered[lock][1] == caller]
        # Frameworks may leave a block in another thread or task.
        return self._leave(own[-1] if own else candidates[0])
