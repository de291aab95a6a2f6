# SPDX-License-Identifier: Apache-2.0
"""Many callers on one key cost a distant store few round trips, for each lock type and on every shared store."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from framework.daemon import Daemon
from framework.postgres_server import PostgresServer
from framework.raw_session import RawSession
from framework.requests import outcome
from framework.store_link import StoreLink
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

CALLERS = 200
# One request at a time would take CALLERS. This leaves room for the daemon's heartbeats on a slow machine.
FEW = 40
NUMBERS = itertools.count()


class Far:
    """A session like a library's, at a daemon whose store is 30 ms away."""

    def __init__(self, stack, folder, url):
        self.url = url
        self._link = stack.enter_context(closing(StoreLink(folder, delay=0.03)))
        daemon = stack.enter_context(Daemon(url, "--no-grace", env=self._link.env))
        self.session = stack.enter_context(RawSession(daemon.address, reconnect_grace=TIMEOUT, ttl=TIMEOUT))
        self.session.release(self.session.acquire("{hot}:first"))  # a Cluster's slot is opened on its first use

    def begin_acquires(self, key, named=False, count=CALLERS, **terms):
        with self.session.batched():
            return [self.session.begin_acquire(key, command_id=f"c{number}", owner=f"a-named-owner-{number:04}" if named else "", **terms)
                    for number in itertools.islice(NUMBERS, count)]

    def begin_releases(self, responses):
        with self.session.batched():
            return [self.session.begin_release(self.session.holds[response.grant.hold_id]) for response in responses]

    def count(self, begin):
        """The responses to the calls that `begin` makes, and the round trips that they took."""
        before = self._link.round_trips
        responses = [call.result(TIMEOUT) for call in begin()]
        return responses, self._link.round_trips - before


@pytest.fixture(params=["standalone", "cluster", "redlock", "etcd", "zookeeper", "postgres"])
def far(request, new_store, stack, folder):
    return Far(stack, folder, new_store(request.param))


def test_readers_and_permits_are_granted_and_released_together(far):
    kinds = [{"mode": "MODE_SHARED"}]
    if not far.url.startswith("redlock"):
        kinds.append({"mode": "MODE_PERMIT", "limit": CALLERS})
    for terms, ordering in itertools.product(kinds, ("ORDERING_BARGING", "ORDERING_FIFO")):
        grants, acquiring = far.count(lambda terms=terms, ordering=ordering: far.begin_acquires("{hot}", wait=TIMEOUT, ordering=ordering, **terms))
        assert {outcome(response) for response in grants} == {"ACQUIRED"}
        _, releasing = far.count(lambda grants=grants: far.begin_releases(grants))
        assert max(acquiring, releasing) <= FEW, (terms, ordering, acquiring, releasing)


def test_tries_of_a_held_key_are_refused_together(far, stack):
    stack.enter_context(UnaryClient(stack.enter_context(Daemon(far.url, "--no-grace")).address)).acquire("{hot}", lease=TIMEOUT)
    for named, count in ((False, 10 * CALLERS), (True, CALLERS)):
        refusals, round_trips = far.count(lambda named=named, count=count: far.begin_acquires("{hot}", named, count, wait=0))
        assert {(outcome(response), len(response.holders)) for response in refusals} == {("BUSY", 1)}
        assert round_trips <= FEW, (named, round_trips)


@pytest.mark.parametrize("ordering", ["ORDERING_BARGING", "ORDERING_FIFO"])
def test_a_mutex_passes_on_in_order_however_many_wait_behind(far, ordering):
    handoffs = 10
    holder = far.session.acquire("{hot}")
    waiters = far.begin_acquires("{hot}", named=True, wait=TIMEOUT, ordering=ordering)

    def pass_on():
        hold = holder
        for waiter in waiters[:handoffs]:
            far.session.begin_release(hold)
            hold = far.session.holds[waiter.result(TIMEOUT).grant.hold_id]
        return []

    _, round_trips = far.count(pass_on)
    assert not any(waiter.done() for waiter in waiters[handoffs:])
    assert round_trips <= handoffs + FEW


@contextmanager
def busy_daemon(stack, url, terms):
    """Six callers beside the store take the key again and again."""
    near = stack.enter_context(RawSession(stack.enter_context(Daemon(url, "--no-grace")).address, ttl=TIMEOUT))
    running, done = threading.Event(), threading.Event()

    def call():
        while not done.is_set():
            near.release(near.acquire("{hot}", wait=TIMEOUT, **terms))
            running.set()

    pool = stack.enter_context(ThreadPoolExecutor(6))
    stack.callback(done.set)
    callers = [pool.submit(call) for _ in range(6)]
    assert running.wait(TIMEOUT)
    yield
    done.set()
    for caller in callers:
        caller.result(TIMEOUT)


@pytest.mark.parametrize("terms", [{"mode": "MODE_SHARED"}, {"mode": "MODE_PERMIT", "limit": 2}, {}], ids=["readers", "permits", "mutex"])
def test_callers_at_a_near_daemon_do_not_starve_a_far_one(far, stack, terms):
    if "limit" in terms and far.url.startswith("redlock"):
        pytest.skip("Redlock has no semaphores")
    with busy_daemon(stack, far.url, terms):
        grants, acquiring = far.count(lambda: far.begin_acquires("{hot}", count=1, wait=TIMEOUT, **terms))
        assert outcome(grants[0]) == "ACQUIRED"
        _, releasing = far.count(lambda: far.begin_releases(grants))
    # A waiter for a permit may try in vain for a second.
    assert acquiring <= 4 * FEW and releasing <= 2 * FEW, (acquiring, releasing)


def test_postgres_notifies_only_the_daemon_whose_turn_it_is(stack):
    server = stack.enter_context(PostgresServer())
    daemons = [stack.enter_context(Daemon(server.url)) for _ in range(2)]
    first, last = (stack.enter_context(RawSession(daemon.address, ttl=TIMEOUT)) for daemon in daemons)
    fifo = {"wait": TIMEOUT, "ordering": "ORDERING_FIFO"}
    hold = first.acquire("hot")
    waiters = [first.begin_acquire("hot", **fifo) for _ in range(FEW)]
    first.begin_acquire("hot", owner="answered-after-the-others", wait=0).result(TIMEOUT)
    behind = last.begin_acquire("hot", **fifo)
    until(lambda: server.sql("SELECT FROM holdfast.watches WHERE name = %s", b"default\0hot"), TIMEOUT, "the second daemon watches")
    until(lambda: server.sql("SELECT count(heartbeat_name) FROM holdfast.sessions") == [(2,)], TIMEOUT, "both daemons send heartbeats")
    listener = stack.enter_context(closing(server.connect()))
    listener.autocommit = True
    [(number,)] = server.sql("SELECT id FROM holdfast.daemons ORDER BY joined DESC LIMIT 1")
    listener.cursor().execute(f'LISTEN "holdfast_{number}"')

    for waiter in waiters:
        first.release(hold)
        hold = first.holds[waiter.result(TIMEOUT).grant.hold_id]
    first.release(hold)
    assert outcome(behind.result(TIMEOUT)) == "ACQUIRED"
    listener.cursor().execute("SELECT")
    assert 1 <= len(listener.notifies) < FEW / 4


def test_a_postgres_daemon_too_far_for_the_usual_claim_gets_its_turn(new_store, stack, folder):
    url = new_store("postgres")
    link = stack.enter_context(closing(StoreLink(folder)))
    far = stack.enter_context(UnaryClient(stack.enter_context(Daemon(url, env=link.env)).address))
    with busy_daemon(stack, url, {}):
        link.delay = 0.3
        far.release(far.acquire("{hot}", wait=TIMEOUT))
