# SPDX-License-Identifier: Apache-2.0
"""Ever-new keys at one daemon, with a watcher and waiters at another."""

import collections
import itertools
import threading

import grpc
from holdfast.v1 import lock_pb2, lock_pb2_grpc, types_pb2

from framework.raw_session import RawSession
from framework.requests import outcome
from framework.unary_client import UnaryClient

HELD_ROUNDS = 3  # over a second, so that the stores begin to watch the key
LOST_KEYS = 3  # so few that their histories fill during the warm-up
ROUNDS_PER_LOSS = 4  # a daemon keeps its last 8,192 losses in memory, which at this rate stays within the noise
NOTE = "x" * 200

# A daemon notes each Redis primary's sessionless leases for a failover, and first prunes them at 1,024 (RecentChanges).
WARM_UP_LEASES = 1500


def warm_up(address, redis_primaries):
    """Abandons as many leases as the rounds would in a quarter of an hour on Redis Cluster."""
    with UnaryClient(address) as client:
        for first in range(0, WARM_UP_LEASES * redis_primaries, 100):
            calls = [client.begin_acquire(f"{{{n % 64}}}warm-up-{n}", lease=2, wait=20) for n in range(first, first + 100)]
            assert all(outcome(call.result()) == "ACQUIRED" for call in calls)


class Workload:
    def __init__(self, address, other_address, abandoned_tenths):
        self.keys = 0
        self.events = collections.Counter()  # by kind
        self.watch_error = None
        self._address = address
        self._abandoned = {-tenth % 10 for tenth in range(abandoned_tenths)}  # the last digits of those keys
        self._rounds = itertools.count()
        self._holder = RawSession(address, ttl=30)
        self._waiter = RawSession(other_address, ttl=30)
        self._sessionless = UnaryClient(address)
        self._held = collections.deque()  # of each round: its holds, and the waiters for them
        self._watch = lock_pb2_grpc.LockServiceStub(self._waiter.channel).Watch(lock_pb2.WatchRequest())
        next(self._watch)
        threading.Thread(target=self._count_events, daemon=True).start()

    def round(self, count):
        """Locks `count` new keys, and releases those of an earlier round."""
        keys = {number: f"{{{number % 64}}}soak-{number}" for number in range(self.keys, self.keys + count)}
        self.keys += count
        abandoned = [self._sessionless.begin_acquire(key, lease=2, wait=20) for n, key in keys.items() if n % 10 in self._abandoned]
        with self._holder.batched():
            acquires = [
                self._holder.begin_acquire(key, wait=20, note=NOTE, mode=types_pb2.MODE_SHARED if n % 10 == 1 else None)
                for n, key in keys.items() if n % 10 not in self._abandoned]
        holds = self._holds(self._holder, acquires)
        with self._waiter.batched():
            waiters = [self._waiter.begin_acquire(key, wait=50, ordering=types_pb2.ORDERING_FIFO if n % 10 == 2 else None)
                       for n, key in keys.items() if n % 10 in (2, 3)]
        assert all(outcome(call.result()) == "ACQUIRED" for call in abandoned)
        self._held.append((holds, waiters))
        if next(self._rounds) % ROUNDS_PER_LOSS == 0:
            self._lose_a_lock()
        if len(self._held) > HELD_ROUNDS:
            holds, waiters = self._held.popleft()
            self._release(self._holder, holds)
            self._release(self._waiter, self._holds(self._waiter, waiters))

    def _lose_a_lock(self):
        """A new client dies with a lock. That writes to the store's tables of clients and of losses."""
        session = RawSession(self._address, ttl=30, client_name=f"client-{self.keys}")
        session.acquire(f"lost-{self.keys // 7 % LOST_KEYS}", wait=20, note=NOTE)
        session.break_off()
        session.close()

    @staticmethod
    def _holds(session, acquires):
        responses = [acquire.result(60) for acquire in acquires]
        assert all(outcome(response) == "ACQUIRED" for response in responses), responses
        return [session.holds[response.grant.hold_id] for response in responses]

    @staticmethod
    def _release(session, holds):
        with session.batched():
            releases = [session.begin_release(hold) for hold in holds]
        for hold, release in zip(holds, releases, strict=True):
            assert not hold.lost, f"{hold.key} was lost: {hold.lost}"
            release.result(60)
            del session.holds[hold.hold_id]  # a test session keeps its history, which would slow it down
        session.arrived.clear()

    def _count_events(self):
        try:
            for response in self._watch:
                self.events.update(event.kind for event in response.events)
        except grpc.RpcError as error:
            self.watch_error = error.details()
