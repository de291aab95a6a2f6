# SPDX-License-Identifier: Apache-2.0
"""Servers that hide their replication id or their run id, and a prefix for a sharding proxy."""
from contextlib import closing

import pytest
from redis.crc import key_slot

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.managed_redis import SERVER_OPTIONS, ManagedRedis
from framework.ports import free_ports
from framework.raw_session import RawSession
from framework.redis_server import RedisServer
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, stays, until

NO_REPLICATION_ID = ("master_replid", "second_repl_offset")


@pytest.fixture(params=["single", "cluster"])
def as_cluster(request):
    return request.param == "cluster"


def replicated(stack, folder, *options, as_cluster=False):
    (port,) = free_ports(1)
    primary = stack.enter_context(RedisServer(folder, *SERVER_OPTIONS, *options, "--port", port))
    replica = stack.enter_context(RedisServer(f"{folder}/replica", *SERVER_OPTIONS, "--replicaof", "127.0.0.1", port))
    until(lambda: b"state=online" in primary.client.execute_command("OFNI", "replication"), TIMEOUT, "the replica is attached")
    return replica, stack.enter_context(closing(ManagedRedis(f"{folder}/proxy", primary.socket, NO_REPLICATION_ID, as_cluster)))


def test_without_a_replication_id_a_grant_waits_for_the_replica(stack, folder):
    replica, proxy = replicated(stack, folder)
    daemon = stack.enter_context(Daemon(proxy.url, "--no-grace"))
    client = stack.enter_context(UnaryClient(daemon.address))
    client.acquire("replicated", wait=10)
    assert replica.client.exists("holdfast:default:replicated")
    replica.stop()
    with pytest.raises(Refused, match="only 0 of 1 replicas"):
        client.try_acquire("unreplicated")
    replica.go_on()
    client.acquire("unreplicated", wait=10)


@pytest.mark.parametrize("first", ["the holder's daemon", "a new daemon"])
def test_the_promotion_of_a_replica_that_dropped_out_starts_a_grace_period(stack, folder, first, as_cluster):
    replica, proxy = replicated(stack, folder, as_cluster=as_cluster)
    proxy.give_run_id_to(replica.socket)
    daemon = stack.enter_context(Daemon(proxy.url, "--no-grace", "--roster=off"))  # or it would restore the lock
    client = stack.enter_context(UnaryClient(daemon.address))
    grant = client.acquire("job", wait=10, lease=3)
    replica.client.execute_command("REPLICAOF", "NO", "ONE")
    until(lambda: client.begin_renew(grant, lease=60).exception() is None, 10, "it is renewed without the replica")
    proxy.lead_to(replica.socket)
    if first == "a new daemon":
        daemon = stack.enter_context(Daemon(proxy.url, ready=False))
    else:
        proxy.cut()
    daemon.log.wait_for("may have been promoted")
    until(lambda: not replica.client.exists("holdfast:default:job"), 10, "the replica's copy expires")
    assert not stack.enter_context(UnaryClient(daemon.address)).is_granted("job")


def test_a_reconnect_with_all_replicas_present_does_not_pause(stack, folder):
    _, proxy = replicated(stack, folder)
    client = stack.enter_context(UnaryClient(stack.enter_context(Daemon(proxy.url, "--no-grace")).address))
    client.acquire("before", wait=10)
    proxy.cut()
    assert client.acquire("after", wait=20).fencing_token


def test_a_reconnect_to_a_cluster_node_with_all_replicas_present_counts_as_no_loss(stack, folder):
    replica, proxy = replicated(stack, folder, as_cluster=True)
    client = stack.enter_context(UnaryClient(stack.enter_context(Daemon(proxy.url, "--max-lease=2s")).address))
    client.acquire("before", wait=10, lease=1)
    (record,) = replica.client.keys("holdfast:#node*")
    intact_since = replica.client.hget(record, "since")
    proxy.cut()
    client.acquire("after", wait=20, lease=1)
    assert replica.client.hget(record, "since") == intact_since


def test_without_wait_the_daemon_logs_an_error_and_doctor_fails(stack, folder):
    _, proxy = replicated(stack, folder, "--rename-command", "WAIT", "")
    daemon = stack.enter_context(Daemon(proxy.url, "--no-grace"))
    assert "error" in daemon.log.wait_for("refuses WAIT").lower()
    doctor = holdfast(daemon.address, "doctor")
    assert doctor.returncode != 0 and "no replication id and no WAIT" in doctor.stdout


def test_a_daemon_that_reconnects_notices_a_grant_that_the_same_server_has_lost(stack, folder, as_cluster):
    server = stack.enter_context(RedisServer(folder, *SERVER_OPTIONS))
    proxy = stack.enter_context(closing(ManagedRedis(f"{folder}/proxy", server.socket, NO_REPLICATION_ID, as_cluster)))
    daemon = stack.enter_context(Daemon(proxy.url, "--no-grace"))
    server.client.save()
    hold = stack.enter_context(RawSession(daemon.address)).acquire("job")
    server.client.execute_command("DEBUG", "RELOAD", "NOSAVE")  # as a stale replica under the same run id
    proxy.cut()
    daemon.log.wait_for("has lost a grant")
    until(lambda: server.client.exists("holdfast:default:job"), 20, "the lock is reclaimed")
    assert hold.is_valid()


def test_daemons_share_a_server_without_a_run_id_and_notice_its_restart(stack, folder, as_cluster):
    server = stack.enter_context(RedisServer(folder, *SERVER_OPTIONS))
    proxy = stack.enter_context(closing(ManagedRedis(f"{folder}/proxy", server.socket, ("run_id", *NO_REPLICATION_ID), as_cluster)))
    # A cluster opens each slot on its own, so one daemon's word does not cover the next.
    second = ["--no-grace"] if as_cluster else []
    daemons = [stack.enter_context(Daemon(proxy.url, *options)) for options in (["--no-grace"], second)]
    clients = [stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons]
    stays(lambda: all(client.release(client.acquire("k")) == 0 for client in clients), 2, "both grant")
    boot_to(boot_now() + 10)  # the connections get clearly older than the next server
    server.client.save()
    hold = stack.enter_context(RawSession(daemons[0].address)).acquire("job")
    server.restart()
    until(lambda: server.client.exists("holdfast:default:job"), 20, "the lock is reclaimed")
    assert not any(client.is_granted("free") for client in clients) and hold.is_valid()
    assert b"client|kill" not in server.client.execute_command("OFNI", "commandstats"), "the old ids are now other clients'"


def test_a_hash_tag_in_the_prefix_puts_every_key_into_one_slot(stack, redis_server):
    daemon = stack.enter_context(Daemon(redis_server.url, "--no-grace", "--redis-prefix={holdfast}:"))
    client = stack.enter_context(UnaryClient(daemon.address))
    client.acquire("{own tag}job")
    waiter = client.begin_acquire("{own tag}job", wait=20)
    until(lambda: redis_server.client.keys("*#line:*"), TIMEOUT, "the waiter has a queue entry")
    assert {key_slot(key) for key in redis_server.client.scan_iter()} == {key_slot(b"holdfast")}
    assert outcome(client.try_acquire("{own tag}job")) == "BUSY"
    assert [state.key for state in client.list()] == ["{own tag}job"]
    waiter.cancel()
