# SPDX-License-Identifier: Apache-2.0
"""`holdfast end-grace` ends the current grace period for all daemons, and no later one."""

import json
from contextlib import ExitStack

import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.redis_cluster import RedisCluster
from framework.redis_server import redis_servers, store_url
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import until


def end_grace(daemon):
    done = holdfast(daemon.address, "--json", "end-grace", "--note=all jobs are stopped")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)["ended"]


def in_grace(daemon, key):
    with UnaryClient(daemon.address) as client:
        try:
            client.release(client.acquire(key))
        except Refused as refusal:
            return "grace" in str(refusal)
    return False


@pytest.fixture(params=["redis", "cluster", "redlock"])
def young_store(request, folder):
    """The URL and the primaries of a store that has just started."""
    with ExitStack() as stack:
        if request.param == "cluster":
            cluster = RedisCluster(folder)
            stack.callback(cluster.close)
            yield cluster.url, [cluster.clients[port] for port in cluster.primaries()]
        else:
            servers = redis_servers(stack, folder, 1 if request.param == "redis" else 3)
            yield store_url(servers), [server.client for server in servers]


def test_all_daemons_grant_again_until_the_next_loss(young_store):
    url, primaries = young_store
    flags = ("--max-lease=5m", "--roster=off")  # only the operator may end a grace period here
    with Daemon(url, *flags, ready=False) as first, Daemon(url, *flags, ready=False) as second:
        for daemon in (first, second):
            until(lambda daemon=daemon: in_grace(daemon, "k"), 10, "the daemon is in its grace period")
        assert end_grace(first)
        assert '"action":"end-grace"' in first.program.err.text().replace(" ", "")
        with UnaryClient(first.address) as client:
            client.release(client.acquire("k"))
        until(lambda: not in_grace(second, "other"), 60, "the other daemon grants")
        assert not end_grace(first)

        for server in primaries:
            server.flushall()
        assert in_grace(first, "k")


def test_the_embedded_store_grants_again_also_after_a_restart(folder):
    url = f"memory:{folder}/state"
    with Daemon(url, "--empty-state=grace", ready=False) as daemon:
        until(lambda: in_grace(daemon, "k"), 10, "the daemon is in its grace period")
        assert end_grace(daemon)
        assert not in_grace(daemon, "k")
    with Daemon(url, "--empty-state=grace") as daemon:
        assert not in_grace(daemon, "k")
