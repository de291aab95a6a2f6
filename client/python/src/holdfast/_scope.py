# SPDX-License-Identifier: Apache-2.0
"""Lets threads and tasks share, reuse and nest the object that `client.lock()` returns."""

from typing import Generic, TypeVar

from ._core import current_holder

T = TypeVar("T")


class Entries(Generic[T]):
    def __init__(self) -> None:
        self._stacks: dict[object, list[T]] = {}

    def push(self, entry: T) -> None:
        self._stacks.setdefault(current_holder(), []).append(entry)

    def pop(self) -> T:
        holder = current_holder()
        if holder not in self._stacks:  # frameworks may leave a block in another thread or task
            (holder,) = self._stacks
        stack = self._stacks[holder]
        if len(stack) == 1:
            del self._stacks[holder]
        return stack.pop()
