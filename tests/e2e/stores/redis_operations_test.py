# SPDX-License-Identifier: Apache-2.0
"""Redis as operators set it up and change it: ACLs, certificates, sentinels, limits."""

import contextlib

import pytest

from framework.certificates import Authority, put
from framework.cli import holdfast
from framework.daemon import Daemon
from framework.ports import free_ports
from framework.redis_server import RedisServer
from framework.requests import outcome
from framework.sentinel_group import NAME, sentinel_config
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until


def tls_options(port, authority, names="IP:127.0.0.1"):
    cert, key = authority.issue(f"server{port}", names)
    files = f"--tls-cert-file {cert} --tls-key-file {key} --tls-ca-cert-file {authority.file}"
    return f"--bind 127.0.0.1 --tls-port {port} {files}".split()


def sentinel(folder, name, primary, *options):
    return RedisServer(f"{folder}/{name}", *options, "--sentinel", config=sentinel_config(primary, quorum=2))


@contextlib.contextmanager
def one_node_cluster(folder, bus, *options):
    cluster = f"--bind 127.0.0.1 --cluster-enabled yes --cluster-port {bus} --cluster-announce-ip 127.0.0.1"
    with RedisServer(folder, *cluster.split(), *options) as server:
        server.client.execute_command("CLUSTER ADDSLOTSRANGE", 0, 16383)
        until(lambda: server.client.cluster("INFO")["cluster_state"] == "ok", TIMEOUT, "the cluster is up")
        yield server


def assert_grants(url):
    with Daemon(url, "--no-grace") as daemon, UnaryClient(daemon.address) as client:
        assert client.acquire("k", wait=10).fencing_token


@pytest.mark.timed
@pytest.mark.parametrize("scheme", ["redis", "redis+cluster"])
def test_a_user_without_channels_polls_and_is_warned_once(folder, scheme):
    port, bus = free_ports(2)
    options = ["--bind", "127.0.0.1", "--port", port]
    url = f"{scheme}://app:pw@127.0.0.1:{port}"
    with RedisServer(folder, *options) if scheme == "redis" else one_node_cluster(folder, bus, *options) as server:
        server.client.execute_command("ACL SETUSER app on >pw ~holdfast:* resetchannels +@all")
        with Daemon(url, "--no-grace") as one, Daemon(url, "--no-grace") as two:
            with UnaryClient(one.address) as holder, UnaryClient(two.address) as other:
                grant = holder.acquire("k")
                waiter = other.begin_acquire("k", wait=4)
                two.log.wait_for("&holdfast:*", 3)
                holder.release(grant)
                assert outcome(waiter.result(10)) == "ACQUIRED"
            assert "&holdfast:*" in holdfast(one.address, "watch").stderr
            before = server.client.info("stats")["total_connections_received"]
            stays(lambda: server.client.info("stats")["total_connections_received"] == before, 1, "no reconnects")
            assert two.log.text().count("&holdfast:*") == 1


def test_renewed_tls_files_are_used_without_a_restart(folder):
    (port,) = free_ports(1)
    old, new = Authority(folder, "old"), Authority(folder, "new")
    cert, key = old.issue("client")
    url = f"rediss://127.0.0.1:{port}?cacert={old.file}&cert={cert}&key={key}"
    with RedisServer(folder, *tls_options(port, new)), Daemon(url, "--no-grace", ready=False) as daemon:
        daemon.log.wait_for("certificate verify failed")
        for source, target in zip((new.file, *new.issue("client")), (old.file, cert, key), strict=True):
            put(source, target)
        daemon.wait_serving()


def test_a_mismatch_of_tls_and_port_is_named(folder):
    plain, secure = free_ports(2)
    with RedisServer(folder, "--port", plain, *tls_options(secure, Authority(folder))):
        with Daemon(f"rediss://127.0.0.1:{plain}", ready=False) as daemon:
            daemon.log.wait_for("the port uses TLS")
        with Daemon(f"redis://127.0.0.1:{secure}", ready=False) as daemon:
            daemon.log.wait_for("may need TLS")


def test_sentinel_over_tls(folder):
    port, watcher = free_ports(2)
    ca = Authority(folder)
    cert, key = ca.issue("client")
    options = ["--tls-replication", "yes", *tls_options(watcher, ca)]
    with RedisServer(folder, *tls_options(port, ca)), sentinel(folder, "s", port, *options):
        assert_grants(f"rediss+sentinel://127.0.0.1:{watcher}/{NAME}?cacert={ca.file}&cert={cert}&key={key}")


def test_a_cluster_certificate_must_name_the_address_or_the_announced_hostname(folder):
    port, bus = free_ports(2)
    ca = Authority(folder)
    url = f"rediss+cluster://localhost:{port}?cacert={ca.file}"
    options = ["--tls-cluster", "yes", "--tls-auth-clients", "no", *tls_options(port, ca, "DNS:localhost")]
    with one_node_cluster(folder, bus, *options) as server:
        server.client.config_set("cluster-announce-hostname", "other.localhost")
        with Daemon(url, "--no-grace", ready=False) as daemon:
            daemon.log.wait_for("certificate verify failed")
        server.client.config_set("cluster-announce-hostname", "localhost")
        assert_grants(url)


def test_a_stale_sentinel_is_passed_over(folder):
    primary, dead, stale, good, other = free_ports(5)
    with RedisServer(folder, "--bind", "127.0.0.1", "--port", primary), sentinel(folder, "a", dead, "--port", stale) as first:
        with sentinel(folder, "b", primary, "--port", good), sentinel(folder, "c", primary, "--port", other):
            first.program.out.wait_for("+monitor")
            assert_grants(f"redis+sentinel://127.0.0.1:{stale},127.0.0.1:{good},127.0.0.1:{other}/{NAME}")


@pytest.mark.parametrize("setting", ["min-replicas-to-write", "maxmemory"])
def test_health_follows_a_store_that_refuses_all_grants(redis_server, setting):
    with Daemon(redis_server.url, "--no-grace") as daemon, UnaryClient(daemon.address) as client:
        redis_server.client.config_set(setting, 1)
        assert not client.is_granted("k")
        until(lambda: daemon.health() == "NOT_SERVING", 10, "health reports it")
        assert holdfast(daemon.address, "ping").returncode == 69
        redis_server.client.config_set(setting, 0)
        daemon.wait_serving()


def test_heartbeats_drop_dead_daemons_once_in_a_period(redis_server):
    redis, alive = redis_server.client, "holdfast:#alive"
    dead = {f"dead-{number}": 1 for number in range(40)}
    with Daemon(redis_server.url, "--no-grace") as daemon, UnaryClient(daemon.address) as client:
        client.acquire("k")
        assert outcome(client.try_acquire("k", wait=0.05)) == "WAIT_EXPIRED"  # starts the heartbeats
        (living,) = redis.hkeys(alive)
        redis.hset(alive, mapping=dead)
        until(lambda: redis.hkeys(alive) == [living], 10, "a heartbeat drops the dead daemons")

        redis.hset(alive, mapping=dead)
        heard = redis.hget(alive, living)
        until(lambda: redis.hget(alive, living) != heard, 10, "the daemon sends another heartbeat")
        assert redis.hlen(alive) == len(dead) + 1

        redis.hincrby("holdfast:#state", "swept", -60_000)
        until(lambda: redis.hkeys(alive) == [living], 10, "the next period's first heartbeat drops them")


def test_a_waiter_at_another_daemon_gets_its_turn_on_a_full_server(stack, redis_server):
    holder, other = (stack.enter_context(UnaryClient(stack.enter_context(Daemon(redis_server.url, "--no-grace")).address))
                     for _ in range(2))
    grant = holder.acquire("hot", lease=60)
    redis_server.client.config_set("maxmemory", 1)
    waiter = other.begin_acquire("hot", wait=TIMEOUT)
    until(lambda: redis_server.client.exists("holdfast:#line:default:hot"), TIMEOUT, "the waiter has a queue entry")
    holder.release(grant)
    assert outcome(waiter.result()) == "ACQUIRED"
