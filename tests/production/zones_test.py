# SPDX-License-Identifier: Apache-2.0
"""Every store with its default timers, at a distance and over three zones, of which one is cut off."""

import pytest

from framework.daemon import Daemon
from framework.stores import KEY, STORES
from framework.unary_client import UnaryClient
from framework.waiting import FIRST_START_TIMEOUT, TIMEOUT, boot_now, until

MAX_LEASE = 60
PAIRS = 20
# How long the other servers wait at least before they replace a silent leader, in seconds.
DETECTION = {"sentinel": 28, "cluster": 14, "etcd": 0.8, "zookeeper": 8}


@pytest.fixture
def connect(stack):
    def start(store, link):
        daemon = stack.enter_context(Daemon(store.url, env=link.env, within=FIRST_START_TIMEOUT))
        return stack.enter_context(UnaryClient(daemon.address))

    return start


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
