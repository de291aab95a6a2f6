# SPDX-License-Identifier: Apache-2.0
"""What the blocking and the asyncio sessionless lock have in common. Only the I/O thread changes a granted one."""

import contextlib
import copy
import math
import os
import sys
from typing import TYPE_CHECKING, NoReturn, TypedDict, cast

from . import _host
from ._arguments import Seconds, check_names, check_seconds
from ._broker import Broker, Job
from ._handle import Steps
from ._loop import Task
from ._pb import requests_pb2 as pb
from ._pb.session_pb2 import SessionReply
from ._pb.types_pb2 import Grant
from ._request import MAX_WAIT, MIN_PERIOD, LockOptions, Request
from ._serialized import HoldName
from ._status import HOLD_ENDED, MAX_NEW_IDS
from ._unary import Channel, Unary
from ._validity import clock, seconds, set_seconds
from .errors import (
    DeadlockError,
    HoldfastError,
    InvalidArgumentError,
    LockBusyError,
    LockLostError,
    LossReason,
    NotHeldError,
    UnavailableError,
)

if TYPE_CHECKING:
    from ._core import BaseClient

# The first attempts of a renewal get a third of the validity, so that a silent daemon leaves time for the next.
_MIN_RENEW_TIMEOUT = 0.25
_BLIND_RENEW_TIMEOUT = 1.0  # for a handle that does not know how long the lock lasts


class SessionlessOptions(TypedDict, total=False):
    """The keyword arguments of `acquire_sessionless`."""

    lease: Seconds  #: How long the lock lasts unless it is renewed. Default: 30 s. At most the daemon's --max-lease.
    max_hold: Seconds  #: When the lock ends despite renewals. Default: 3 minutes; 0: never.
    shared: bool  #: Take the read side of a read-write lock.
    permits: int  #: Take one permit of a semaphore that has this many.
    fifo: bool  #: Wait in order of arrival across daemons.
    note: str  #: Describes the holder to operators and other clients.


def _random_id() -> str:
    return os.urandom(16).hex()


def _release_call(name: HoldName | Grant) -> Unary[pb.ReleaseResponse]:
    request = pb.ReleaseRequest(
        namespace=name.namespace, key=name.key, owner=name.owner, hold_id=name.hold_id, command_id=_random_id()
    )
    return Unary("Release", request, pb.ReleaseResponse)


def _send(channel: Channel, release: Unary[pb.ReleaseResponse]) -> Task[object]:
    """A hold has one grant, so a release under a new id is harmless, and shows whether the hold is gone."""
    for _ in range(MAX_NEW_IDS):
        try:
            return (yield from channel.call(release))
        except HoldfastError as error:
            if error.code != "COMMAND_FORGOTTEN":
                raise
        cast(pb.ReleaseRequest, release.request).command_id = _random_id()
    return (yield from channel.call(release))


def _ends(sent: float, terms: Grant | pb.RenewResponse) -> tuple[float, float]:
    """When the lease and the max hold end on this process's clock."""
    start = sent + seconds(terms.waited) - seconds(terms.safety_margin)
    max_hold = seconds(terms.max_hold_remaining) if terms.HasField("max_hold_remaining") else math.inf
    return start + seconds(terms.lease), start + max_hold


class _Acquire:
    """One acquire, from its first attempt until it is delivered or undone."""

    def __init__(self, broker: Broker, request: Request) -> None:
        self._broker, self._request, self._wait_end = broker, request, clock() + request.wait
        self._grant: Grant | None = None
        self._begin()
        self.job = Job(self._run(), request.keys, self._undo)

    def _begin(self) -> None:
        # Another daemon recognizes a repeated command only if it names the same owner.
        self._request.message.command_id, self._request.message.owner = _random_id(), _random_id()
        self.unary = Unary("Acquire", self._request.message, pb.AcquireResponse, self._prepare)

    def _prepare(self) -> float:
        wait = min(max(self._wait_end - clock(), 0), MAX_WAIT)
        set_seconds(self._request.message.wait, wait)
        return wait

    def _run(self) -> Task[Grant]:
        new_ids, retry_end = 0, max(self._wait_end, clock() + self._broker.dialer.config.connect_timeout)
        while True:
            try:
                response = yield from self._broker.channel.call(self.unary, max(self._wait_end - clock(), 0))
            except HoldfastError as error:
                if error.code == "COMMAND_FORGOTTEN" and self.unary.attempts == 1 and new_ids < MAX_NEW_IDS:
                    new_ids += 1
                elif error.code not in HOLD_ENDED or self.unary.attempts == 1:
                    raise
                self._begin()  # it has not run, or an earlier attempt's grant has expired
                continue
            self.unary.unanswered = 0  # the response is that of all attempts
            outcome = self._request.grants(SessionReply(acquire=response))
            if isinstance(outcome, LockBusyError):
                if seconds(self._request.message.wait) < MAX_WAIT or isinstance(outcome, DeadlockError):
                    raise outcome
                continue
            self._grant = outcome[0]
            if clock() < min(_ends(self.unary.sent, self._grant)):
                return self._grant
            with contextlib.suppress(HoldfastError):  # then the lease frees the key
                yield from _send(self._broker.channel, _release_call(self._grant))
            self._grant = None
            if clock() >= retry_end:
                raise UnavailableError("the grant expired before it arrived")
            self._begin()

    def _undo(self) -> Task[None]:
        """Repeats an unanswered request, whose grant may have left the daemon, and releases what it gets."""
        channel, self._wait_end = self._broker.channel, 0
        with contextlib.suppress(HoldfastError):  # then the lease frees the key
            if self.unary.unanswered:
                self._grant = (yield from channel.call(self.unary)).grant
            if self._grant and self._grant.hold_id:
                yield from _send(channel, _release_call(self._grant))


class SessionlessHandle:
    _name: HoldName

    def __init__(self, client: "BaseClient") -> None:  # noqa: UP037, or inspect.signature would fail
        self._client = client
        self._acquiring: tuple[Broker, Job[Grant]] | None = None
        self._lease_end, self._max_hold_end = -math.inf, math.inf
        self._warn_at = math.inf  # that the default max hold is near
        self._loss: LockLostError | None = None
        self._releasing: Unary[pb.ReleaseResponse] | None = None
        self._held_at_release = self._released = False

    def __repr__(self) -> str:
        return f"<SessionlessLock {self.key!r}, token {self.token}>"

    def __reduce__(self) -> NoReturn:
        raise TypeError("a lock cannot be pickled or copied; send serialize(), and pass it to client.restore()")

    @property
    def key(self) -> str:
        """The locked key."""
        return self._name.key

    @property
    def token(self) -> int:
        """The fencing token. The protected resource should reject one below the largest it has seen."""
        return self._name.token

    @property
    def held(self) -> bool:
        """Whether this handle's grant or latest renewal is still valid. It reads the clock and does no I/O.

        It cannot know that another handle has released the lock.
        """
        return not (self._releasing or self._loss) and clock() < min(self._lease_end, self._max_hold_end)

    def check(self) -> None:
        """Raises `LockLostError` or `NotHeldError` unless the lock is `held`."""
        self._check_open()
        if self._lease_end == -math.inf:
            raise NotHeldError(f"lock {self.key!r} was restored, and is held only after renew()")
        if not self.held:
            if clock() >= self._max_hold_end:
                raise LockLostError(self.key, LossReason.MAX_HOLD)
            raise LockLostError(self.key, LossReason.LEASE_EXPIRED, "this handle was not renewed in time")

    def serialize(self) -> str:
        """A text for `restore` in any process and any Holdfast library. It is a secret that controls the lock."""
        return self._name.serialize()

    def _check_open(self) -> None:
        if self._loss:
            raise copy.copy(self._loss)
        if self._releasing:
            raise NotHeldError(f"lock {self.key!r} was released")

    def _extend(self, sent: float, terms: Grant | pb.RenewResponse) -> None:
        lease_end, max_hold_end = _ends(sent, terms)
        self._max_hold_end = min(self._max_hold_end, max_hold_end)
        self._lease_end = max(self._lease_end, lease_end)

    def _lose(self, error: HoldfastError) -> LockLostError:
        detail = "its max hold has passed; see max_hold" if clock() >= self._max_hold_end else str(error)
        self._loss = self._loss or LockLostError(self.key, LossReason.LEASE_EXPIRED, detail)
        return self._loss

    def _acquire(self, key: str, wait: Seconds | None, options: SessionlessOptions) -> Steps[None]:
        """After any exception the caller must abandon the handle."""
        check_names(options, SessionlessOptions.__annotations__, "wait")
        if not isinstance(key, str):
            raise InvalidArgumentError("a sessionless lock has one key, which must be a str")
        config = self._client._dialer.config
        request = Request(config.namespace, key, wait, {**config.lock_defaults, **cast(LockOptions, options)})
        broker = self._client._broker()
        self._client._check_not_leading(request)
        acquire = _Acquire(broker, request)
        self._acquiring = broker, acquire.job
        grant = yield from acquire.job.perform(broker)
        self._name = HoldName(grant.fencing_token, grant.namespace, grant.key, grant.owner, grant.hold_id)
        self._extend(acquire.unary.sent, grant)
        if not request.message.HasField("max_hold") and (max_hold := seconds(grant.max_hold_remaining)):
            self._warn_at = self._max_hold_end - max_hold / 5
            if (lease := seconds(request.message.lease)) > max_hold + seconds(grant.safety_margin):
                broker.warnings.long_lease(key, lease, max_hold)

    def _abandon(self) -> None:
        if self._acquiring:
            broker, job = self._acquiring
            if not broker.loop.inherited:
                broker.loop.post(lambda: broker.abandon_job(job))

    def _renew(self, lease: Seconds | None) -> Steps[None]:
        name = self._name
        request = pb.RenewRequest(namespace=name.namespace, key=name.key, owner=name.owner, hold_id=name.hold_id)
        if lease is not None:
            set_seconds(request.lease, check_seconds("lease", lease, MIN_PERIOD))
        self._check_open()
        broker, unary = self._client._broker(), Unary("Renew", request, pb.RenewResponse)

        def renew() -> Task[None]:
            left = min(self._lease_end, self._max_hold_end) - clock()
            timeout = max(left / 3, _MIN_RENEW_TIMEOUT) if left > 0 else _BLIND_RENEW_TIMEOUT
            try:
                response = yield from broker.channel.call(unary, timeout=timeout)
            except HoldfastError as error:
                self._check_open()  # a concurrent release is no loss
                raise self._lose(error) if error.code in HOLD_ENDED else error from None
            self._extend(unary.sent, response)
            if clock() >= self._warn_at:
                broker.warnings.near_max_hold(name.key)

        yield from Job(renew()).perform(broker)
        self.check()

    def _release(self) -> Steps[None]:
        if self._released:
            return
        broker = self._client._broker(waits=False)
        job = Job(self._send_release(broker), outlives_close=True)
        if _host.can_wait():
            yield from job.perform(broker)
        elif not sys.is_finalizing():
            broker.loop.post(lambda: broker.start(job))

    def _send_release(self, broker: Broker) -> Task[None]:
        if not self._releasing:
            self._held_at_release, self._releasing = self.held, _release_call(self._name)
        unary = self._releasing
        try:
            yield from _send(broker.channel, unary)
        except HoldfastError as error:
            if error.code not in HOLD_ENDED:
                raise
            was_ours = self._released or (self._held_at_release and unary.attempts > 1)
            if not was_ours:
                self._released = True
                raise self._lose(error) from None
        self._released = True
