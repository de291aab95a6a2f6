# SPDX-License-Identifier: Apache-2.0
"""What a fleet meets, on every shared store: daemons that come and go, unequal links, and servers that are full, loading or
silent. Each scenario is written once. framework/stores.py has the faults, and the exceptions with their reasons."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.store_link import StoreLink
from framework.stores import KEY, STORES, Setup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until
from framework.watcher import Watcher, short

SHORT = 5  # a --max-lease that a test waits for


class Fleet:
    def __init__(self, kind, stack, folder):
        self._kind, self._stack, self._folder = kind, stack, folder

    def start_store(self, needs=None, redundant=False):
        if needs in self._kind.EXCEPTIONS:
            pytest.skip(self._kind.EXCEPTIONS[needs])
        self.store = self._kind(self._stack, self._folder, Setup(redundant))
        return self.store

    def daemon(self, *options, **arguments):
        daemon = self.keep(Daemon(self.store.url, *options, **arguments))
        return daemon, self.keep(UnaryClient(daemon.address))

    def link(self):
        return self.keep(StoreLink(self._folder))

    def keep(self, opened):
        return self._stack.enter_context(closing(opened))


@pytest.fixture(params=STORES)
def fleet(request, stack, folder):
    return Fleet(STORES[request.param], stack, folder)


def verdict(client, key, **fields):
    try:
        return outcome(client.try_acquire(key, **fields))
    except Refused as refused:
        return refused.reason


def use(client, key, **fields):
    grant = client.acquire(key, wait=30, **fields)
    client.release(grant)
    return grant


def stop(daemon):
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait() == 0


def test_a_grace_period_ends_on_time_among_short_lived_daemons(fleet):
    def run_job():
        daemon, client = fleet.daemon(f"--max-lease={SHORT}s", ready=False)
        daemon.log.wait_for("the store is reachable")
        result = verdict(client, KEY, wait=1)
        stop(daemon)
        return result == "ACQUIRED"

    store = fleet.start_store()
    witness, client = fleet.daemon("--no-grace", f"--max-lease={SHORT}s")
    for _ in range(50):  # etcd and ZooKeeper show a loss by their revision
        use(client, KEY)
    before_loss = boot_now()
    store.lose_data()
    until(lambda: verdict(client, KEY + "probe") == "GRACE_PERIOD", TIMEOUT, "a grace period begins")
    stop(witness)
    granted = run_job()
    started = boot_now()
    due = started + SHORT + 2  # a record's age is known to within a second or two
    while not granted:
        assert started < due, "a job that started after the grace period was refused"
        started = boot_now()
        granted = run_job()
    assert boot_now() - before_loss >= SHORT


def test_a_daemon_that_stopped_cleanly_does_not_prolong_a_failover(fleet):
    store = fleet.start_store("fail_over", redundant=True)
    lease = "--max-lease=120s"
    staying, client = fleet.daemon("--no-grace", lease)
    session = fleet.keep(RawSession(staying.address, lease=60))
    hold = session.acquire(KEY + "held", wait=30)
    leaving, other = fleet.daemon(lease)
    use(other, KEY, lease=120)
    stop(leaving)
    store.settle()
    store.fail_over()
    client.acquire(KEY, wait=15)
    assert verdict(client, KEY + "held") == "BUSY" and hold.is_valid()


@pytest.mark.parametrize(("ordering", "worker_type"), [("barging", RawSession), ("fifo", RawSession), ("barging", UnaryClient)])
def test_waiters_at_farther_daemons_get_their_turns(fleet, ordering, worker_type):
    def work(client):
        while not done.is_set():
            hold = client.acquire(KEY, wait=50)
            turns.append(hold)
            done.wait(0.05)
            client.release(hold)
            if worker_type is UnaryClient:
                done.wait(0.005)  # the daemon keeps no record of a key that has only a sessionless lock

    def wait_in_turn(client):
        for _ in range(3):
            before = len(turns)
            use(client, KEY)
            assert len(turns) - before < 100

    fleet.start_store()
    option = f"--default-ordering={ordering}"
    near, _ = fleet.daemon("--no-grace", option)
    links = [fleet.link(), fleet.link()]
    clients = [fleet.daemon(option, env=link.env)[1] for link in links]
    links[0].delay, links[1].delay = 0.005, 0.02
    turns, done = [], threading.Event()
    with ThreadPoolExecutor(4) as pool:
        workers = [pool.submit(work, fleet.keep(worker_type(near.address))) for _ in range(2)]
        try:
            until(lambda: len(turns) > 5, TIMEOUT, "the key is contended")
            list(pool.map(wait_in_turn, clients))
        finally:
            done.set()
    for worker in workers:
        worker.result()


def test_a_full_store_resumes_renews_and_releases_at_a_new_daemon(fleet):
    store = fleet.start_store("fill")
    old, _ = fleet.daemon("--no-grace")
    session = fleet.keep(RawSession(old.address, reconnect_grace=60, lease=60))
    hold = session.acquire(KEY, wait=30)
    store.fill()
    old.kill()
    new, client = fleet.daemon(ready=False)
    new.log.wait_for("the store is reachable", 30)
    resumed = fleet.keep(RawSession(new.address, resumes=session))
    assert [grant.fencing_token for grant in resumed.opened.kept] == [hold.token]
    resumed.renew(hold)
    assert resumed.release(resumed.holds[hold.hold_id]) == 0
    assert not client.inspect(KEY).holders


def test_a_restart_with_data_keeps_locks_and_leaves_requests_cheap(fleet):
    def holds(client):
        with suppress(Refused):
            return [holder.hold_id for holder in client.inspect(KEY).holders]
        return None

    store = fleet.start_store()
    daemons = [fleet.daemon("--no-grace") for _ in range(3)]
    hold = fleet.keep(RawSession(daemons[0][0].address, lease=60)).acquire(KEY, wait=30)
    store.reload()
    for _, client in daemons:
        until(lambda client=client: holds(client) == [hold.hold_id], TIMEOUT, "the lock is there")
    before = store.script_loads()
    for _, client in daemons * 100:
        holds(client)
    assert store.script_loads() - before < 300, "a server that reconnects late is sent each script once"
    assert hold.is_valid() and verdict(daemons[1][1], KEY) != "ACQUIRED"


def test_a_silent_minority_does_not_keep_a_new_daemon_from_granting(fleet):
    store = fleet.start_store("silence", redundant=True)
    use(fleet.daemon("--no-grace")[1], KEY)
    store.settle()
    store.silence()
    _, client = fleet.daemon(ready=False)
    until(lambda: client.is_granted(KEY), 11, "it grants before the response timeout of 13 s")
    assert [state.key for state in client.list()] == [KEY]


class View:
    """Compares what a watcher is told with what its test has done."""

    def __init__(self, watcher):
        self._watcher = watcher
        self.happened = []

    def note(self, what, grant):
        self.happened.append((what.format(grant.key), grant.hold_id))

    def told(self):
        return [(short(event), event.hold_id) for event in self._watcher.events if event.hold_id]

    def gaps(self):
        return self._watcher.heard().count("gap")

    def assert_complete(self, when):
        with suppress(AssertionError):
            until(lambda: set(self.happened) <= set(self.told()), 30, "all is told")
        assert (by_key(self.told()), self.gaps()) == (by_key(self.happened), 0), when


def by_key(events):
    return sorted(events, key=lambda event: event[0].split()[1])


def test_a_watch_and_a_listing_show_what_happened(fleet):
    def take(key, lease=60):
        grant = client.acquire(KEY + key, lease=lease, wait=30)
        view.note("granted {}", grant)
        return grant

    def release(grant):
        client.release(grant)
        view.note("released {}", grant)

    def exercise(when):
        kept, renewed = take(f"{when}/kept"), take(f"{when}/renewed", lease=2)
        client.renew(renewed, lease=60)
        view.note("lost {} LEASE_EXPIRED", take(f"{when}/abandoned", lease=2))
        for number in range(10):
            release(take(f"{when}/{number % 3}"))
        view.assert_complete(when)
        assert sorted(state.key for state in reader.list(KEY)) == sorted(grant.key for grant in (*held, kept, renewed)), when
        for grant in (*held, renewed):
            release(grant)
        held[:] = [kept]  # it outlives this fault

    store = fleet.start_store()
    observer, reader = fleet.daemon("--no-grace")
    view = View(fleet.keep(Watcher(observer.address, KEY)))
    _, client = fleet.daemon()
    held = []
    exercise("healthy")
    for fault in store.minority_faults():
        exercise(fault)
    view.assert_complete("at the end")


def test_a_watch_reports_a_gap_and_is_true_after_it(fleet):
    store, link = fleet.start_store(), fleet.link()
    observer, reader = fleet.daemon("--no-grace", env=link.env)
    view = View(fleet.keep(Watcher(observer.address, KEY)))
    _, client = fleet.daemon()
    released = client.acquire(KEY + "released", lease=6, wait=30)
    view.note("granted {}", released)
    view.assert_complete("before the gap")

    link.refusing = True
    store.break_events(link)
    client.release(released)
    abandoned = client.acquire(KEY + "abandoned", lease=8)
    view.note("released {}", released)
    view.note("granted {}", abandoned)
    view.note("lost {} LEASE_EXPIRED", abandoned)
    link.refusing = False
    until(view.gaps, TIMEOUT, "the gap is reported")
    # A client reads the state now, and relies on events from then on.
    if abandoned.key in [state.key for state in reader.list(KEY)]:
        until(lambda: view.happened[-1] in view.told(), 30, "the expiry is reported")
    assert set(view.told()) <= set(view.happened)
