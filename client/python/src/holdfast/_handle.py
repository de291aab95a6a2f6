# SPDX-License-Identifier: Apache-2.0
"""What the blocking and the asyncio lock have in common."""

import copy
import os
import threading
from collections.abc import Callable, Generator, Iterable
from typing import TypeVar

from ._calls import Call
from ._holds import Claim
from ._session import Session
from .errors import LockLostError, NotHeldError

T = TypeVar("T")
#: An operation that yields what to wait for: a call, or a number of seconds. Closing it cancels it.
Steps = Generator[Call | float, None, T]


def _await_all(calls: Iterable[Call]) -> Steps[None]:
    for call in calls:
        yield call
        if call.error:
            raise copy.copy(call.error)


class Handle:
    def __init__(self, session: Session, claim: Claim, chain: "Chain") -> None:
        self._session, self._claim, self._chain = session, claim, chain
        self._pid = os.getpid()
        self._released = self._scoped = False
        self._listeners: list[Callable[[], object]] = []  # run under the mutex
        claim.listeners.append(self._notify)
        for key in claim.request.keys:
            chain.setdefault(key, []).append(self)

    def __repr__(self) -> str:
        return f"<Lock {self.key!r}, token {self.token}>"

    @property
    def key(self) -> str:
        """The first key."""
        return self._claim.request.keys[0]

    @property
    def token(self) -> int:
        """The first key's fencing token. The protected resource should reject one below the largest it has seen."""
        return self._claim.holds[0].token

    @property
    def tokens(self) -> dict[str, int]:
        """The fencing token of each key. A semaphore's token is only an identifier."""
        return {hold.key: hold.token for hold in self._claim.holds}

    @property
    def owner(self) -> str:
        """The secret with which another task or service can reenter the lock."""
        return self._claim.holds[0].owner

    @property
    def held(self) -> bool:
        """Whether the lock is held at this moment. It reads the clock and does no I/O."""
        try:
            self.check()
        except (LockLostError, NotHeldError):
            return False
        return True

    def check(self) -> None:
        """Raises `LockLostError` or `NotHeldError` unless the lock is `held`."""
        with self._mutex():
            self._check()

    def _mutex(self) -> threading.Lock:
        if self._pid != os.getpid():
            raise NotHeldError(f"lock {self.key!r} belongs to the parent process")
        return self._session.mutex

    def _check(self) -> None:
        if self._released:
            raise NotHeldError(f"lock {self.key!r} was released")
        if loss := self._session.check(self._claim):
            raise copy.copy(loss)

    def _listen(self, listener: Callable[[], object]) -> None:
        """Calls the listener once the lock is lost or released."""
        with self._mutex():
            self._listeners.append(listener)
            if self._released or self._claim.loss:
                self._notify()

    def _notify(self) -> None:
        while self._listeners:
            self._listeners.pop(0)()

    def _heartbeat(self) -> Steps[None]:
        with self._mutex():
            self._check()
            calls = [self._session.send("feed", hold) for hold in self._claim.holds]
        yield from _await_all(calls)
        self.check()

    def _release(self) -> Steps[None]:
        if self._pid != os.getpid():
            return
        with self._session.mutex:
            if self._released:
                return
            loss = self._session.check(self._claim)
            self._released = True
            self._notify()
            self._leave_chain()
            self._claim.listeners.remove(self._notify)
            calls = [] if self._claim.listeners else self._session.release(self._claim)
        if loss:
            raise copy.copy(loss)
        yield from _await_all(calls)

    def _leave_chain(self) -> None:
        chain, self._chain = self._chain, {}
        for key in self._claim.request.keys if chain else ():
            chain[key].remove(self)
            if not chain[key]:
                del chain[key]


#: The unreleased locks of one thread or task, by key.
Chain = dict[str, list[Handle]]
