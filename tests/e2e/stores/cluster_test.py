# SPDX-License-Identifier: Apache-2.0
"""Redis Cluster: each key is where its hash slot is, and neither moving slots nor a failover gives a key to two."""

import itertools
import threading

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, until
from framework.witness import FencedResource

MAX_LEASE = 6


@pytest.fixture
def cluster(folder):
    servers = RedisCluster(folder)
    yield servers
    servers.close()


@pytest.fixture
def daemon(cluster):
    with Daemon(cluster.url, "--no-grace", f"--max-lease={MAX_LEASE}s") as running:
        yield running


def test_keys_of_all_servers_are_locked_listed_and_taken_together(cluster, daemon):
    keys = [cluster.key_at(port) for port in cluster.primaries()] + ["a{tag}", "b{tag}"]
    with RawSession(daemon.address) as session, UnaryClient(daemon.address) as client:
        grants = client.acquire_all(keys)
        assert sorted(state.key for state in client.list()) == sorted(keys)
        futures = [session.begin_acquire(key, wait=10) for key in keys]
        for grant in grants:
            client.release(grant)
        assert all(future.result(10) for future in futures)


def test_each_servers_replica_acknowledges_its_grants(cluster):
    with Daemon(cluster.url, "--no-grace", "--replication=acked:1", f"--max-lease={MAX_LEASE}s") as daemon, \
            UnaryClient(daemon.address) as client:
        keys = [cluster.key_at(port) for port in cluster.primaries()]
        # A new replica acknowledges nothing for about a second, which is more than a multi-key try-acquire waits.
        for port in cluster.primaries():
            until(lambda port=port: client.is_granted(cluster.key_at(port, "first")), TIMEOUT, f"the replica of {port} acknowledges")
        client.acquire_all(keys, wait=30, timeout=60)
        for port in cluster.servers[3:]:
            cluster.ask(port, "CONFIG SET", "masterauth", "no such password")
        for port in cluster.primaries():
            cluster.ask(port, "CLIENT KILL", "TYPE", "replica")
        with pytest.raises(Refused):
            client.try_acquire(cluster.key_at(cluster.primaries()[0], "other"))


def test_slots_move_under_load_and_nobody_notices(cluster, daemon):
    """No call fails, no key has two holders, its tokens grow, and what is held stays held.

    The workers use two daemons, because one daemon would keep its own clients apart without the store.
    """
    keys = [f"key-{i}" for i in range(6)]
    resources, faults, contended = {key: FencedResource() for key in keys}, [], set()
    over = threading.Event()

    def work(address):
        with RawSession(address, lease=MAX_LEASE) as session:
            for key in itertools.cycle(keys):
                if over.is_set():
                    return
                try:
                    if resources[key].in_use:
                        contended.add(key)
                    hold = session.acquire(key, wait=20)
                    resources[key].enter(hold.token)
                    session.renew(hold)  # a round trip to the store, in which a second holder would enter
                    resources[key].leave(hold.token)
                    session.release(hold)
                except Exception as error:  # pylint: disable=broad-except
                    faults.append(f"{key}: {error!r}")

    with Daemon(cluster.url, "--no-grace", f"--max-lease={MAX_LEASE}s") as second, RawSession(daemon.address, lease=2) as holder:
        held = [holder.acquire(f"held-{i}") for i in range(6)]
        workers = [threading.Thread(target=work, args=(at.address,), daemon=True) for at in [daemon, second] * 2]
        for worker in workers:
            worker.start()
        began, moves = boot_now(), 0
        slots = [cluster.slot_of(key) for key in [*keys, *(hold.key for hold in held)]]
        try:
            for to in itertools.cycle(cluster.primaries()):
                for slot in slots:
                    if cluster.owner_of(slot) != to:
                        cluster.move(slot, to)
                        moves += 1
                if boot_now() - began > 2 * MAX_LEASE and moves > 5 * len(slots):
                    break
        finally:
            over.set()
        for worker in workers:
            worker.join(30)
        faults += [f"{key}: {fault}" for key in keys for fault in resources[key].faults]
        assert not faults, faults[:10]
        assert all(resource.writes for resource in resources.values())
        assert contended, "no worker asked for a key that was held"
        assert holder.lost.empty()
        for hold in held:
            holder.release(hold)


@pytest.mark.parametrize("arrived", [False, True], ids=["not-arrived", "arrived"])
def test_a_holder_keeps_his_key_while_its_slot_moves_slowly(cluster, daemon, arrived):
    """For longer than his lease. Somebody else gets it when it is released and the slot has arrived."""
    slot = cluster.slot_of("held")
    target = next(port for port in cluster.primaries() if port != cluster.owner_of(slot))
    with RawSession(daemon.address, lease=1) as session, UnaryClient(daemon.address) as client:
        hold = session.acquire("held")
        cluster.begin_move(slot, target)
        cluster.move_keys(slot, target, only=lambda key: ("#" in key) != arrived)
        boot_to(boot_now() + 3)
        assert session.lost.empty()
        cluster.move_keys(slot, target)
        cluster.end_move(slot, target)
        assert not client.inspect("held").free
        session.release(hold)
        client.acquire("held", wait=5)


def test_a_flushed_server_forgets_nobody_and_the_others_go_on(cluster, daemon):
    flushed, other = cluster.primaries()[:2]
    held, free, elsewhere = cluster.key_at(flushed, "held"), cluster.key_at(flushed, "free"), cluster.key_at(other)
    with RawSession(daemon.address, lease=MAX_LEASE) as session, UnaryClient(daemon.address) as client:
        hold = session.acquire(held)
        cluster.ask(flushed, "FLUSHALL")
        began = boot_now()
        client.acquire(elsewhere)
        client.acquire(free, wait=3 * MAX_LEASE)
        assert boot_now() - began > MAX_LEASE - 0.5
        assert session.lost.empty()
        session.release(hold)


def test_slots_arrive_without_a_grace(cluster, daemon):
    """Another daemon than the one that used them last finds them at their new server."""
    boot_to(boot_now() + MAX_LEASE)  # so long the servers are known to have lost nothing
    slot = cluster.slot_of("key")
    target = next(port for port in cluster.primaries() if port != cluster.owner_of(slot))
    with UnaryClient(daemon.address) as client:
        client.release(client.acquire("key"))
    cluster.move(slot, target)
    with Daemon(cluster.url, f"--max-lease={MAX_LEASE}s") as second, UnaryClient(second.address) as client:
        client.acquire("key")


def test_a_slot_that_arrives_without_its_keys_has_a_grace(cluster, daemon):
    """As where an operator has given it to another server by force. Who had a key there keeps it, if he sees it first."""
    slot = cluster.slot_of("held")
    source = cluster.owner_of(slot)
    target = next(port for port in cluster.primaries() if port != source)
    boot_to(boot_now() + MAX_LEASE)  # so long the servers are known to have lost nothing
    with RawSession(daemon.address, lease=MAX_LEASE) as session, Daemon(
            cluster.url, f"--max-lease={MAX_LEASE}s") as second, UnaryClient(second.address) as other:
        hold = session.acquire("held")
        cluster.begin_move(slot, target)
        cluster.drop_keys(slot)
        cluster.end_move(slot, target)
        until(lambda: daemon.health() == "NOT_SERVING", 5, "who had the key has opened a grace")
        with pytest.raises((AssertionError, Refused)):
            other.acquire("held", wait=MAX_LEASE / 2)
        assert session.lost.empty()
        session.release(hold)


def test_a_slot_that_each_server_says_another_has_is_said_and_comes_back(cluster, daemon):
    slot = cluster.slot_of("key")
    owner = cluster.owner_of(slot)
    other = next(port for port in cluster.primaries() if port != owner)
    with UnaryClient(daemon.address) as client:
        client.release(client.acquire("key"))
        cluster.drop_keys(slot)
        cluster.ask(owner, "CLUSTER SETSLOT", slot, "NODE", cluster.ids[other])
        with pytest.raises(Refused) as refused:
            client.try_acquire("key")
        assert "hash slot" in str(refused.value)
        cluster.ask(owner, "CLUSTER SETSLOT", slot, "NODE", cluster.ids[owner])
        client.acquire("key", wait=10)


def test_a_cluster_that_nobody_reaches_is_said(folder):
    with Daemon("redis+cluster://127.0.0.1:1,127.0.0.1:2/", ready=False) as daemon:
        assert "refused" in daemon.log.wait_for("no server of the cluster responds")
