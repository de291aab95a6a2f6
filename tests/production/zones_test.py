# SPDX-License-Identifier: Apache-2.0
"""Every store with its default timers, at a distance and over three zones, of which one is cut off."""

import pytest

from framework.raw_session import RawSession
from framework.stores import KEY, STORES
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, until

MAX_LEASE = 60
PAIRS = 20
MIN_MARGIN = 7.5  # half of cluster-node-timeout, in seconds
# How long the other servers wait at least before they replace a silent leader, in seconds.
DETECTION = {"sentinel": 28, "cluster": 14, "etcd": 0.8, "zookeeper": 8}


@pytest.fixture
def connect(stack, start_daemon):
    return lambda store, link: stack.enter_context(UnaryClient(start_daemon(store, link)))


def is_grant(call):
    return call.exception() is None and call.result().HasField("grant")


def grants(client):
    return client.is_granted(f"{KEY}{boot_now()}")


@pytest.mark.parametrize("name", STORES)
def test_each_daemon_has_its_own_distance_and_round_trips(name, start_store, zones, connect, report):
    store = start_store(name)
    links = {"near": zones.link(0, 0.001), "far": zones.link(1, 0.05)}
    for place, link in links.items():
        client = connect(store, link)
        assert grants(client)
        began_at, before = boot_now(), link.round_trips
        for _ in range(PAIRS):
            client.release(client.acquire(KEY))
        seconds, round_trips = boot_now() - began_at, link.round_trips - before
        report(place, ms_for_a_pair=round(1000 * seconds / PAIRS, 1), round_trips_for_a_pair=round_trips / PAIRS)
        assert 2 * PAIRS <= round_trips <= seconds / link.delay + 1


@pytest.mark.parametrize("name", DETECTION)
def test_the_other_zones_replace_a_leader_that_is_cut_off(name, start_store, zones, connect, report):
    store = start_store(name)
    leader = store.leader()
    zone = zones.zone_of(leader)
    outside = connect(store, zones.link((zone + 1) % 3, 0.001))

    zones.cut_off(zone)
    cut_at = boot_now()
    until(lambda: store.leader() not in (leader, None), 360 + 2 * TIMEOUT, "another server leads")
    replaced_at = boot_now()
    until(lambda: grants(outside), MAX_LEASE + TIMEOUT, "the daemon outside grants")
    report("Holdfast", seconds_until_another_leads=round(replaced_at - cut_at, 1), seconds_without_grants=round(boot_now() - cut_at, 1))
    assert replaced_at - cut_at >= DETECTION[name]


@pytest.mark.parametrize("name", ["sentinel", "cluster"])
def test_the_longest_lease_on_a_primary_that_is_cut_off_ends_before_its_successor_grants(name, stack, start_store, start_daemon, zones, report):
    store = start_store(name)
    zone = zones.zone_of(store.leader())
    inside, outside = (start_daemon(store, zones.link(place % 3, 0.001)) for place in (zone, zone + 1))
    hold = stack.enter_context(RawSession(inside, ttl=MAX_LEASE, lease=MAX_LEASE)).acquire(KEY)
    late, rival = (stack.enter_context(UnaryClient(address)) for address in (inside, outside))

    zones.cut_off(zone)
    cut_at = boot_now()
    attempts = []  # they find the last moment at which the old primary promises anything
    waiter = rival.begin_acquire(KEY, wait=TIMEOUT / 2)
    while not (waiter.done() and is_grant(waiter)):
        assert boot_now() < cut_at + 360 + 2 * MAX_LEASE + TIMEOUT, "the daemon outside grants"
        if waiter.done():
            waiter = rival.begin_acquire(KEY, wait=TIMEOUT / 2)
        attempts.append((boot_now(), late.begin_acquire(f"{KEY}{len(attempts)}", lease=MAX_LEASE, timeout=5)))
        boot_to(boot_now() + 0.25)
    granted_at = boot_now()

    promises = [sent + attempt.result().grant.lease.ToMilliseconds() / 1000 for sent, attempt in attempts if is_grant(attempt)]
    margin = granted_at - max(hold.lease_until, *promises)
    report("Holdfast", seconds_without_grants=round(granted_at - cut_at, 1), seconds_after_the_last_promise=round(margin, 1))
    assert margin > MIN_MARGIN


@pytest.mark.parametrize("name", ["standalone", "redlock", "postgres"])
def test_a_daemon_that_is_cut_off_grants_again_after_the_cut_heals(name, start_store, zones, connect):
    store = start_store(name)
    cut_off, other = (connect(store, zones.link(zone, 0.001)) for zone in (2, 0))
    zones.cut_off(2)
    assert not grants(cut_off) and grants(other)
    zones.heal()
    until(lambda: grants(cut_off), TIMEOUT, "it grants again")


def test_postgres_commits_nothing_while_its_synchronous_standby_is_cut_off(start_store, zones, connect):
    client = connect(start_store("postgres"), zones.link(0, 0.001))
    zones.cut_off(1)
    assert not grants(client)
    zones.heal()
    until(lambda: grants(client), TIMEOUT, "it grants again")
