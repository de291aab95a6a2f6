# SPDX-License-Identifier: Apache-2.0
"""A tooz driver for locks: holdfast://HOST:PORT?namespace=NAME, or holdfast:///SOCKET.

The query takes the options of `holdfast.Client`, `fallback=HOST:PORT` for more daemons, and `max_hold`.
Flags are `true` or `false`. As with other tooz drivers, locks are not reentrant and have no max hold by default.
"""

import contextlib
from collections.abc import Callable
from typing import Any, Self
from urllib.parse import quote

import tooz
from tooz import coordination, locking, utils

from . import Client, ClientOptions, HoldfastError, Lock, LockBusyError, LockLostError, UnavailableError
from ._arguments import check_seconds, near_miss
from ._host import log

_OPTIONS = (*ClientOptions.__annotations__, "fallback", "max_hold")
_DURATIONS = ("ttl", "reconnect_grace", "connect_timeout", "max_hold")
_FLAGS = ("background_release", "release_on_disconnect")
_BOOLEANS = {"true": True, "1": True, "false": False, "0": False}


def _translate(error: HoldfastError) -> tooz.ToozError:
    return (coordination.ToozConnectionError if isinstance(error, UnavailableError) else tooz.ToozError)(str(error))


def _settings(options: dict[str, Any]) -> dict[str, Any]:
    settings = {}
    for name, value in options.items():
        if name in _FLAGS:
            settings[name] = _BOOLEANS.get(str(value).lower(), value)
        elif name in _OPTIONS:
            try:
                settings[name] = check_seconds(name, float(value)) if name in _DURATIONS else value
            except TypeError, ValueError:
                raise tooz.ToozError(f"{name} must be a non-negative number of seconds, not {value!r}") from None
        elif meant := near_miss(name, _OPTIONS):
            raise tooz.ToozError(f"unknown option {name!r}; did you mean {meant!r}?")
        else:
            log.warning("the tooz driver ignores the option %r", name)
    return settings


class HoldfastLock(locking.Lock):
    def __init__(self, name: bytes, client: Callable[[], Client], max_hold: float) -> None:
        super().__init__(name)
        self._client, self._max_hold = client, max_hold
        self._held: list[Lock] = []

    def acquire(self, blocking: bool | float = True, shared: bool = False, timeout: float | None = None) -> bool:
        blocking, timeout = utils.convert_blocking(blocking, timeout)
        key, wait = quote(self.name, safe="/:"), timeout if blocking else 0
        try:
            self._held.append(
                self._client().acquire(key, wait=wait, shared=shared, max_hold=self._max_hold, reentrant=False)
            )
        except LockBusyError:
            return False
        except HoldfastError as error:
            raise _translate(error) from error
        return True

    def __enter__(self, blocking: bool = True, shared: bool = False, timeout: int | None = None) -> Self:
        """Stopping the coordinator does not free the key before the block ends."""
        super().__enter__(blocking, shared, timeout)
        held = self._held.copy()  # `release` takes the oldest, so any of them may end up as this block's
        for lock in held:
            with contextlib.suppress(HoldfastError):
                lock._begin_block()
        if held and not any(lock.held for lock in held):
            self.release()
            raise coordination.LockAcquireFailed(f"lock {self.name!r} was lost before its block began")
        return self

    def release(self) -> bool:
        try:
            self._held.pop(0).release()  # the oldest: a holder that lost the lock must not release its successor's
        except IndexError, LockLostError:
            return False
        except HoldfastError as error:
            raise _translate(error) from error
        return True

    def is_still_owner(self) -> bool:
        with contextlib.suppress(IndexError):
            return self._held[0].held
        return False


class HoldfastDriver(coordination.CoordinationDriver):
    CHARACTERISTICS = (
        coordination.Characteristics.DISTRIBUTED_ACROSS_THREADS,
        coordination.Characteristics.DISTRIBUTED_ACROSS_PROCESSES,
        coordination.Characteristics.DISTRIBUTED_ACROSS_HOSTS,
    )

    def __init__(self, member_id: bytes, parsed_url: Any, options: dict[str, Any]) -> None:
        super().__init__(member_id, parsed_url, options)
        first = parsed_url.netloc or (parsed_url.path and f"unix://{parsed_url.path}")
        self._addresses = [address for address in (first, *options.get("fallback", ())) if address]
        self._settings = _settings(utils.collapse(options))
        self._settings.pop("fallback", None)
        self._max_hold: float = self._settings.pop("max_hold", 0)
        self._client: Client | None = None

    def _start(self) -> None:
        try:
            self._client = Client(self._addresses, **self._settings)
        except HoldfastError as error:
            raise _translate(error) from error

    def _stop(self) -> None:
        self._started_client().close()

    def _started_client(self) -> Client:
        if not self._client:
            raise tooz.ToozError("the coordinator has not been started")
        return self._client

    def get_lock(self, name: bytes) -> HoldfastLock:
        return HoldfastLock(name, self._started_client, self._max_hold)
