# SPDX-License-Identifier: Apache-2.0
"""A client that asks and never reads: it costs the daemon a bound, in bytes, and nobody else notices."""

import os
import signal
import threading

import pytest
from holdfast.v1 import lock_pb2, lock_pb2_grpc, session_pb2, types_pb2

from framework.channels import channel_to
from framework.daemon import Daemon
from framework.deaf_client import DeafClient
from framework.measured_daemon import MeasuredDaemon
from framework.raw_session import RawSession
from framework.requests import acquire_request
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, stays, until

READERS = 16
COMMANDS = 262_144
PER_MESSAGE = 4096
TTL = 2
# Without the bound on unsent bytes it is 1 GiB and more. What is asked before the first answers are there counts too.
GROWTH_KB = 80_000
KEPT_KB = 30_000


@pytest.fixture(autouse=True)
def plain_heap(monkeypatch):
    """Here the daemon's memory is measured, not what AddressSanitizer keeps of it to find faults, as it does in all other tests."""
    monkeypatch.setenv("ASAN_OPTIONS", os.environ.get("ASAN_OPTIONS", "quarantine_size_mb=0:thread_local_quarantine_size_kb=0:max_redzone=16:"
                                                      "malloc_context_size=0:allocator_release_to_os_interval_ms=0"))


def rss_kb(daemon):
    with open(f"/proc/{daemon.program.pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmRSS:"))


class Unread:
    """A session's stream that takes `mine`, asks for k very often, and reads nothing."""

    def __init__(self, address):
        self.channel = channel_to(address)
        self.given_up = threading.Event()
        self.asked = 0
        self.last_message = boot_now()
        self.call = lock_pb2_grpc.LockServiceStub(self.channel).Session(self._messages())

    def _messages(self):
        opening = session_pb2.SessionOpen(protocol=1)
        opening.ttl.seconds = TTL
        yield session_pb2.SessionRequest(open=opening, commands=[
            session_pb2.SessionCommand(request_id=1, acquire=acquire_request("mine"))])
        for start in range(2, COMMANDS, PER_MESSAGE):
            self.last_message = boot_now()
            yield session_pb2.SessionRequest(commands=[
                session_pb2.SessionCommand(request_id=n, acquire=acquire_request("k"))
                for n in range(start, start + PER_MESSAGE)])
            self.asked += PER_MESSAGE
        self.given_up.wait(60)

    def close(self):
        self.given_up.set()
        self.call.cancel()
        self.channel.close()


@pytest.fixture
def crowded(open_session):
    """k, read by sixteen, whose notes every refusal carries."""
    for number in range(READERS):
        open_session().acquire("k", mode=types_pb2.MODE_SHARED, note=str(number % 10) * 1024)


def test_who_reads_nothing_costs_a_bound_and_hurts_nobody(daemon, client, crowded):
    before, largest, slowest = rss_kb(daemon), 0, 0
    opened = boot_now()
    unread = Unread(daemon.address)
    try:
        until(lambda: not client.inspect("mine").free, TIMEOUT, "its session is open")
        while not client.inspect("mine").free:  # its stream's end would be read behind the answers
            began = boot_now()
            client.release(client.acquire("other"))
            slowest = max(slowest, boot_now() - began)
            largest = max(largest, rss_kb(daemon))
            assert boot_now() - unread.last_message < 30, "its session is not ended"
        figures = f"asked {unread.asked}, {before} KB before, at most {largest}, {rss_kb(daemon)} after, slowest {slowest:.3f} s"
        print(figures)
        until(lambda: rss_kb(daemon) - before < KEPT_KB, 10, f"memory comes back: {figures}")
        # Not before its ttl: that it does not read is no proof that it is gone.
        assert boot_now() - opened > TTL * 0.95, figures
        assert largest - before < GROWTH_KB, figures
        assert slowest < 1, figures
    finally:
        unread.close()


@pytest.fixture
def large_answers(open_session):
    """An Inspect of k and a page of a List have more than 300 KB each."""
    session, note = open_session(), "n" * 1024
    with session.batched():
        taken = [session.begin_acquire("k", mode=types_pb2.MODE_SHARED, owner=f"one of its readers {n}", note=note)
                 for n in range(300)]
        taken += [session.begin_acquire(f"k{n}", note=note) for n in range(300)]
    for future in taken:
        future.result(TIMEOUT)


@pytest.mark.parametrize("method, asked", [
    ("Inspect", lock_pb2.InspectRequest(key="k")), ("List", lock_pb2.ListRequest())])
def test_unread_answers_of_calls_cost_a_bound(daemon, client, large_answers, method, asked):
    before = rss_kb(daemon)
    with DeafClient(daemon.address) as deaf:
        for _ in range(600):
            deaf.call(method, asked)
        stays(lambda: rss_kb(daemon) - before < GROWTH_KB, 2, "its answers take no more than the bound")
        client.release(client.acquire("other"))
        assert len(client.inspect("k").holders) == 300  # others' large answers are not refused


def test_unread_sessions_of_one_connection_cost_a_bound_together(memory, folder):
    with MeasuredDaemon(memory, folder, "heap", "--max-unsent=384KiB") as daemon, RawSession(daemon.address) as holder, DeafClient(daemon.address) as deaf:
        with holder.batched():
            taken = [holder.begin_acquire("k", mode=types_pb2.MODE_SHARED, owner=f"one of its readers {n}", note="n" * 1024)
                     for n in range(READERS)]
        for future in taken:
            future.result(TIMEOUT)
        before = daemon.in_use_kb()
        asks = [session_pb2.SessionCommand(request_id=n, acquire=acquire_request("k")) for n in range(1, 21)]
        for _ in range(250):  # 80 MB of refusals
            deaf.call("Session", session_pb2.SessionRequest(open=session_pb2.SessionOpen(protocol=1), commands=asks), more=True)
        stays(lambda: daemon.in_use_kb() - before < GROWTH_KB / 2, 2, "all together take no more than the bound")


@pytest.mark.parametrize("transport", ["unix", "tcp"])
def test_who_stands_still_does_not_keep_the_daemon_from_ending(memory, folder, transport):
    listen = f"unix://{folder}/still.sock" if transport == "unix" else "127.0.0.1:0"
    with Daemon(memory, "--drain-limit=100ms", listen=listen) as daemon, RawSession(daemon.address) as holder:
        taken = [holder.begin_acquire("k", mode=types_pb2.MODE_SHARED, owner=f"one of its readers {n}", note="n" * 1024)
                 for n in range(300)]
        for future in taken:
            future.result(TIMEOUT)
        with DeafClient(daemon.address, wide=True) as deaf:
            for _ in range(40):
                deaf.call("Inspect", lock_pb2.InspectRequest(key="k"))
            with UnaryClient(daemon.address) as client:
                client.inspect("k")
            daemon.program.signal(signal.SIGTERM)
            assert daemon.program.wait(10) == 0
