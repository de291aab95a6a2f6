# SPDX-License-Identifier: Apache-2.0
"""Locks for Django. Add "holdfast.django" to INSTALLED_APPS, so that no request reenters an earlier one's lock."""

import weakref
from typing import Unpack

from django.db import transaction

from .. import _host, aio
from .._arguments import Seconds
from .._blocking import Client, Lock
from .._calls import Call
from .._handle import await_release, run_blocking
from .._request import Keys, LockOptions, check_call
from ..errors import HoldfastError

__all__ = ["lock_for_transaction"]


def _end(lock: Lock) -> Call | None:
    lock._transactional = False
    return lock._begin_release()


class _Release:
    """A callback for `on_commit`. Django has no hook for a rollback, but drops the callback then."""

    def __init__(self, client: Client, lock: Lock) -> None:
        self.client, self.lock = client, lock
        weakref.finalize(self, _end, lock).atexit = False
        lock._transactional = True

    def __call__(self) -> None:
        try:
            run_blocking(await_release(_end(self.lock)))
        except HoldfastError as error:  # raising it would not undo the commit, and would skip the later callbacks
            _host.log.error("a transaction was committed without its lock: %s", error)


#: The locks of each connection's open transaction.
_releases = weakref.WeakKeyDictionary[object, weakref.WeakSet[_Release]]()


def lock_for_transaction(
    client: Client, key: Keys, *, using: str | None = None, wait: Seconds | None = None, **options: Unpack[LockOptions]
) -> Lock:
    """Acquires a lock that is released after the open transaction of the database `using` commits or rolls back.

    The rollback of an inner `atomic` around this call releases it too. The transaction can acquire the key again.
    A loss does not prevent the commit, so do the writes in a `with` block on the result. The end of that block, like
    `release()`, only raises a loss.

    Raises `TransactionManagementError` outside `atomic`, and otherwise what `Client.acquire` does.
    """
    if isinstance(client, aio.Client):
        raise TypeError("lock_for_transaction takes a holdfast.Client, not a holdfast.aio.Client")
    keys, connection = check_call(key, options), transaction.get_connection(using)
    if not connection.in_atomic_block:
        raise transaction.TransactionManagementError("lock_for_transaction needs an open transaction; use atomic()")
    if not connection.commit_on_exit:  # a manual commit runs no callbacks
        raise transaction.TransactionManagementError("lock_for_transaction needs Django's autocommit to be on")
    releases = _releases.setdefault(connection, weakref.WeakSet())
    # A suspended generator would keep its callback alive in a traceback, beyond the rollback.
    held = [release.lock for release in releases if release.client is client and release.lock.held]
    outer = next((lock for lock in held if lock.tokens.keys() & keys), None)
    if outer and not options.get("permits"):
        options = {"owner": outer.owner, **options}
    lock = client.acquire(key, wait=wait, **options)
    try:
        lock._begin_block()
        release = _Release(client, lock)
        transaction.on_commit(release, using)
        # It goes first, because a callback that raises skips the rest. A TestCase finds callbacks by their position.
        if not any(block._from_testcase for block in getattr(connection, "atomic_blocks", ())):
            connection.run_on_commit.insert(0, connection.run_on_commit.pop())
        releases.add(release)
        return lock
    except BaseException:
        _end(lock)
        raise
