# SPDX-License-Identifier: Apache-2.0
"""A draining daemon goes on watching the process of a direct client that has detached."""

import signal
from contextlib import ExitStack

import pytest

from framework.daemon import Daemon
from framework.process import Program
from framework.raw_session import RawSession
from framework.redis_server import RedisServer
from framework.resuming import DEFAULT_FEATURES, process_dialing
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT

HOUR = 3600  # a lease whose linger no test waits out


class Drain:
    """Two daemons, and a session at the old one that belongs to `process`."""

    def __init__(self, stack, folder):
        options = [stack.enter_context(RedisServer(folder)).url, "--no-grace", "--max-lease=1h", "--drain-limit=1h", "--drain-linger=1h"]
        self.old, self.new = (stack.enter_context(Daemon(*options)) for _ in range(2))
        self.observer = stack.enter_context(UnaryClient(self.new.address))
        self.process = stack.enter_context(Program(["sleep", "600"]))
        claim = process_dialing(self.old.address)
        claim.pid = self.process.pid
        self.session = stack.enter_context(RawSession(self.old.address, features=DEFAULT_FEATURES, ttl=60, lease=HOUR, process=claim))

    def detach_with_lock(self, **terms):
        hold = self.session.acquire("k", **terms)
        self.old.program.signal(signal.SIGTERM)
        self.session.draining.result(TIMEOUT)
        self.session.detach()
        self.session.detached.result(TIMEOUT)
        return hold

    def is_free_after_exit(self):
        assert self.old.program.wait(40) == 0
        return self.observer.inspect("k").free


@pytest.fixture
def drain(folder):
    with ExitStack() as stack:
        yield Drain(stack, folder)


def test_a_client_that_is_killed_after_it_detached_frees_its_key(drain):
    drain.detach_with_lock()
    assert not drain.observer.inspect("k").free
    drain.process.kill()
    assert drain.is_free_after_exit()


def test_a_live_client_keeps_its_lock_and_most_of_its_lease(drain):
    hold = drain.detach_with_lock(lease=45)
    assert not drain.is_free_after_exit() and hold.is_valid()


def test_the_old_daemon_cannot_release_a_lock_that_has_moved(drain):
    hold = drain.detach_with_lock()
    with RawSession(drain.new.address, resumes=drain.session) as moved:
        moved.acquire("confirmed")
        drain.process.kill()
        assert not drain.is_free_after_exit()
        assert moved.release(hold) == 0
