# SPDX-License-Identifier: Apache-2.0
"""A Redis under valgrind, and the instructions that its commands take for a handoff."""

import pathlib
import re
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from framework.raw_session import RawSession
from framework.redis_server import RedisServer
from framework.waiting import until

KEY = "counted"
IDLE_SECONDS = 3


class CountedRedis(RedisServer):
    """Counts what happens within commands: scripts, publishing and subscribing, but not socket I/O."""

    def __init__(self, folder):
        self._counts = pathlib.Path(folder, "counts")
        self._dumps = 0
        self.command = ("valgrind", "--quiet", "--tool=callgrind", "--toggle-collect=processCommand", "--dump-before=lastsaveCommand",
                        f"--callgrind-out-file={self._counts}", *self.command)
        super().__init__(f"{folder}/counted", timeout=60)

    def sample(self):
        """The instructions since the last sample, and the time."""
        self.client.lastsave()
        self._dumps += 1
        text = pathlib.Path(f"{self._counts}.{self._dumps}").read_text()
        return int(re.search(r"^(?:summary|totals): *(\d+)", text, re.MULTILINE)[1]), time.monotonic()


def instructions_per_handoff(server, addresses, handoffs):
    """One client for each address contends for a key. Heartbeats are measured apart and subtracted: they come by the
    second, so valgrind's slowness would multiply their share."""
    order, enough = [], threading.Event()

    def contend(session):
        while not enough.is_set():
            hold = session.acquire(KEY, wait=300, within=300, command_id=uuid.uuid4().hex)
            order.append(session)
            session.release(hold, command_id=uuid.uuid4().hex)

    def changes_of_holder(count):
        first = len(order)
        until(lambda: len(order) >= first + count, 300, "the key changes hands")
        return sum(order[i] is not order[i - 1] for i in range(max(first, 1), len(order)))

    with ExitStack() as stack, ThreadPoolExecutor(len(addresses)) as pool:
        pauser, *sessions = (stack.enter_context(RawSession(address, ttl=60, features=["resume", "detach"]))
                             for address in [addresses[0], *addresses])
        running = [pool.submit(contend, session) for session in sessions]
        try:
            changes_of_holder(2 * len(addresses))
            _, began = server.sample()
            changes = changes_of_holder(handoffs)
            busy, ended = server.sample()
            hold = pauser.acquire(KEY, wait=300, within=300)
            _, paused = server.sample()
            enough.wait(IDLE_SECONDS)
            idle, resumed = server.sample()
            pauser.release(hold)
        finally:
            enough.set()
        for future in running:
            future.result()
    return (busy - idle * (ended - began) / (resumed - paused)) / changes
