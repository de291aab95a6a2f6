# SPDX-License-Identifier: Apache-2.0
"""The Python client of the Holdfast distributed lock service.

A lock is renewed while the process lives, up to its max hold of 3 minutes by default.

PYTEST_DONT_REWRITE: pytest would warn if this package were imported before its plugin is loaded.
"""

import pkgutil

from . import aio
from ._blocking import Client, Leadership, Lock, LockScope, Semaphore, SessionlessLock
from ._config import ClientOptions
from ._election import Leader
from ._request import LockOptions
from ._sessionless import SessionlessOptions
from ._state import ClientInfo, Holder, KeyState, Waiter
from .errors import (
    ClientClosedError,
    DeadlockError,
    HoldfastError,
    InvalidArgumentError,
    LockBusyError,
    LockLostError,
    LossReason,
    NotHeldError,
    PermissionDeniedError,
    ResourceExhaustedError,
    SelfWaitError,
    UnauthenticatedError,
    UnavailableError,
)

__all__ = [
    "Client",
    "ClientClosedError",
    "ClientInfo",
    "ClientOptions",
    "DeadlockError",
    "Holder",
    "HoldfastError",
    "InvalidArgumentError",
    "KeyState",
    "Leader",
    "Leadership",
    "Lock",
    "LockBusyError",
    "LockLostError",
    "LockOptions",
    "LockScope",
    "LossReason",
    "NotHeldError",
    "PermissionDeniedError",
    "ResourceExhaustedError",
    "SelfWaitError",
    "Semaphore",
    "SessionlessLock",
    "SessionlessOptions",
    "UnauthenticatedError",
    "UnavailableError",
    "Waiter",
    "aio",
]

# Stubs that an application generated for itself stay importable as holdfast.v1.
__path__ = pkgutil.extend_path(__path__, __name__)
