# SPDX-License-Identifier: Apache-2.0
"""The daemons of the seeded search, and the faults that the library guide promises to survive."""

import contextlib
import random
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor

from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.relay import Relay

Fault = Callable[[], contextlib.AbstractContextManager[None]]

# In seconds. The guide promises 6 without any daemon and 15 without the store; the rest is for a busy machine.
LONGEST_WITHOUT_DAEMON = 3.5
LONGEST_WITHOUT_STORE = 10
LONGEST_OF_ONE_DAEMON = 14  # more than the TTL, so a client that stays loses its locks
RECOVERY = 4  # a ping interval


@contextlib.contextmanager
def _cut(link: Relay) -> Iterator[None]:
    link.refusing = True
    link.cut()
    yield
    link.refusing = False


@contextlib.contextmanager
def _silence(link: Relay, drops: bool = False) -> Iterator[None]:
    link.silent = True
    yield
    if drops:
        link.drop()
    link.silent = False


class Member:
    """A daemon with a link to the store, and one to its remote clients."""

    def __init__(self, stack: contextlib.ExitStack, folder: str, name: str, redis: RedisServer) -> None:
        self.name = name
        self._store = stack.enter_context(contextlib.closing(Relay(f"{folder}/{name}-store", redis.socket)))
        self.local_address = f"unix://{folder}/{name}"
        self._daemon = stack.enter_context(Daemon(f"redis+unix://{self._store.path}", "--drain-limit=2s", listen=self.local_address))
        self._front = stack.enter_context(contextlib.closing(Relay(("127.0.0.1", 0), f"{folder}/{name}")))
        self.remote_address = f"127.0.0.1:{self._front.port}"
        self.process_faults: dict[str, Fault] = {"kill": self._killed, "drain": self._drained, "freeze": self._frozen}
        self.client_faults: dict[str, Fault] = {"cut": lambda: _cut(self._front), "silence": lambda: _silence(self._front),
                                                "drop": lambda: _silence(self._front, drops=True)}
        self.store_faults: dict[str, Fault] = {"store cut": lambda: _cut(self._store), "store silence": lambda: _silence(self._store)}

    def wait_serving(self) -> None:
        self._daemon.wait_serving()

    @contextlib.contextmanager
    def _killed(self) -> Iterator[None]:
        self._daemon.kill()
        yield
        self._daemon.start(ready=False)

    @contextlib.contextmanager
    def _drained(self) -> Iterator[None]:
        self._daemon.program.signal(signal.SIGTERM)
        yield
        self._daemon.program.wait()
        self._daemon.start(ready=False)

    @contextlib.contextmanager
    def _frozen(self) -> Iterator[None]:
        self._daemon.program.stop()
        yield
        self._daemon.program.go_on()


def run_episode(members: list[Member], dice: random.Random, pool: Executor, note: Callable[[str], None]) -> None:
    """Injects overlapping faults, and returns when all daemons have recovered. They run on the threads of `pool`."""
    kind = dice.choice(["one daemon is spared"] * 3 + ["no daemon", "no store"])
    plan: list[tuple[Member, str, Fault, float, float]] = []
    if kind == "one daemon is spared":
        for member in dice.sample(members, len(members) - 1):
            name, fault = dice.choice(list({**member.process_faults, **member.client_faults, **member.store_faults}.items()))
            plan.append((member, name, fault, dice.uniform(0, 3), dice.uniform(1, LONGEST_OF_ONE_DAEMON)))
    else:
        length = dice.uniform(1, LONGEST_WITHOUT_DAEMON if kind == "no daemon" else LONGEST_WITHOUT_STORE)
        for member in members:
            faults = {**member.process_faults, **member.client_faults} if kind == "no daemon" else member.store_faults
            name, fault = dice.choice(list(faults.items()))
            plan.append((member, name, fault, 0, length))

    def inject(member: Member, name: str, fault: Fault, delay: float, length: float) -> None:
        time.sleep(delay)
        note(f"{member.name}: {name} for {length:.1f} s")
        with fault():
            time.sleep(length)

    for injected in [pool.submit(inject, *step) for step in plan]:
        injected.result()
    for member in members:
        member.wait_serving()
    time.sleep(RECOVERY)
