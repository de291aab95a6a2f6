# SPDX-License-Identifier: Apache-2.0
"""A lock whose record Redis drops before its time stays taken: after an eviction, a deletion or a step of the clock."""

from contextlib import closing

import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.redis_server import RedisNode, RedisServer
from framework.relay import Relay
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until
from framework.wall_clock import WallClock

LONG = 600
PERMIT = {"mode": "MODE_PERMIT", "limit": 1}
STATE = "holdfast:#state"


def start_two(stack, url, *flags, max_lease=LONG):
    daemons = [stack.enter_context(Daemon(url, "--no-grace", f"--max-lease={max_lease}s", *flags)) for _ in range(2)]
    return daemons[0], *(stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons)


def take_each_kind(client):
    """Returns the keys, each with the terms of a request that it must refuse."""
    client.acquire("mutex", lease=LONG)
    client.acquire("reader", lease=LONG, mode="MODE_SHARED")
    client.acquire("permit", lease=LONG, **PERMIT)
    client.release(client.acquire("minimum", min_hold=LONG))
    return {"mutex": {}, "reader": {}, "permit": PERMIT, "minimum": {}}


def assert_all_busy(client, keys):
    assert {key: outcome(client.try_acquire(key, **terms)) for key, terms in keys.items()} == dict.fromkeys(keys, "BUSY")


def ledger(server):
    return [field for field in server.client.hkeys(STATE) if field.startswith(b"=")]


def test_evicted_locks_stay_taken_until_an_operator_frees_them(stack, redis_server):
    daemon, first, second = start_two(stack, redis_server.url)
    keys, server = take_each_kind(first), redis_server.client
    server.config_set("maxmemory-policy", "volatile-lru")
    server.config_set("maxmemory", 1)
    until(lambda: not server.keys("holdfast:default:*"), TIMEOUT, "the locks are evicted")
    server.config_set("maxmemory", 0)
    assert server.exists("holdfast:#daemons", "holdfast:#replicas") == 2
    assert_all_busy(second, keys)
    assert not second.try_acquire("mutex", wait=1).HasField("grant")
    assert not server.keys("holdfast:default:*"), "a waiter leaves no record that would never expire"
    assert holdfast(daemon.address, "force-release", "mutex", "--immediate").returncode == 0
    second.acquire("mutex")


def test_a_deleted_lock_is_free_when_its_renewed_lease_ends(stack, redis_server):
    _, first, second = start_two(stack, redis_server.url)
    grant = first.acquire("k", lease=3)
    renewed = boot_now()
    first.renew(grant, lease=5)
    assert redis_server.client.delete("holdfast:default:k") == 1
    with pytest.raises(Refused):
        first.renew(grant)
    second.acquire("k", wait=TIMEOUT)
    assert boot_now() - renewed > 4.99


def test_locks_named_like_fields_of_the_state_are_protected_without_a_prefix(stack, redis_server):
    _, first, second = start_two(stack, redis_server.url, "--redis-prefix=")
    tokens = [first.acquire(key, lease=LONG).fencing_token for key in ("token", "grace")]
    assert redis_server.client.delete("token", "grace") == 2
    assert_all_busy(second, {"token": {}, "grace": {}})
    assert second.acquire("other").fencing_token > max(tokens)


@pytest.mark.parametrize("permits", [2, 12], ids=["small", "indexed"])
def test_a_step_of_the_clock_frees_nothing_early(stack, folder, monkeypatch, permits):
    clock = WallClock(folder)
    monkeypatch.setattr(RedisServer, "env", clock.env)
    server = stack.enter_context(RedisServer(folder))
    _, first, second = start_two(stack, server.url)
    keys = {**take_each_kind(first), "pool": {"mode": "MODE_PERMIT", "limit": permits}}
    # One permit outlasts the step, and so does this record.
    for number in range(permits):
        first.acquire("pool", lease=LONG, min_hold=0 if number else 9 * LONG, **keys["pool"])
    clock.jump(2 * LONG)
    for _ in range(permits):
        assert_all_busy(second, keys)
    first.release(first.acquire("released", mode="MODE_SHARED"))
    second.acquire("released")


def test_grants_resume_on_a_promoted_replica_whose_clock_is_behind(stack, folder):
    clock = WallClock(folder)
    clock.jump(3600)
    primary = stack.enter_context(RedisNode(folder, "--repl-diskless-sync-delay", "0"))
    primary.env = clock.env
    primary.start()
    replica = stack.enter_context(RedisNode(folder, "--replicaof", "127.0.0.1", str(primary.port))).start()
    until(lambda: replica.client.info()["master_link_status"] == "up", TIMEOUT, "the replica follows")
    address = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", primary.port))))
    _, *clients = start_two(stack, f"redis://127.0.0.1:{address.port}", max_lease=5)
    before = clients[0].acquire("before", lease=5, wait=TIMEOUT / 2)
    until(lambda: replica.client.exists("holdfast:#replicas"), TIMEOUT, "the replica has the registry")
    primary.kill()
    replica.client.replicaof("NO", "ONE")
    address.lead_to(("127.0.0.1", replica.port))
    for number, client in enumerate(clients):
        assert client.acquire(f"after-{number}", lease=5, wait=TIMEOUT / 2).fencing_token > before.fencing_token


def test_the_ledger_forgets_released_and_expired_locks(stack, redis_server):
    first = stack.enter_context(UnaryClient(stack.enter_context(Daemon(redis_server.url, "--no-grace", "--max-lease=5s")).address))
    for terms in ({}, PERMIT):
        first.release(first.acquire("released", **terms))
        assert not ledger(redis_server)
    first.acquire("kept", min_hold=LONG)
    for number in range(100):
        first.acquire(f"expires-{number}", lease=3)
    until(lambda: ledger(redis_server) == [b"=holdfast:default:kept"], TIMEOUT, "the expired entries are removed")


def test_reaping_spares_entries_that_a_step_of_the_clock_may_have_aged(stack, redis_server):
    start_two(stack, redis_server.url)
    now = redis_server.client.time()[0]
    redis_server.client.hset("holdfast:#state", mapping={"=recent": (now - 40) * 1000, "=old": (now - 3 * LONG) * 1000})
    until(lambda: b"=old" not in ledger(redis_server), TIMEOUT, "a heartbeat reaps")
    assert ledger(redis_server) == [b"=recent"]


def test_refused_writes_are_not_reported_as_a_grace_period(stack, redis_server):
    client = stack.enter_context(UnaryClient(stack.enter_context(Daemon(redis_server.url, "--no-grace", "--max-lease=2s")).address))
    redis_server.client.config_set("min-replicas-to-write", 1)

    def registration_age():
        [entry] = redis_server.client.hvals("holdfast:#daemons")
        return redis_server.client.time()[0] - (int(entry.split()[0]) / 1000 - 10)  # an entry lasts 10 s

    until(lambda: registration_age() > 5, TIMEOUT, "the daemon's registration no longer counts")
    with pytest.raises(Refused, match="NOREPLICAS"):
        client.try_acquire("k")
    redis_server.client.config_set("min-replicas-to-write", 0)
    client.acquire("k", wait=TIMEOUT)
