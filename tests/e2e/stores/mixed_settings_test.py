# SPDX-License-Identifier: Apache-2.0
"""Settings that would weaken mutual exclusion: different --max-lease values, and one Redis listed twice."""
import os

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import until


def grants_within(daemon, wait):
    with UnaryClient(daemon.address) as client:
        try:
            return outcome(client.try_acquire("k", wait=wait, lease=1)) == "ACQUIRED"
        except Refused:
            return False


@pytest.mark.parametrize("loss", ["restart", "flush"])
@pytest.mark.parametrize("leases", [("60s", "1s"), ("1s", "60s")])
def test_the_grace_period_follows_the_greatest_max_lease(redis_server, leases, loss):
    with Daemon(redis_server.url, "--no-grace", f"--max-lease={leases[0]}") as first, \
            Daemon(redis_server.url, f"--max-lease={leases[1]}") as second:
        long, short = (first, second) if leases[0] == "60s" else (second, first)
        short.log.wait_for("--max-lease=1m")
        assert grants_within(long, 5)
        long.kill()
        (redis_server.restart if loss == "restart" else redis_server.client.flushall)()
        assert not grants_within(short, 3)


def test_the_grace_period_of_a_cluster_follows_it_too(folder):
    cluster = RedisCluster(folder)
    try:
        with Daemon(cluster.url, "--no-grace", "--max-lease=1s") as short, Daemon(cluster.url, "--no-grace") as long:
            short.log.wait_for("--max-lease=1m")
            assert grants_within(long, 5)
            long.kill()
            cluster.ask(cluster.owner_of(cluster.slot_of("k")), "FLUSHALL")
            assert not grants_within(short, 3)
    finally:
        cluster.close()


def test_a_lowered_max_lease_applies_when_the_last_greater_one_has_left(redis_server):
    with Daemon(redis_server.url, "--no-grace") as long, Daemon(redis_server.url, "--max-lease=1s") as short:
        long.program.signal(15)
        long.program.wait()
        until(lambda: redis_server.client.hget("holdfast:#state", "max_lease") == b"1000", 10, "the value is lowered")
        redis_server.client.flushall()
        assert grants_within(short, 20)


@pytest.fixture(params=["redis", "cluster", "redlock"])
def any_redis(request, new_store):
    return new_store(request.param)


def test_a_daemon_that_raises_max_lease_renews_and_resumes_before_it_grants(any_redis):
    """Its wait, a tenth of the old value, is longer than the test."""
    with Daemon(any_redis, "--no-grace", "--max-lease=30m") as old, UnaryClient(old.address) as at_old, \
            RawSession(old.address, lease=60, reconnect_grace=60) as session:
        grant, hold = at_old.acquire("sessionless", lease=60), session.acquire("in-session")
        with Daemon(any_redis, "--max-lease=1h", ready=False) as raised, UnaryClient(raised.address) as at_raised:
            def renews(lease):
                try:
                    at_raised.renew(grant, lease=lease)
                except Refused:
                    return False
                return True

            until(lambda: renews(30 * 60), 10, "a lease of the old value is renewed")
            assert not renews(30 * 60 + 1)
            session.break_off()
            with RawSession(raised.address, reconnect_grace=60, resumes=session) as resumed:
                assert not resumed.opened.lost and resumed.holds[hold.hold_id].token == hold.token
            assert not grants_within(raised, 0)


def test_a_redlock_refuses_one_server_under_two_names(folder, redis_server):
    os.symlink(redis_server.socket, f"{folder}/alias.sock")
    with RedisServer(f"{folder}/other") as other:
        url = f"redlock:{redis_server.url},redis+unix://{folder}/alias.sock,{other.url}"
        with Daemon(url, "--no-grace", ready=False) as daemon:
            daemon.log.wait_for("are the same server (run id")
            assert not grants_within(daemon, 0)
