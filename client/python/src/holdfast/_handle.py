# SPDX-License-Identifier: Apache-2.0
"""What the blocking and the asyncio lock have in common.

A signal handler can raise between almost any two lines here. So each step is recorded before it is posted, and
posting it twice is harmless.
"""

import copy
import sys
import time
from collections.abc import Callable, Generator
from typing import TypeVar

from . import _host
from ._broker import Broker
from ._calls import AcquireCall, Call
from ._chain import Chain
from ._holds import Claim
from ._validity import clock
from .errors import LockLostError, LossReason, NotHeldError, UnavailableError

T = TypeVar("T")
#: An operation that yields what to wait for: a call, or a number of seconds.
Steps = Generator[Call | float, None, T]


def wait_blocking(call: Call, interval: float = 1, stopped: Callable[[], bool] = bool) -> None:
    """Returns early if `stopped()`, which it asks once in each interval."""
    wake, wait = _host.threads().gate()
    call.wake, process, overdue = wake, _host.process_id(), 0.0
    while not call.finished and not stopped():
        wait(interval)  # on Windows, Ctrl-C does not interrupt the wait
        if process != _host.process_id():
            raise NotHeldError("the call belongs to the parent of this forked process")
        # The I/O thread enforces the deadline, unless a finalizer there waits for something that the caller holds.
        overdue += interval if clock() > call.deadline else 0
        if overdue > 2:
            call.time_out()


def run_blocking[T](steps: Steps[T]) -> T:
    while True:
        try:
            step = next(steps)
        except StopIteration as stop:
            result: T = stop.value
            return result
        if isinstance(step, Call):
            wait_blocking(step)
        else:
            time.sleep(step)


class Handle:
    _broker: Broker
    _claim: Claim
    _transactional = False  # only the end of its transaction releases it

    def __init__(self) -> None:
        self._acquiring: AcquireCall | None = None
        self._statements: dict[int, object] = {}
        self._worker: Chain | None = None  # of a term of `lead`: the call chain of its work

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
        return not (self._broker.loop.inherited or self._claim.released or self._loss())

    def check(self) -> None:
        """Raises `LockLostError` or `NotHeldError` unless the lock is `held`."""
        self._check_process()
        if self._claim.released:
            raise NotHeldError(f"lock {self.key!r} was released")
        if loss := self._loss():
            raise copy.copy(loss)

    def release_nowait(self) -> None:
        """Releases the lock in the background. It never blocks, needs no event loop and does not report a loss."""
        self._begin_release()

    def _check_process(self) -> None:
        if self._broker.loop.inherited:
            raise NotHeldError(f"lock {self.key!r} belongs to the parent process")

    def _loss(self) -> LockLostError | None:
        claim = self._claim
        if not claim.loss and claim.check():
            self._post(claim.notify)
        return claim.loss

    def _post(self, action: _host.Action) -> bool:
        """Returns False if there is no I/O thread and none can start, in which case no session is left."""
        try:
            if not sys.is_finalizing():
                self._broker.loop.post(action)
                return True
        except UnavailableError:
            pass
        return False

    def _request(self, broker: Broker, call: AcquireCall) -> None:
        self._broker, self._claim, self._acquiring = broker, call.claim, call
        broker.loop.post(lambda: broker.acquire(call))

    def _abandon(self) -> None:
        """Takes back an acquire under which nothing has run."""
        if (call := self._acquiring) and not self._broker.loop.inherited:
            broker, call.claim.released = self._broker, True
            self._post(lambda: broker.abandon(call))
            self._acquiring = None

    def _begin_block(self) -> None:
        """From here on, closing the client keeps the key."""
        claim = self._claim
        chain, claim.scoped = claim.chain, True
        self.check()
        if chain and not self._transactional and not chain.runs_here():
            self._post(claim.leave_chain)  # this thread or task has taken the lock over

    def _listen(self, listener: Callable[[], object]) -> None:
        """Calls the listener once the lock is lost or released. It must neither block nor raise."""
        self._check_process()
        self._claim.listen(listener)

    def _heartbeat(self) -> Steps[None]:
        self.check()
        done = Call()
        if self._post(lambda: self._broker.heartbeat(self._claim, done)) and _host.can_wait():
            yield done
        if done.error:
            raise copy.copy(done.error)
        self.check()

    def _begin_release(self) -> Call | None:
        """Returns the outcome, or None if there is nothing to wait for."""
        broker, claim = self._broker, self._claim
        if claim.released or broker.loop.inherited:
            return None
        loss, done = self._loss(), Call()
        if self._transactional:
            done.finish(loss)
            return done

        def release() -> None:
            broker.release(claim, done)

        if loss:
            # The library's own exit hook has released plain handles, which later hooks and finalizers cannot know.
            at_exit = broker.exiting and not claim.scoped and loss.reason is LossReason.SESSION_CLOSED
            done.finish(None if at_exit else loss)
        try:
            claim.released = True
            unawaited = not loss and broker.leave_to_background(claim, done)
            if not self._post(release):
                done.finish()
        except BaseException:
            self._post(release)
            raise
        return None if unawaited else done


def await_release(done: Call | None) -> Steps[None]:
    """An unanswered release goes on in the background. As an outage, it would make callers repeat finished work."""
    if done and not done.finished and _host.can_wait():
        yield done
    if done and done.error and not isinstance(done.error, UnavailableError):
        raise copy.copy(done.error)
