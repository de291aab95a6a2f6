# SPDX-License-Identifier: Apache-2.0
"""What a client logs about its locks, so that a limit or a mistake is no surprise."""

from collections.abc import Callable

_ADVICE = "pass max_hold for longer work, or max_hold=0 for no limit"


class Warnings:
    """Each piece of advice is logged once."""

    def __init__(self, log: Callable[[str], None]) -> None:
        self.log = log
        self._given: set[str] = set()

    def long_lease(self, key: str, lease: float, max_hold: float) -> None:
        limit = f"the default max hold of {round(max_hold, 1):g} s"
        self._once("lease", f"lock {key!r} has a lease of {lease:g} s, but is lost at {limit}; {_ADVICE}")

    def near_max_hold(self, key: str) -> None:
        self._once("near", f"lock {key!r} has used four fifths of the default max hold, which ends it; {_ADVICE}")

    def indirect(self) -> None:
        self._once("indirect", "ttl=0 keeps locks through a long stall only on a direct connection, and this is none")

    def too_many_holds(self) -> None:
        self._once(
            "holds",
            "a session holds over 4,096 keys, so a broken connection or a daemon restart now loses all its locks; "
            "spread them over several clients",
        )

    def stale_reentry(self, key: str, site: str) -> None:
        self._once(
            "reentry",
            f"this thread or task reentered lock {key!r}, which an earlier call of {site} acquired and did not release; "
            "if the two are unrelated, both now run under the lock: pass reentrant=False to the acquire or the client",
        )

    def open_transaction(self, key: str) -> None:
        self._once(
            "transaction",
            f"lock {key!r} was released inside an open transaction, so its next holder can read the data from before "
            "the commit; acquire it outside the transaction, or use holdfast.django.lock_for_transaction",
        )

    def _once(self, kind: str, message: str) -> None:
        if kind not in self._given:
            self._given.add(kind)
            self.log(message)
