# SPDX-License-Identifier: Apache-2.0
"""Sentinel with its default timers: an order service beside the same service on redis-py's lock, and a primary that outlives its failover."""

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_client import redis_client
from framework.sentinel_group import NAME
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, stays, until
from orders import Orders

MAX_LEASE = 60
RENEWAL = 10
DOWN_AFTER = 30
ELECTION_TIMEOUT = 360 + 2 * TIMEOUT  # a split vote is repeated after 6 minutes


@pytest.fixture
def run_orders(stack, zones, start_store, compare):
    """Runs both services through the store's fault of that name. Returns the figures of Holdfast and of the plain lock."""
    def run(fault):
        store = start_store("sentinel")
        ours = Orders.on_holdfast(stack, zones, store.url)
        plain = Orders.on_redis_py(stack, zones, store.sentinels)
        return compare(ours, plain, getattr(store, fault))

    return run


def test_a_crash_of_the_primary_gives_no_overlap(run_orders):
    ours, plain = run_orders("fail_over")
    assert ours.overlaps == 0
    assert plain.seconds_without_grants >= DOWN_AFTER - 2, "the sentinels have their default timers"


def test_lost_data_gives_an_overlap_only_with_the_plain_lock(run_orders):
    ours, plain = run_orders("lose_data")
    assert (ours.overlaps, ours.lost_locks) == (0, 0)
    assert ours.seconds_without_grants < MAX_LEASE / 4, "the roster ends the grace period"
    assert plain.overlaps > 0 and plain.lost_locks > 0


def replace_primary(store, zones, *others):
    """Cuts off zone 0, where the primary and one sentinel keep running, together with the `others`."""
    former = store.leader()
    zones.cut_off(0, *others)
    assert any(store.leader() != former for _ in each_second(ELECTION_TIMEOUT)), "the other sentinels promote a replica"


def each_second(seconds):
    end = boot_now() + seconds
    while boot_now() < end:
        yield
        boot_to(boot_now() + 1)


def test_the_replaced_primary_does_not_grant_a_lock_that_is_renewed_on_its_successor(stack, zones, start_store, start_daemon):
    lease = 48  # it outlasts the failover, and expires on the old primary while that may still grant other keys
    store = start_store("sentinel")
    old_primary = store.primaries()[0].client
    inside = stack.enter_context(UnaryClient(start_daemon(store, zones.link(0, 0.001))))
    session = stack.enter_context(RawSession(start_daemon(store, zones.link(1, 0.001)), ttl=lease, lease=lease))
    hold, cut_at = session.acquire("job"), boot_now()

    replace_primary(store, zones)
    if boot_now() - cut_at > lease:
        pytest.skip("the sentinels' vote was split, so the lease ended before the failover")
    for _ in each_second(cut_at + MAX_LEASE + RENEWAL - boot_now()):
        assert hold.is_valid()
        assert not inside.is_granted("job")
    assert not old_primary.exists("holdfast:default:job")


def test_a_daemon_that_returns_to_the_replaced_primary_neither_grants_nor_reclaims(stack, zones, start_store, start_daemon):
    store = start_store("sentinel")
    returning, staying = (start_daemon(store, zones.link(zone, 0.001)) for zone in (3, 1))
    replace_primary(store, zones)
    first, second = (stack.enter_context(RawSession(address, ttl=30)) for address in (returning, staying))
    patient = {"wait": MAX_LEASE + TIMEOUT, "within": MAX_LEASE + TIMEOUT}
    carried, kept = first.acquire("carried", **patient), second.acquire("kept", **patient)

    zones.cut_off(0, 3)
    second.acquire("carried", **patient)
    assert not carried.is_valid()
    inside = stack.enter_context(UnaryClient(returning))
    for _ in each_second(MAX_LEASE):  # by then, a grace period on the old primary would have ended
        assert kept.is_valid()
        assert not inside.is_granted("kept")


@pytest.mark.parametrize("starts", ["before the cut", "after the failover"])
def test_a_daemon_of_the_replaced_primary_grants_only_once_the_successors_roster_has_it(starts, stack, zones, start_store, start_daemon):
    store = start_store("sentinel")
    keeper, _ = (start_daemon(store, zones.link(zone, 0.001)) for zone in (1, 2))
    if starts == "after the failover":
        replace_primary(store, zones, 3)
    stray = stack.enter_context(Daemon(store.url, env=zones.link(3, 0.001).env, ready=starts == "before the cut"))
    if starts == "before the cut":
        replace_primary(store, zones, 3)
    inside, outside = (stack.enter_context(UnaryClient(address)) for address in (stray.address, keeper))
    kept = stack.enter_context(RawSession(keeper, ttl=30)).acquire("kept", wait=MAX_LEASE + TIMEOUT, within=MAX_LEASE + TIMEOUT)
    for _ in each_second(MAX_LEASE + RENEWAL):  # by then, the keepers' seats would have expired on the old primary
        assert kept.is_valid()
        assert not inside.is_granted("kept")

    zones.cut_off(0)
    until(lambda: inside.is_granted("free"), MAX_LEASE + TIMEOUT, "it grants on the successor")
    inside.acquire("orphan", lease=MAX_LEASE)
    stray.kill()
    with redis_client(store.leader()) as successor:
        assert successor.exists("holdfast:default:orphan")
        successor.flushall()
    stays(lambda: not outside.is_granted("orphan"), 2 * RENEWAL, "the grace period waits for the killed daemon")


@pytest.mark.parametrize("down", ["sentinels", "replicas"])
def test_no_lock_is_lost_while_only_these_are_down(down, stack, zones, start_store, start_daemon, report):
    store = start_store("sentinel")
    address = start_daemon(store, zones.link(1, 0.001))
    holds = [stack.enter_context(RawSession(address, ttl=lease, lease=lease)).acquire(f"job-{lease}") for lease in (30, MAX_LEASE)]
    with redis_client(store.sentinels[0]) as sentinel:
        replicas = [replica["port"] for replica in sentinel.sentinel_slaves(NAME)]
        primary = sentinel.sentinel_master(NAME)["port"]
    assert len(replicas) == 2

    for port in store.sentinels if down == "sentinels" else replicas:
        with redis_client(port) as server:
            server.shutdown()
    with redis_client(primary) as server:
        assert server.client_kill_filter(_type="normal") > 0
    stays(lambda: all(hold.is_valid() for hold in holds), MAX_LEASE + 3 * RENEWAL, "the locks are held")

    client = stack.enter_context(UnaryClient(address))
    client.acquire("abandoned", lease=2)
    expires_at = boot_now() + 2
    client.acquire("abandoned", wait=30)
    report("Holdfast", seconds_until_an_expired_key_is_granted=round(boot_now() - expires_at, 1))
