# SPDX-License-Identifier: Apache-2.0
"""A daemon's whole life. `make check-sanitizers` runs it on a build in which a memory error or a leak changes the exit code."""

import signal

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.waiting import TIMEOUT

LONG = 60
MODES = ({}, {"mode": "MODE_SHARED"}, {"mode": "MODE_PERMIT", "limit": 2})


@pytest.mark.parametrize("kind", ["memory", "redis", "postgres", "etcd", "zookeeper"])
def test_a_daemon_exits_cleanly_after_load_and_a_drain(stack, new_store, memory, kind):
    url = memory if kind == "memory" else new_store(kind)
    daemon = stack.enter_context(Daemon(url, "--no-grace", f"--drain-limit={LONG}s", "--admin=127.0.0.1:0", "--http=127.0.0.1:0"))
    with RawSession(daemon.address, ttl=LONG, lease=LONG) as first, RawSession(daemon.address, ttl=LONG, lease=LONG) as second:
        held = [first.acquire(f"key-{i}", **MODES[i % len(MODES)]) for i in range(30)]
        waits = [second.begin_acquire(hold.key, wait=LONG) for hold in held]
        for hold in held[1:]:
            first.release(hold)
        assert all(wait.result(TIMEOUT) for wait in waits[1:])
        assert len(second.holds) == len(held) - 1

        daemon.program.signal(signal.SIGTERM)
        first.draining.result(TIMEOUT)
        first.release(held[0])
        for hold in list(second.holds.values()):
            second.release(hold)
    assert daemon.program.wait() == 0, daemon.log.wait_end()
