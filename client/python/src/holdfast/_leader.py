# SPDX-License-Identifier: Apache-2.0
"""The decisions of a leader loop. The blocking and the asyncio client run and cancel the work, each in its own way."""

import itertools
import random
from typing import TYPE_CHECKING

from . import _host, errors
from ._arguments import check_names
from ._broker import Broker
from ._handle import Handle, Steps, await_release
from ._request import LockOptions, check_keys, election_options
from ._validity import clock

if TYPE_CHECKING:
    from ._core import BaseClient

#: How often a pause looks for a closed client, and the blocking loop for its stop event.
POLL = 0.1
_MAX_PAUSE = 5
_PERMANENT = (
    errors.InvalidArgumentError,
    errors.UnauthenticatedError,
    errors.PermissionDeniedError,
    errors.ClientClosedError,
    errors.SelfWaitError,
)
_jitter = random.SystemRandom()


class LeaderLoop:
    """Each term is `begin`, the work, `goes_on` and `end`. `end` also follows a `begin` that was interrupted."""

    def __init__(self, client: BaseClient, election: str, value: str, work: object, options: LockOptions) -> None:
        check_names(options, LockOptions.__annotations__, "stop")
        if not callable(work):
            raise TypeError("work must be the function to run while this process leads")
        if options.get("owner"):
            raise errors.InvalidArgumentError("each term has a new owner; remove owner")
        self._client, self._options = client, election_options(value, options)
        (self._election,) = check_keys([election])
        self._turn = (_host.process_id(), self._election)
        self._first = True

    def begin(self, term: Handle) -> Steps[None]:
        """Fills in the handle, as the lock of a running block."""
        for failures in itertools.count():
            if not self._first:
                yield from self._pause(failures)
            self._first = False
            self._check_open()
            try:
                yield from self._client._acquire(term, self._election, None, self._options)
                while term.held and self._client._leading.setdefault(self._turn, term) is not term:
                    yield POLL  # another loop's work has lost its term, and still runs
                Handle._begin_block(term)
                return
            except _PERMANENT:
                raise
            except errors.HoldfastError as error:
                self._leave(term)
                term._abandon()
                self._check_open()
                if not failures:
                    _host.log.warning("the campaign for %r failed, and is retried: %s", self._election, error)

    def goes_on(self, term: Handle, error: BaseException | None, *, cancelled: bool) -> bool:
        """Whether the work's own outcome is dropped, because the loop was cancelled or the term was over."""
        dropped = cancelled or not term.held
        if dropped and isinstance(error, Exception) and not isinstance(error, errors.LockLostError):
            _host.log.warning("the work of %r failed while it was stopping", self._election, exc_info=error)
        self._check_open()
        return dropped

    def end(self, term: Handle) -> Steps[None]:
        """Begins to resign, or to withdraw. The result waits for that, and need not be run."""
        self._leave(term)
        if term._acquiring and term._claim.scoped:
            return self._resigned(await_release(term._begin_release()))
        term._abandon()
        return await_release(None)

    def _resigned(self, release: Steps[None]) -> Steps[None]:
        try:
            yield from release
        except errors.LockLostError:
            pass
        except errors.HoldfastError as error:
            _host.log.warning("resigning from %r failed: %s", self._election, error)

    def _leave(self, term: Handle) -> None:
        if self._client._leading.get(self._turn) is term:
            del self._client._leading[self._turn]

    def _check_open(self) -> None:
        """At exit the client stays usable for later hooks, but no new term may begin."""
        if self._client._closed or Broker.exit_hook_ran:
            raise errors.ClientClosedError("the client was closed")
        if self._turn[0] != _host.process_id():
            raise errors.NotHeldError("the leader loop belongs to the parent of this forked process")

    def _pause(self, failures: int) -> Steps[None]:
        end = clock() + min(0.1 * 2 ** min(failures, 6), _MAX_PAUSE) * _jitter.uniform(0.5, 1)
        while (left := end - clock()) > 0 and not self._client._closed:
            yield min(left, POLL)
