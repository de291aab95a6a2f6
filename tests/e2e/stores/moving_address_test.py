# SPDX-License-Identifier: Apache-2.0
"""Managed Redis: a primary and a replica behind one address, which moves in a failover."""

import time
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.requests import outcome
from framework.sentinel_group import SentinelGroup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

MAX_LEASE = 60


@pytest.mark.parametrize("delay", [0, 1.1], ids=["prompt", "opening-is-late"])
def test_a_failover_keeps_an_unreplicated_lock_and_ends_its_grace_period_early(folder, delay):
    def delay_opening(data):
        time.sleep(delay if b"\nEVAL\r" in data else 0)
        return data

    with closing(SentinelGroup(folder, sentinels=0)) as group:
        primary, replica = group.servers
        until(lambda: group.clients[replica].info("server")["uptime_in_seconds"] >= 5, TIMEOUT, "the replica has aged")
        with closing(Relay(f"{folder}/address", ("127.0.0.1", primary), requests=delay_opening)) as address, \
                Daemon(f"redis+unix://{address.path}", "--no-grace", f"--max-lease={MAX_LEASE}s") as daemon, \
                RawSession(daemon.address) as session, UnaryClient(daemon.address) as client:
            client.release(client.acquire("before", wait=MAX_LEASE / 3))
            group.cut_replication(primary)
            hold = session.acquire("held")
            group.kill(primary)
            group.clients[replica].execute_command("REPLICAOF", "NO", "ONE")
            address.lead_to(("127.0.0.1", replica))
            assert client.acquire("after", wait=MAX_LEASE / 3).fencing_token > hold.token
            assert outcome(client.try_acquire("held")) == "BUSY"
            assert session.lost.empty() and session.release(hold) == 0
