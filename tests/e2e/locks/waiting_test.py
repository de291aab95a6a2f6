# SPDX-License-Identifier: Apache-2.0
"""What a blocked waiter costs the store, and how exactly its wait ends."""

import contextlib
import statistics

import pytest

from holdfast.v1 import types_pb2
from framework.daemon import Daemon
from framework.module_process import ModuleProcess
from framework.raw_session import RawSession
from framework.requests import outcome
from framework.store_calls import StoreCalls
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, until

pytestmark = pytest.mark.serial

KEY = "holdfast:default:k"
LINE = "holdfast:#line:default:k"
WAITERS = 10


@pytest.fixture
def daemons(redis_server):
    running = [Daemon(redis_server.url, "--no-grace") for _ in range(2)]
    yield running
    for daemon in running:
        daemon.close()


@pytest.fixture
def holder(daemons):
    """Holds without a session, so that no renewal is counted with the waiters' calls."""
    with UnaryClient(daemons[0].address) as client:
        yield client


@pytest.fixture
def waiter(daemons):
    with RawSession(daemons[1].address) as session:
        yield session


@contextlib.contextmanager
def joining_line(redis_server, length):
    """Ends after the attempt that follows the daemon's subscription, so that it is not counted as a call of a blocked waiter."""
    with contextlib.closing(StoreCalls(redis_server, "default:k")) as seen:
        yield
        until(lambda: "SUBSCRIBE EVALSHA" in " ".join(call.split()[0] for _, call in seen.calls), TIMEOUT, "it asks again")
    until(lambda: redis_server.client.zcard(LINE) == length, TIMEOUT, f"{length} stand in line")


@pytest.mark.parametrize("ordering, stands", [(types_pb2.ORDERING_BARGING, 1), (types_pb2.ORDERING_FIFO, WAITERS)])
def test_a_blocked_waiter_costs_a_store_call_in_five_seconds(redis_server, holder, waiter, ordering, stands):
    holder.acquire("k", lease=60)
    with joining_line(redis_server, stands):
        for _ in range(WAITERS):
            waiter.begin_acquire("k", wait=60, ordering=ordering)
    calls = StoreCalls(redis_server, KEY)
    boot_to(boot_now() + 11)
    calls.close()
    print(calls.calls)
    assert len(calls.calls) <= stands * 11 / 5, calls.calls


def test_a_waiter_asks_once_at_the_holders_deadline(redis_server, holder, waiter):
    holder.acquire("k", lease=3)
    with joining_line(redis_server, 1):
        waiting = waiter.begin_acquire("k", wait=60)
    calls = StoreCalls(redis_server, KEY)
    assert outcome(waiting.result(5)) == "ACQUIRED"
    calls.close()
    print(calls.calls)
    assert len(calls.calls) == 1, calls.calls


def test_waits_end_on_time_while_the_daemon_is_busy(daemons, holder, waiter):
    holder.acquire("k", lease=60)
    with ModuleProcess("busy", daemons[1].address, "64") as load:
        load.out.wait_for("000")
        late = []
        for n in range(40):
            asked = boot_now()
            wait = 0.05 + 0.01 * n
            answer = waiter.try_acquire("k", wait=wait)
            late.append(boot_now() - asked - wait)
            assert outcome(answer) == "WAIT_EXPIRED"
        made = int(load.out.all()[-1])
    print(made, sorted(late))
    assert min(late) >= 0
    assert statistics.quantiles(late, n=20)[-1] <= 0.05, sorted(late)
