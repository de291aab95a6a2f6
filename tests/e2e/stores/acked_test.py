# SPDX-License-Identifier: Apache-2.0
"""--replication: a primary that is cut off from its replicas, and one of those promoted, while a daemon still sees the old one."""

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.redis_server import RedisServer
from framework.requests import Refused
from framework.sentinel_group import SentinelGroup
from framework.unary_client import UnaryClient

MAX_LEASE = 2


@pytest.fixture
def pair(folder):
    servers = SentinelGroup(folder, replicas=1, sentinels=0)
    yield servers
    servers.close()


def daemon_on(port, *options):
    return Daemon(f"redis://127.0.0.1:{port}", f"--max-lease={MAX_LEASE}s", *options)


@pytest.mark.timed
def test_what_no_replica_has_is_no_grant_and_leaves_nothing(pair):
    primary = pair.servers[0]
    with daemon_on(primary, "--no-grace", "--replication=acked:1") as daemon, UnaryClient(daemon.address) as client:
        client.acquire("before")
        pair.cut_replication(primary)
        with pytest.raises(Refused) as refused:
            client.try_acquire("k")
        assert refused.value.code == "UNAVAILABLE" and "0 of 1 replicas" in refused.value.message
        daemon.log.wait_for("refuses requests", 1)
        pair.mend_replication(primary)
        client.wait_free("k", 5)
        client.acquire("k", wait=5)


@pytest.mark.parametrize("replication, two_hold_it", [("acked:1", False), ("async", True)])
def test_a_primary_without_its_replicas_loses_its_holders_in_time(pair, replication, two_hold_it):
    primary, replica = pair.servers
    with daemon_on(primary, "--no-grace", f"--replication={replication}") as here, RawSession(here.address) as session:
        held = session.acquire("k")
        pair.cut_replication(primary)
        pair.clients[replica].execute_command("REPLICAOF", "NO", "ONE")
        with daemon_on(replica) as there, UnaryClient(there.address) as other:
            assert other.acquire("k", wait=10 * MAX_LEASE).fencing_token > held.token
            assert held.is_valid() == two_hold_it



def test_a_server_that_cannot_say_what_replicas_have_is_refused(folder):
    with RedisServer(folder, "--rename-command", "WAIT", "") as server, \
            Daemon(server.url, "--replication=acked:1", ready=False) as daemon:
        assert "async does not" in daemon.log.wait_for("--replication=acked:N needs")
