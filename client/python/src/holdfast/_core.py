# SPDX-License-Identifier: Apache-2.0
"""Acquiring, for the blocking and the asyncio client: reentrancy, retries and the shared session."""

import asyncio
import copy
import os
import threading
import weakref
from collections.abc import Sequence
from typing import TypeVar, Unpack

from . import errors
from ._calls import AcquireCall
from ._config import ClientOptions, Config
from ._dialer import Dialer, backoff
from ._handle import Chain, Handle, Steps
from ._request import MAX_WAIT, Keys, LockOptions, Request, Seconds
from ._session import Session
from ._transport import Transport, close_transports
from ._validity import clock

H = TypeVar("H", bound=Handle)


def current_holder() -> object:
    """The task, or else the thread. A context variable would flow into parallel children, which would all enter."""
    loop = asyncio._get_running_loop()
    return (loop and asyncio.current_task(loop)) or threading.current_thread()


def election_options(value: str, options: LockOptions) -> LockOptions:
    return {**options, "fifo": True, "max_hold": 0, "note": value, "reentrant": False}


def _resolve_nesting(request: Request, chain: Chain) -> Handle | None:
    """Returns a lock that already covers the request, or gives the request the owner of the caller's locks."""
    overlapping = [handle for key in request.keys for handle in chain.get(key, ())]
    for handle in overlapping:
        held = handle._claim.request
        if loss := handle._session.check(handle._claim):
            if handle._scoped:
                raise copy.copy(loss)
            handle._leave_chain()  # the caller may have dropped it in order to acquire again
        elif (held.keys, held.mode, held.limit) == (request.keys, request.mode, request.limit):
            return handle
        else:
            request.message.owner = handle.owner
    if chain and not overlapping:
        # One owner for the whole call chain lets the daemon detect deadlocks.
        first = next(iter(chain.values()))[0]
        if not first._claim.request.owner and not first._claim.loss:
            request.message.owner = first.owner
    return None


class _ProcessState:
    def __init__(self) -> None:
        self.mutex = threading.Lock()
        self.session: Session | None = None
        self.chains: weakref.WeakKeyDictionary[object, Chain] = weakref.WeakKeyDictionary()

    def __del__(self) -> None:
        if self.session:
            self.session.retired = True  # a dropped client disconnects once its locks are released


class BaseClient:
    def __init__(self, address: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        """Validates the settings. The client connects on first use.

        `address` names daemons on one store as HOST:PORT or unix:///path, in a list or separated by commas.
        The default is HOLDFAST_ADDRESS, or 127.0.0.1:7420.
        """
        self._dialer = Dialer(Config(address, options))
        self._states: dict[int, _ProcessState] = {}  # by process id: a forked child never touches its parent's
        self._closed = False

    def _state(self) -> _ProcessState:
        pid = os.getpid()
        return self._states.get(pid) or self._states.setdefault(pid, _ProcessState())

    def _close(self) -> None:
        with self._state().mutex:
            self._closed = True
        close_transports(self._dialer)

    def _acquire(self, kind: type[H], keys: Keys, wait: Seconds | None, options: LockOptions) -> Steps[H]:
        request, state = Request(self._dialer.config.namespace, keys, wait, options), self._state()
        start, attempt = clock(), 0
        while True:
            with state.mutex:
                chain = state.chains.setdefault(current_holder(), {}) if request.reentrant else {}
                request.message.owner = request.owner or ""
                if chain and not request.owner and (outer := _resolve_nesting(request, chain)):
                    return kind(outer._session, outer._claim, chain)
            remaining = max(request.wait - (clock() - start), 0)
            try:
                return (yield from self._attempt(kind, state, request, min(remaining, MAX_WAIT), chain))
            except errors.LockBusyError as error:
                if remaining <= MAX_WAIT or isinstance(error, errors.DeadlockError):
                    raise
            except (errors.UnavailableError, errors.LockLostError) as error:
                remaining = self._dialer.retry_period(request.wait) - (clock() - start)
                if remaining <= 0 or (request.owner and isinstance(error, errors.LockLostError)):
                    raise
            yield min(backoff(attempt), remaining)
            attempt += 1

    def _attempt(self, kind: type[H], state: _ProcessState, request: Request, wait: float, chain: Chain) -> Steps[H]:
        call = AcquireCall(request, clock(), wait)
        with state.mutex:
            session = self._session(state)
            if session.calls.full():
                raise errors.ResourceExhaustedError("too many acquires of this client are waiting")
            session.calls.add(call)
        try:
            yield call
            with state.mutex:
                error = session.check(call.claim) if call.claim else call.error
                if error:
                    raise copy.copy(error)
                assert call.claim
                return kind(session, call.claim, chain)
        except BaseException:
            if state is self._state():  # not a waiter that a forked child inherited
                with state.mutex:
                    session.calls.abandon(call)
                    if call.claim:
                        session.release(call.claim)
            raise

    def _session(self, state: _ProcessState) -> Session:
        if self._closed:
            raise errors.ClientClosedError("the client was closed")
        if state.session:
            state.session.advance()
        if not state.session or state.session.retired:
            session = Session(self._dialer.config, state.mutex)
            Transport(session, self._dialer).start()
            state.session = session
        return state.session
