# SPDX-License-Identifier: Apache-2.0
"""Sends bursts of callers for one key to three daemons on a healthy store, and checks their history. See README.md."""
import argparse
import asyncio
import random
import sys
import tempfile
import uuid
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, closing
from pathlib import Path

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.store_link import StoreLink
from framework.stores import STORES, Setup
from framework.waiting import TIMEOUT, boot_now
from history import Acquire, is_legal, lock_types

# Round trips to the store. The nearest daemon can free a key while a refusal is on its way to the farthest.
DISTANCES = (0, 0.002, 0.03)
SHORT_WAIT = 0.2
# A waiter justifies most refusals, so half of the bursts have none.
WAITS = ([0], [0], [0, 0, TIMEOUT], [0, SHORT_WAIT, TIMEOUT])
SPAN = 0.06  # the scale of a burst's arrivals and of its work, in seconds
ROW = "{:<11} {:>7} {:>8} {:>8} {:>8} {:>7} {:>14} {:>8} {:>6}"


class Burst:
    """The callers of one new key. Under a steady load a key is always taken, so no refusal could be shown to be false."""

    def __init__(self, number: int, store: str, history: list[Acquire]) -> None:
        self._random, self._history = random.Random(number), history
        lock_type, self._modes = self._random.choice(list(lock_types(store).items()))
        self._limit = self._random.choice([1, 3, 20]) if lock_type == "semaphore" else 0
        self._waits = self._random.choice(WAITS)
        self._ordering = self._random.choice(["ORDERING_BARGING", "ORDERING_FIFO"])
        self._key = f"{{burst}}:{number}:{lock_type}:{self._ordering}"

    async def run(self, sessions: list[RawSession]) -> None:
        await self._release_behind_refusal(sessions[0], sessions[-1])
        await self._try_behind_waiter(sessions[0], sessions[-1])
        callers = []
        for session in sessions:
            first, spread = self._random.uniform(0, SPAN), self._random.choice([0, SPAN / 2, SPAN])
            callers += [self._call(session, first + self._random.uniform(0, spread)) for _ in range(self._random.choice([1, 3, 15, 80]))]
        await asyncio.gather(*callers)

    async def _release_behind_refusal(self, near: RawSession, far: RawSession) -> None:
        """A try-acquire arrives after the release, but before the refusal of an earlier one. Random arrivals rarely show that alone."""
        async with self._lock(near, self._modes[0]):
            earlier = asyncio.create_task(self._pair(far, self._modes[0]))
            await asyncio.sleep(DISTANCES[-1] / 6)
        await asyncio.gather(earlier, self._pair(far, self._modes[0]))

    async def _try_behind_waiter(self, near: RawSession, far: RawSession) -> None:
        """A try-acquire arrives after the release, but before a waiter has been woken. That is rare too."""
        async with self._lock(near, self._modes[0]):
            waiter = asyncio.create_task(self._pair(far, self._modes[-1], TIMEOUT))
            await asyncio.sleep(2 * DISTANCES[-1])
        await asyncio.gather(waiter, self._pair(far, self._modes[-1]))

    async def _pair(self, session: RawSession, mode: str, wait: float = 0) -> None:
        async with self._lock(session, mode, wait):
            pass

    async def _call(self, session: RawSession, delay: float) -> None:
        mode, wait = self._random.choice(self._modes), self._random.choice(self._waits)
        owner = self._random.choice(["", "", "", uuid.uuid4().hex])
        work = 0.001 if wait else self._random.uniform(0, SPAN)
        await asyncio.sleep(delay)
        async with self._lock(session, mode, wait, owner):
            await asyncio.sleep(work)

    @asynccontextmanager
    async def _lock(self, session: RawSession, mode: str, wait: float = 0, owner: str = "") -> AsyncIterator[None]:
        """Records one acquire. The block runs whatever its outcome is."""
        called = boot_now()
        try:
            response = await asyncio.wrap_future(session.begin_acquire(
                self._key, mode=mode, limit=self._limit, wait=wait, ordering=self._ordering, owner=owner, command_id=uuid.uuid4().hex))
            result, token = outcome(response), response.grant.fencing_token
        except Refused as error:
            if (error.code, wait) != ("UNAVAILABLE", SHORT_WAIT):  # only that wait can end before a healthy store responds
                raise
            result, token = error.code, 0
        record = Acquire(self._key, mode, self._limit, result, token, called, boot_now(), waits=wait > 0)
        self._history.append(record)
        yield
        if result == "ACQUIRED":
            record.used = boot_now()
            await asyncio.wrap_future(session.begin_release(session.holds.pop(response.grant.hold_id), command_id=uuid.uuid4().hex))
            record.released = boot_now()


def connect(stack: ExitStack, folder: str, url: str, distance: float) -> RawSession:
    link = stack.enter_context(closing(StoreLink(folder, delay=distance)))
    daemon = stack.enter_context(Daemon(url, "--no-grace", env=link.env))
    session = stack.enter_context(RawSession(daemon.address, features=["resume", "detach"], ttl=TIMEOUT))
    session.release(session.acquire("{burst}", wait=TIMEOUT))  # a new daemon may have to register first
    return session


def run(store: str, bursts: int, histories: Path) -> bool:
    """Prints one row, and returns whether the history is legal."""
    history: list[Acquire] = []
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-"))
        url = STORES[store](stack, folder, Setup()).url
        sessions = [connect(stack, folder, url, distance) for distance in DISTANCES]
        for number in range(bursts):
            asyncio.run(asyncio.wait_for(Burst(number, store, history).run(sessions), 2 * TIMEOUT))
    legal = is_legal(history, store, histories / f"bursts-{store}.json")
    counts = Counter(acquire.mode if acquire.outcome == "ACQUIRED" else acquire.outcome for acquire in history)
    columns = [counts[name] for name in ("MODE_EXCLUSIVE", "MODE_SHARED", "MODE_PERMIT", "BUSY", "WAIT_EXPIRED", "UNAVAILABLE")]
    print(ROW.format(store, bursts, *columns, "yes" if legal else "NO"), flush=True)
    return legal


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bursts", type=int, default=300, help="on each store")
    parser.add_argument("--store", action="append", choices=STORES, help="repeatable; default: all")
    parser.add_argument("--histories", type=Path, default="build/torture", help="where histories are written")
    options = parser.parse_args()
    print(ROW.format("", "bursts", "writers", "readers", "permits", "busy", "expired waits", "unknown", "legal"))
    illegal = [store for store in options.store or STORES if not run(store, options.bursts, options.histories)]
    sys.exit(f"illegal history: {', '.join(illegal)}" if illegal else 0)


if __name__ == "__main__":
    main()
