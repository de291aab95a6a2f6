# SPDX-License-Identifier: Apache-2.0
"""What Valkey does differently from Redis."""

import contextlib

import pytest

import servers
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.unary_client import UnaryClient
from framework.waiting import stays


@pytest.fixture
def cluster(folder, monkeypatch):
    servers.use("valkey-9", monkeypatch)
    with contextlib.closing(RedisCluster(folder, "--cluster-node-timeout", "15000")) as nodes:
        yield nodes


def test_a_cluster_node_behind_a_single_server_url_is_recognised(cluster):
    with Daemon(f"valkey://127.0.0.1:{cluster.servers[0]}", "--no-grace", ready=False) as daemon:
        daemon.log.wait_for("redis+cluster://", 15)
        assert daemon.health() == "NOT_SERVING"


@pytest.mark.parametrize("contender_starts", ["before", "after"])
def test_flushslot_does_not_admit_a_second_holder(cluster, contender_starts):
    url = cluster.url.replace("redis+", "valkey+")
    with contextlib.ExitStack() as stack:
        def contender(*options):
            daemon = stack.enter_context(Daemon(url, *options, ready=False))
            return stack.enter_context(UnaryClient(daemon.address))

        first = stack.enter_context(Daemon(url, "--no-grace"))
        hold = stack.enter_context(RawSession(first.address)).acquire("k")
        if contender_starts == "before":
            other = contender("--no-grace")
            assert other.inspect("k").holders
        slot = cluster.slot_of("k")
        cluster.ask(cluster.owner_of(slot), "CLUSTER", "FLUSHSLOT", slot)
        if contender_starts == "after":
            other = contender()
        stays(lambda: not other.is_granted("k"), 3, "the key is not granted again")
        assert not hold.lost
