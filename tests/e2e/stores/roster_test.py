# SPDX-License-Identifier: Apache-2.0
"""After Redis restarts empty, the daemons that remember each other end the grace period, unless a lease is unaccounted for."""

import signal
from contextlib import closing
from functools import partial

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisNode
from framework.relay import Relay
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until

LONG = 600
STATE = "holdfast:#state"


@pytest.fixture
def start(stack, redis_server):
    def start_daemon(*flags, ready=True):
        daemon = stack.enter_context(Daemon(redis_server.url, f"--max-lease={LONG}s", *flags, ready=ready))
        return daemon, stack.enter_context(UnaryClient(daemon.address))
    return start_daemon


def stop(daemon):
    daemon.program.signal(signal.SIGTERM)
    daemon.program.wait()


def roster_words(redis_server):
    return (redis_server.client.hget(STATE, "roster") or b"").split()


@pytest.fixture
def keepers(start, redis_server):
    pair = [start("--no-grace"), start()]
    until(lambda: len(roster_words(redis_server)) == 8, TIMEOUT, "two daemons have a seat")
    return pair


def await_new_roster(redis_server):
    number = int(roster_words(redis_server)[1])
    until(lambda: int(roster_words(redis_server)[1]) > number, TIMEOUT, "a keeper reads the registry")


def assert_waits_for(keepers, what):
    daemon, client = keepers[0]
    daemon.log.wait_for(f"the grace period waits for {what}")
    with pytest.raises(Refused, match="grace period"):
        client.try_acquire("free")


def test_grants_resume_with_every_lock_and_greater_tokens(keepers, start, stack, redis_server):
    (first, client), (_, rival) = keepers
    stack.enter_context(RawSession(first.address, ttl=LONG, lease=LONG)).acquire("session")
    sessionless = client.acquire("sessionless", lease=LONG)
    sidecar, job = start()
    # As if the next server's clock were behind.
    redis_server.client.hset(STATE, "token", sessionless.fencing_token + 10**10)
    last = job.acquire("job")
    job.release(last)
    stop(sidecar)
    await_new_roster(redis_server)

    redis_server.restart()
    assert rival.acquire("job", wait=TIMEOUT).fencing_token > last.fencing_token > sessionless.fencing_token + 10**10
    assert [outcome(rival.try_acquire(key)) for key in ("session", "sessionless")] == ["BUSY", "BUSY"]
    rival.renew(sessionless)


@pytest.mark.parametrize("third", ["is killed", "leaves a lock", "--roster=off", "--release-delay=default:=1s"])
def test_the_grace_period_waits_for_a_daemon_that_does_not_report(keepers, start, redis_server, third):
    daemon, client = start(*[third] if third.startswith("--") else [])
    client.acquire("k", lease=LONG)
    if third == "is killed":
        daemon.kill()
    if third == "leaves a lock":
        stop(daemon)
        await_new_roster(redis_server)
    redis_server.restart()
    assert_waits_for(keepers, "daemon ")


def test_the_grace_period_waits_for_the_minimum_hold_of_a_sidecar_that_has_gone(keepers, start, redis_server):
    sidecar, job = start()
    job.release(job.acquire("nightly", min_hold=LONG))
    stop(sidecar)
    for _ in range(3):
        await_new_roster(redis_server)
    redis_server.restart()
    assert_waits_for(keepers, "a minimum hold")


def test_a_new_daemon_grants_once_the_seats_of_killed_keepers_have_expired(keepers, start, redis_server):
    for daemon, _ in keepers:
        daemon.kill()
    vouched_until = int(roster_words(redis_server)[6]) // 1000
    start(ready=False)[1].acquire("k", wait=TIMEOUT)
    assert redis_server.client.time()[0] >= vouched_until


def test_the_successor_of_a_killed_daemon_takes_no_second_seat(start, redis_server):
    daemon, _ = start("--no-grace")
    until(lambda: roster_words(redis_server), TIMEOUT, "it has a seat")
    daemon.kill()
    until(lambda: redis_server.client.pubsub_numsub(STATE)[0][1] == 0, TIMEOUT, "its connections are closed")
    start()
    await_new_roster(redis_server)
    assert len(roster_words(redis_server)) == 6


def test_a_lock_that_was_released_elsewhere_and_granted_again_delays_nothing(keepers, redis_server):
    (first, one), (_, other) = keepers
    other.release(one.acquire("k", lease=LONG))
    other.acquire("k", lease=LONG)
    first.program.stop()
    redis_server.restart()
    until(lambda: redis_server.client.exists("holdfast:default:k"), TIMEOUT, "the newer lock is restored")
    first.program.go_on()
    one.acquire("free", wait=TIMEOUT)


def test_every_daemon_grants_after_a_pause_that_outlasts_all_seats(stack, redis_server):
    # The first one never reports, so the pause is a full one.
    daemons = [stack.enter_context(Daemon(redis_server.url, "--max-lease=3s", *flags)) for flags in (["--no-grace", "--roster=off"], [], [], [])]
    until(lambda: len(roster_words(redis_server)) == 10, TIMEOUT, "three daemons have a seat")
    lost_at = boot_now()
    redis_server.restart()
    for daemon in daemons:
        with UnaryClient(daemon.address) as client:
            until(partial(client.is_granted, daemon.address), TIMEOUT, "it grants")
        assert boot_now() - lost_at > 2


def test_a_sessionless_lock_is_restored_after_a_failover_and_again_after_a_restart(stack, folder, redis_server):
    former = stack.enter_context(RedisNode(folder)).start()
    redis_server.client.replicaof("127.0.0.1", former.port)
    until(lambda: redis_server.client.info("replication")["master_link_status"] == "up", TIMEOUT, "the replica is in sync")
    address = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", former.port))))
    daemons = [stack.enter_context(Daemon(f"redis://127.0.0.1:{address.port}", f"--max-lease={LONG}s", "--no-grace")) for _ in range(2)]
    client, rival = (stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons)
    lock = client.acquire("k", lease=LONG)
    until(lambda: len(roster_words(redis_server)) == 8, TIMEOUT, "two daemons have a seat")
    opening = roster_words(redis_server)[0]

    former.kill()
    redis_server.client.replicaof("NO", "ONE")
    address.lead_to(redis_server.socket)
    until(lambda: len(words := roster_words(redis_server)) == 8 and words[0] != opening, TIMEOUT, "both have a seat on the successor")
    for each in (client, rival):  # so each has read the response that gave it the seat
        each.inspect("k")
    redis_server.restart()
    rival.acquire("free", wait=TIMEOUT)
    assert outcome(rival.try_acquire("k")) == "BUSY"
    client.renew(lock)


def test_a_roster_has_each_daemon_of_a_large_registry(keepers, redis_server):
    entry = f"{(redis_server.client.time()[0] + LONG) * 1000} "
    redis_server.client.hset("holdfast:#daemons", mapping={f"silent/{number}:1000": entry for number in range(300)})
    await_new_roster(redis_server)
    redis_server.restart()
    assert_waits_for(keepers, "daemon silent, ")


def test_a_lock_stays_taken_when_a_cache_clear_removes_the_state_and_later_its_record(keepers, redis_server):
    (_, one), (_, other) = keepers
    one.acquire("k", lease=LONG, mode="MODE_SHARED")
    redis_server.client.pexpire("holdfast:default:k", 2 * LONG * 1000)  # so that no renewal moves it
    redis_server.client.delete(STATE)
    other.acquire("free", wait=TIMEOUT)
    redis_server.client.delete("holdfast:default:k")
    assert outcome(other.try_acquire("k")) == "BUSY"


def is_served(call, lock):
    try:
        call(lock)
    except Refused as refused:
        assert refused.code == "UNAVAILABLE", refused
        return False
    return True


@pytest.mark.parametrize("call", ["renew", "release"])
def test_a_cluster_restores_a_sessionless_lock_before_it_serves_its_holder(stack, folder, call):
    cluster = stack.enter_context(closing(RedisCluster(folder, "--cluster-node-timeout", 60_000)))
    node = cluster.nodes[cluster.owner_of(cluster.slot_of("{k}"))]
    daemons = [stack.enter_context(Daemon(cluster.url, "--no-grace", f"--max-lease={2 * LONG}s")) for _ in range(2)]
    client, rival = (stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons)
    [state] = node.client.keys("holdfast:#shard*")
    until(lambda: len((node.client.hget(state, "roster") or "").split()) == 8, TIMEOUT, "two daemons have a seat")
    client.acquire("{k}saved", lease=LONG, wait=TIMEOUT)
    node.save()
    lock = client.acquire("{k}unsaved", lease=LONG)
    rival.inspect(lock.key)  # so it has read the response that gave it the seat
    node.restart()

    until(partial(is_served, getattr(client, call), lock), TIMEOUT, f"it can {call} the lock")
    rival.acquire("{k}free", wait=TIMEOUT)
    assert outcome(rival.try_acquire(lock.key)) == ("BUSY" if call == "renew" else "ACQUIRED")


def test_a_cluster_restores_a_sessionless_lock_first_after_a_slot_move_and_a_failover(stack, folder):
    cluster = stack.enter_context(closing(RedisCluster(folder, "--cluster-node-timeout", 60_000)))
    slot = cluster.slot_of("{k}")
    primary = cluster.owner_of(slot)
    replica = cluster.replica_of(primary)
    until(lambda: cluster.clients[replica].info("server")["uptime_in_seconds"] > 4, TIMEOUT, "its start cannot be taken for a restart")
    daemon = stack.enter_context(Daemon(cluster.url, "--no-grace", f"--max-lease={2 * LONG}s"))
    client = stack.enter_context(UnaryClient(daemon.address))
    [state] = cluster.clients[primary].keys("holdfast:#shard*")
    slots = cluster.clients[primary].hget(state, "slots")
    cluster.move(slot + 1, next(port for port in cluster.primaries() if port != primary))
    until(lambda: cluster.clients[primary].hget(state, "slots") not in ("", slots), TIMEOUT, "the daemon has seen the move")
    client.acquire("{k}replicated", lease=LONG, wait=TIMEOUT)
    until(lambda: cluster.clients[replica].keys("*replicated"), TIMEOUT, "the replica has the first lock")
    cluster.ask(replica, "CONFIG SET", "masterauth", "wrong")
    cluster.ask(primary, "CLIENT KILL", "TYPE", "replica")
    lock = client.acquire("{k}unreplicated", lease=LONG)
    cluster.nodes[primary].kill()
    cluster.ask(replica, "CLUSTER FAILOVER", "TAKEOVER")

    until(partial(is_served, client.renew, lock), TIMEOUT, "it can renew the lock")
