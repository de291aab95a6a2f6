# SPDX-License-Identifier: Apache-2.0
"""The caller's side of the blocking and the asyncio client: retries, closing and the exit of the process."""

import atexit
import copy
import functools
import operator
import os
import sys
from collections.abc import Sequence
from typing import Unpack

from . import _broker, _host, errors
from ._arguments import Seconds
from ._broker import Broker, Job
from ._calls import AcquireCall, Call, Doubt
from ._chain import CallSite, Chain
from ._config import ClientOptions, Config
from ._dialer import Dialer, backoff
from ._handle import Handle, Steps, run_blocking
from ._holds import Claim
from ._pb.lock_pb2 import InspectRequest, InspectResponse
from ._request import MAX_WAIT, Keys, LockOptions, Request, check_keys
from ._state import KeyState, key_state
from ._unary import Unary
from ._validity import clock


def _close(brokers: Sequence[Broker]) -> Steps[None]:
    def begin(broker: Broker) -> Call:
        done = Call(broker.close_timeout)
        broker.loop.post(lambda: broker.close(done))
        return done

    for broker in brokers:
        broker.closed = True
    calls = [begin(broker) for broker in brokers if broker.loop.running]
    if _host.can_wait():
        yield from calls


def _close_all() -> None:
    Broker.exit_hook_ran = True
    brokers = [broker for broker in _broker.active.copy() if not broker.loop.inherited]
    for broker in brokers:
        broker.exiting = True
    run_blocking(_close(brokers))


def _close_after_children() -> None:
    """Makes the close the last step of the exit hook of `multiprocessing`, which first waits for the children."""
    sys.modules["multiprocessing.util"].Finalize(None, _close_all, exitpriority=-sys.maxsize)


@atexit.register
def _close_at_exit() -> None:
    util = sys.modules.get("multiprocessing.util")
    if util and not util.is_exiting():
        children = util.process.active_children()
        # Its hook fails on children that were inherited through `os.fork`.
        if all(child._parent_pid == os.getpid() for child in children) and (children or util.process.parent_process()):
            _close_after_children()
            return
    _close_all()


@functools.cache
def _hook_child_exit(_process: tuple[int, int]) -> None:
    """A forked `multiprocessing` child drops the exit hooks that it has inherited."""
    if not (util := sys.modules.get("multiprocessing.util")):
        return
    if util.process.parent_process():
        _close_after_children()
    else:  # it may be a child that is still importing its main module
        util.register_after_fork(_close_after_children, operator.call)


def _check_nested(claim: Claim, broker: Broker) -> None:
    """Warns if the acquire has reentered only locks that earlier work of this thread left behind."""
    outers = [outer for outer in claim.sharers() if outer.chain is claim.chain]
    if outers and all(not outer.scoped and outer.site and not outer.site.is_running() for outer in outers):
        broker.warnings.stale_reentry(claim.request.keys[0], str(outers[0].site))


class BaseClient:
    _use_env = True  # False in the clients of a test server

    def __init__(self, address: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        """Validates the settings. The client connects on first use.

        `address` names daemons on one store as HOST:PORT or unix:///path, in a list or separated by commas.
        The default is HOLDFAST_ADDRESS, or 127.0.0.1:7420.
        """
        self._dialer = Dialer(Config(address, options, use_env=self._use_env))
        self._brokers: dict[tuple[int, int], Broker] = {}  # by process: a forked child never touches its parent's
        self._leading: dict[object, Handle] = {}  # the terms whose work runs, by process and election
        self._closed = self._warned_of_permits = False

    def _broker(self, *, waits: bool = True) -> Broker:
        process = _host.process_id()
        broker = self._brokers.get(process)
        if not broker or broker.exiting:  # a later exit hook may still need a lock
            fresh = Broker(self._dialer, self)
            if broker:
                self._brokers.pop(process, None)
            broker = self._brokers.setdefault(process, fresh)
            _hook_child_exit(process)
        if self._closed:
            raise errors.ClientClosedError("the client was closed")
        if waits and not _host.can_wait():
            raise errors.UnavailableError("a finalizer can release a lock, but cannot wait for one")
        return broker

    def _close(self) -> Steps[None]:
        self._closed = True
        if broker := self._brokers.get(_host.process_id()):
            yield from _close([broker])

    def _inspect(self, key: str) -> Steps[KeyState]:
        keys, broker = check_keys([key]), self._broker()
        request = InspectRequest(namespace=self._dialer.config.namespace, key=keys[0])
        response = yield from Job(broker.channel.call(Unary("Inspect", request, InspectResponse)), keys).perform(broker)
        return key_state(keys[0], response.state)

    def _check_not_leading(self, request: Request) -> None:
        """Only its owner reenters a term, which lasts until its work returns."""
        for key in request.keys if request.wait else ():
            term = self._leading.get((_host.process_id(), key))
            if term and term._worker is Chain.current() and request.owner != term.owner:
                raise errors.SelfWaitError(
                    f"the work of lead would wait for its own election {key!r}; "
                    "use another key, or reenter it with lock(key, owner=leadership.owner)"
                )

    def _acquire(self, lock: Handle, keys: Keys, wait: Seconds | None, options: LockOptions) -> Steps[None]:
        """Fills in the handle. After any exception the caller must abandon it."""
        config = self._dialer.config
        request, broker = Request(config.namespace, keys, wait, {**config.lock_defaults, **options}), self._broker()
        if self._leading:
            self._check_not_leading(request)
        chain = Chain.current() if request.reentrant else None
        start, stalled, attempt = clock(), broker.loop.stalled, 0
        may_borrow, earlier, doubt = True, None, None

        def retry_until() -> float:
            return start + self._dialer.retry_period(request.wait) + broker.loop.stalled - stalled

        while True:
            remaining = max(request.wait - (clock() - start), 0)
            call = AcquireCall(Claim(request, chain), min(remaining, MAX_WAIT), retry_until() - clock())
            call.may_borrow, call.earlier, call.doubt = may_borrow, earlier, doubt
            lock._request(broker, call)
            yield call
            call.claim.delivered = not call.error
            if not (error := call.error or call.claim.check()):
                break
            lock._abandon()
            earlier = call.in_doubt
            if not doubt and isinstance(error, errors.UnavailableError) and (call.request_id or call.repeated):
                doubt = Doubt(call.begun, call.command_id)
            if call.collided and len(call.borrowed) == len(request.keys):
                may_borrow = False
                continue
            if call.collided:
                # A new owner would wait for the chain's own keys, so this one polls.
                again = clock() - start < request.wait
            elif isinstance(error, errors.LockBusyError):
                again = remaining > MAX_WAIT and not isinstance(error, errors.DeadlockError)
            elif isinstance(error, errors.LockLostError):
                # A grant can also expire while the caller's event loop is busy.
                again = not request.owner and not call.claim.reentered and call.ended < retry_until()
            else:
                again = isinstance(error, errors.UnavailableError) and call.ended < retry_until()
            self._broker()  # raises if the client was closed
            if not again:
                raise copy.copy(self._dialer.explain(error))
            yield max(min(backoff(attempt), retry_until() - clock()), 0)
            attempt += 1
        if chain and not request.owner and not request.limit:
            call.claim.site = CallSite()
            _check_nested(call.claim, broker)
        if request.limit and call.claim.reentered and not request.owner and not self._warned_of_permits:
            self._warned_of_permits = True
            _host.log.warning(
                "permits= reentered the permit of %r that this thread or task holds, and took no other; "
                "use semaphore(key, n) to take one for each acquire",
                lock.key,
            )
