# SPDX-License-Identifier: Apache-2.0
"""Checks of the application's arguments. Each error names the argument, and never shows a secret."""

import difflib
import os
import re
from collections.abc import Collection, Iterable
from datetime import timedelta

from .errors import InvalidArgumentError

Seconds = float | timedelta

_FOREVER = 100 * 365 * 24 * 3600
_UNIT = re.compile("(ms|millis|milliseconds|s|secs?|seconds)$")
# What Holdfast's other libraries, its CLI and its protocol call an option.
_SYNONYMS = {
    "addresses": "address",
    "authtoken": "token",
    "authtokenfile": "token_file",
    "clientname": "name",
    "feed": "heartbeat",
    "limit": "permits",
    "mode": "shared",
    "nonreentrant": "reentrant",
    "ordering": "fifo",
    "progressheartbeat": "heartbeat",
    "servername": "tls_server_name",
    "sessionttl": "ttl",
    "tls": "tls_ca",
}

# What to write for the options of redis-py's Lock.
_REDIS_PY = {
    "timeout": "redis-py's timeout, the lock's lifetime, is 'max_hold'; or did you mean 'wait', the time to wait?",
    "blocking": "use 'wait', with 0 to try once",
    "blocking_timeout": "use 'wait'",
    "sleep": "a waiter is woken without polling, so only 'wait' is needed",
    "thread_local": "any thread can release a lock; pass reentrant=False if you hand it on",
    "raise_on_release_error": "catch LockLostError instead",
}


def _plain(name: str) -> str:
    return name.lower().replace("_", "").replace("-", "")


def _edits(one: str, other: str) -> int:
    changes = difflib.SequenceMatcher(None, one, other).get_opcodes()
    return sum(max(end - start, to - at) for kind, start, end, at, to in changes if kind != "equal")


def near_miss(name: str, known: Collection[str]) -> str | None:
    """The option that an unknown name was probably meant to be."""
    spellings = {_plain(option): option for option in known}
    spellings |= {synonym: option for synonym, option in _SYNONYMS.items() if option in known}
    forms = (_plain(name), _UNIT.sub("", _plain(name)))
    edits, option = min((_edits(form, text), option) for text, option in spellings.items() for form in forms)
    return option if edits <= 2 else None


def check_names(names: Iterable[str], known: Collection[str], positional: str) -> None:
    """`positional` is a parameter that is no option, but may have been meant."""
    for name in names:
        if name not in known:
            if positional == "wait" and name in _REDIS_PY:
                raise TypeError(f"unexpected keyword argument {name!r}; {_REDIS_PY[name]}")
            meant = near_miss(name, [*known, positional])
            hint = f"; did you mean {meant!r}?" if meant and meant != name else ""
            raise TypeError(f"unexpected keyword argument {name!r}{hint}")


def check_text(name: str, value: object, limit: int) -> str:
    """Rejects what would break the shared stream. The daemon validates the rest."""
    try:
        if isinstance(value, str) and len(value.encode()) <= limit:
            return str.__str__(value)  # a subclass's methods must not run on the I/O thread
    except UnicodeEncodeError:
        pass
    raise InvalidArgumentError(f"{name} must be a str of at most {limit} bytes of UTF-8")


def check_seconds(name: str, value: object, least: float = 0, most: float = 0, *, or_zero: bool = False) -> float:
    number = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(number, bool) or not isinstance(number, (int, float)) or not number >= 0:
        raise InvalidArgumentError(f"{name} must be a non-negative number of seconds or a timedelta, not {value!r}")
    if (number < least or 0 < most < number) and not (or_zero and number == 0):
        bounds = f"{least} to {most}" if most else f"at least {least}"
        raise InvalidArgumentError(f"{name} must be {bounds} seconds, not {number}")
    return float(min(number, _FOREVER))


def check_flag(name: str, value: object) -> bool:
    if value and value != 1:
        raise InvalidArgumentError(f"{name} must be True or False, not {value!r}")
    return bool(value)


def check_path(name: str, value: object) -> str:
    if not isinstance(value, (str, os.PathLike)):
        raise InvalidArgumentError(f"{name} must be the path of a file, not a {type(value).__name__}")
    return os.fsdecode(value)
