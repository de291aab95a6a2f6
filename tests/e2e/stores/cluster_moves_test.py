# SPDX-License-Identifier: Apache-2.0
"""Slots that change their node or stay open: a grace period follows only if data may have been lost on the way."""
from contextlib import closing

import pytest
from holdfast.v1 import types_pb2

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import SLOTS, RedisCluster
from framework.redis_server import evict_volatile_keys
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until

MAX_LEASE = 10
RESUMABLE = {"lease": MAX_LEASE, "ttl": MAX_LEASE, "features": ["resume"]}


@pytest.fixture
def cluster(folder, stack):
    """Old enough that the start of its nodes is no reason for a grace period."""
    servers = stack.enter_context(closing(RedisCluster(folder, "--cluster-allow-replica-migration", "no")))
    until(lambda: servers.clients[servers.servers[-1]].info("server")["uptime_in_seconds"] > MAX_LEASE + 1, TIMEOUT, "the nodes have aged")
    return servers


@pytest.fixture
def start(cluster, stack):
    def start_daemon(ready=True):
        daemon = stack.enter_context(Daemon(cluster.url, f"--max-lease={MAX_LEASE}s", ready=ready))
        return daemon, stack.enter_context(UnaryClient(daemon.address))
    return start_daemon


def open_slot(cluster, arrived):
    """Begins to migrate the slot of "{tag}", and moves either its locks or Holdfast's other keys. Returns it and its target."""
    slot = cluster.slot_of("{tag}")
    target = next(port for port in cluster.primaries() if port != cluster.owner_of(slot))
    cluster.begin_move(slot, target)
    cluster.move_keys(slot, target, only=lambda name: ("#" in name) != arrived)
    return slot, target


def first_decision(client, key, wait=None):
    """What the store says about the key once it can be reached."""
    def decision():
        try:
            return outcome(client.try_acquire(key, lease=0.1, wait=wait))
        except Refused as refused:
            return refused.reason if refused.reason == "GRACE_PERIOD" else None
    return until(decision, 20, "the slot is served")


@pytest.mark.parametrize("rival_starts", ["before", "after the holder's daemon died, and an eviction"])
def test_a_dead_shards_slots_have_a_grace_period_at_their_new_node(cluster, start, rival_starts):
    dead, heir = cluster.servers[:2]
    key = cluster.key_at(dead)
    first, holder = start()
    rival = start()[1] if rival_starts == "before" else None
    holder.acquire(key, lease=MAX_LEASE)
    first.kill()
    for port in [] if rival else cluster.primaries():
        evict_volatile_keys(cluster.clients[port])
        assert cluster.clients[port].keys("holdfast:#layout*")
    cluster.remove([cluster.replica_of(dead), dead])
    cluster.ask(heir, "CLUSTER ADDSLOTSRANGE", 0, SLOTS // 3 - 1)
    assert first_decision(rival or start(ready=False)[1], key) == "GRACE_PERIOD"


def test_a_migration_whose_target_lost_the_keys_has_a_grace_period(cluster, start):
    source, target = cluster.servers[:2]
    key = cluster.key_at(source)
    slot = cluster.slot_of(key)
    (_, holder), (_, rival) = start(), start()
    rival.release(rival.acquire(key))
    grant = holder.acquire(key, lease=MAX_LEASE)
    cluster.begin_move(slot, target)
    cluster.move_keys(slot, target, only=lambda name: name.endswith(key))
    for client in (holder, rival):
        client.renew(grant)  # through the target, so both daemons have seen the migration
    cluster.restart(target)
    for node in (source, target):
        cluster.ask(node, "CLUSTER SETSLOT", slot, "STABLE")
    assert first_decision(rival, key) == "GRACE_PERIOD"


@pytest.mark.parametrize(("moves_on", "decision"), [(False, "ACQUIRED"), (True, "GRACE_PERIOD")])
def test_a_migration_counts_as_cancelled_unless_the_slot_is_seen_at_its_target(cluster, start, moves_on, decision):
    source, target, third = cluster.servers[:3]
    key = cluster.key_at(source)
    slot = cluster.slot_of(key)
    daemon, client = start()
    client.release(client.acquire(key))
    cluster.begin_move(slot, target)
    assert not client.is_granted(key)  # so the daemon has seen the migration
    daemon.program.stop()
    cluster.move_keys(slot, target)
    cluster.end_move(slot, target)
    if moves_on:
        cluster.move(slot, third)
        until(cluster.agrees, TIMEOUT, "all nodes know of the move")
    daemon.program.go_on()
    assert first_decision(client, key) == decision


def test_a_slot_that_moves_right_after_a_flush_has_a_grace_period(cluster, start):
    source, target = cluster.servers[:2]
    key = cluster.key_at(source)
    (first, holder), (_, rival) = start(), start()
    holder.acquire(key, lease=MAX_LEASE)
    first.kill()
    cluster.ask(source, "FLUSHALL")
    cluster.move(cluster.slot_of(key), target)
    assert first_decision(rival, key) == "GRACE_PERIOD"


@pytest.mark.parametrize(("flushed", "moved", "decision"), [(False, False, "BUSY"), (True, False, "GRACE_PERIOD"),
                                                            (True, True, "GRACE_PERIOD")])
def test_a_second_reset_of_the_statistics_hides_no_flush(cluster, start, flushed, moved, decision):
    source, target = cluster.servers[:2]
    key = cluster.key_at(source)
    cluster.ask(source, "CONFIG RESETSTAT")
    (first, holder), (_, rival) = start(), start()
    holder.acquire(key, lease=MAX_LEASE, wait=2 * MAX_LEASE)
    first.kill()
    commands = cluster.clients[source].pipeline(transaction=False)
    (commands.flushall() if flushed else commands).config_resetstat()
    for _ in range(1000):  # as many as before the reset
        commands.info("server")
    commands.execute()
    if moved:
        cluster.move(cluster.slot_of(key), target)
    assert first_decision(rival, key) == decision


@pytest.mark.parametrize(("fault", "decision"), [(None, "WAIT_EXPIRED"), ("restart", "GRACE_PERIOD"), ("flush", "GRACE_PERIOD")])
def test_a_node_whose_arrival_a_daemon_missed_pauses_only_if_it_has_lost_data(cluster, start, fault, decision):
    key = cluster.key_at(cluster.servers[0])
    (first, holder), (second, rival) = start(), start()
    target = cluster.add_primary()
    second.program.stop()
    if not fault:
        stays(cluster.agrees, 4, "the daemon misses several slot maps")
    holder.acquire(key, lease=MAX_LEASE)
    first.kill()
    cluster.move(cluster.slot_of(key), target)
    until(cluster.agrees, TIMEOUT, "all nodes know of the move")
    if fault == "restart":
        cluster.restart(target)
    elif fault == "flush":
        cluster.ask(target, "FLUSHALL")
    second.program.go_on()
    # The daemon also pauses for a moment, until the new shard's replica knows it.
    assert first_decision(rival, key, wait=2) == decision


def test_a_daemon_stores_the_grace_period_of_a_moved_slot_for_one_that_missed_the_move(cluster, start):
    home = cluster.servers[0]
    key = cluster.key_at(home)
    slot = cluster.slot_of(key)
    (first, holder), (second, rival) = start(), start()
    detour = cluster.add_primary()
    second.program.stop()
    cluster.move(slot, detour)
    holder.acquire(key, lease=MAX_LEASE, wait=MAX_LEASE)
    first.program.stop()
    cluster.ask(detour, "FLUSHALL")
    cluster.move(slot, home)
    cluster.ask(detour, "CLIENT PAUSE", 1500)  # the daemon has to wait for its poll of that node
    first.program.go_on()
    until(lambda: cluster.ask(home, "CLUSTER COUNTKEYSINSLOT", slot), TIMEOUT, "the slot is opened without a request")
    second.program.go_on()
    assert first_decision(rival, key) == "GRACE_PERIOD"


def test_the_first_slot_of_a_new_node_keeps_its_lock_while_it_stays_open(cluster, start, stack):
    key = cluster.key_at(cluster.servers[0])
    slot = cluster.slot_of(key)
    daemon, _ = start()
    target = cluster.add_primary()
    hold = stack.enter_context(RawSession(daemon.address, lease=6)).acquire(key)
    cluster.begin_move(slot, target)
    cluster.move_keys(slot, target)
    stays(hold.is_valid, 8, "the lock is renewed")


@pytest.mark.parametrize(("arrived", "knows_slot"), [(False, False), (True, True)], ids=["at-source-new-slot", "at-target-known-slot"])
def test_a_session_changes_its_daemon_while_a_slot_stays_open(cluster, start, stack, arrived, knows_slot):
    (first, _), (second, client) = start(), start()
    if knows_slot:
        client.release(client.acquire("{tag}other"))
    old = stack.enter_context(RawSession(first.address, **RESUMABLE))
    kinds = {"mutex": {}, "reader": {"mode": types_pb2.MODE_SHARED}, "permit": {"mode": types_pb2.MODE_PERMIT, "limit": 1}}
    holds = [old.acquire("{tag}" + name, **fields) for name, fields in kinds.items()]
    expired = old.acquire("{tag}expired", max_hold=0.1)
    old.wait_lost(expired, TIMEOUT)
    client.wait_free(expired.key, TIMEOUT)
    expired.lost = None  # the client has missed the loss, and still names the lock
    slot, target = open_slot(cluster, arrived=arrived)
    first.kill()

    new = stack.enter_context(RawSession(second.address, resumes=old, **RESUMABLE))
    assert [lost.key for lost in new.opened.lost] == [expired.key]
    assert {hold.key: (hold.token, hold.mode) for hold in new.holds.values()} == {hold.key: (hold.token, hold.mode) for hold in holds}
    stays(lambda: all(hold.is_valid() for hold in new.holds.values()), MAX_LEASE + 1, "the locks are renewed")

    cluster.move_keys(slot, target)
    cluster.end_move(slot, target)
    for hold in list(new.holds.values()):
        assert not client.inspect(hold.key).free
        new.release(hold)
        assert client.inspect(hold.key).free


def test_a_release_that_waits_for_its_slot_survives_the_confirmation_of_a_resume(cluster, start, stack):
    (first, _), (second, client) = start(), start()
    old = stack.enter_context(RawSession(first.address, **RESUMABLE))
    for _ in range(3):
        hold = old.acquire("{tag}nested", owner="owner-of-nested-locks")
    slot, target = open_slot(cluster, arrived=False)
    source = cluster.clients[cluster.owner_of(slot)]
    release = old.begin_release(hold)
    first.kill()
    old.ended.result(TIMEOUT)
    assert release in old.unanswered()

    new = stack.enter_context(RawSession(second.address, resumes=old, **RESUMABLE))
    new.ping()

    def epoch():
        return int(source.hget("holdfast:default:{tag}nested", f"#h{hold.hold_id}").split("\x1f")[-2])

    until(lambda: epoch() % 2 == 0, TIMEOUT, "a renewal has stored the confirmed epoch")
    cluster.move_keys(slot, target)
    cluster.end_move(slot, target)
    until(lambda: client.inspect(hold.key).holders[0].hold_count == 2, TIMEOUT, "the release is applied")
    assert new.lost.empty()


def test_a_lock_that_changed_its_daemon_is_reclaimed_after_a_cancelled_migration(cluster, start, stack):
    (first, _), (second, client) = start(), start()
    old = stack.enter_context(RawSession(first.address, **RESUMABLE))
    hold = old.acquire("{tag}held")
    slot, target = open_slot(cluster, arrived=True)
    first.kill()
    new = stack.enter_context(RawSession(second.address, resumes=old, **RESUMABLE))
    for port in (cluster.owner_of(slot), target):
        cluster.ask(port, "CLUSTER SETSLOT", slot, "STABLE")
    until(lambda: not new.lost.empty() or not client.inspect(hold.key).free, TIMEOUT, "the lock is back at the source")
    assert new.lost.empty()


def test_removing_an_emptied_shard_pauses_nothing(cluster, start):
    home = cluster.servers[0]
    used, unused = cluster.key_at(home, "used"), cluster.key_at(home, "unused")
    daemon, client = start()
    small = cluster.add_primary()
    for key in (used, unused):
        cluster.move(cluster.slot_of(key), small)
    client.release(client.acquire(used, wait=MAX_LEASE / 2))
    for key in (used, unused):
        cluster.move(cluster.slot_of(key), home)
    until(lambda: cluster.owner_of(cluster.slot_of(unused)) == home and cluster.agrees(), TIMEOUT, "all nodes know of the moves")
    cluster.remove([small])
    daemon.log.wait_for(f":{small}")
    assert [first_decision(client, key) for key in (used, unused)] == ["ACQUIRED", "ACQUIRED"]


def test_a_request_right_after_an_emptied_shard_stops_is_not_paused(cluster, start):
    """The daemon's slot map still shows the shard with its last slot."""
    home = cluster.servers[0]
    first, last = cluster.key_at(home, "first"), cluster.key_at(home, "last")
    small = cluster.add_primary()
    for key in (first, last):
        cluster.move(cluster.slot_of(key), small)
    until(lambda: cluster.agrees() and cluster.clients[small].info("server")["uptime_in_seconds"] > MAX_LEASE + 1, TIMEOUT, "it has aged")
    daemon, client = start()
    cluster.move(cluster.slot_of(first), home)
    until(cluster.agrees, TIMEOUT, "all nodes know of the move")
    stays(cluster.agrees, 2, "the daemon has time to read the slot map")
    cluster.move(cluster.slot_of(last), home)
    cluster.remove([small])
    daemon.log.wait_for(f":{small}")
    assert first_decision(client, first) == "ACQUIRED"
