# SPDX-License-Identifier: Apache-2.0
"""The "resume" feature on the raw protocol: only `close` or the end of the client's process releases locks at once."""
import os
import re
import subprocess
from contextlib import closing

import pytest
from holdfast.v1 import session_pb2, types_pb2

from framework.admin_http import ADMIN, Metrics
from framework.daemon import Daemon
from framework.holder_process import HolderProcess
from framework.process import Program
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.resuming import DEFAULT_FEATURES, process_dialing
from framework.unary_client import UnaryClient
from framework.waiting import stays, until

CONTAINER = ("unshare", "--user", "--map-root-user", "--pid", "--kill-child")
LONG = 60  # a TTL and lease that no test waits out


@pytest.fixture(params=["unix", "tcp"])
def local(request, memory, folder):
    listen = f"unix://{folder}/daemon.sock" if request.param == "unix" else "127.0.0.1:0"
    with Daemon(memory, listen=listen) as daemon, UnaryClient(daemon.address) as client:
        yield daemon, client


def default_session(address, **fields):
    return RawSession(address, **{"features": DEFAULT_FEATURES, "ttl": LONG, "lease": LONG, **fields})


@pytest.mark.parametrize("end", [RawSession.break_off, RawSession.half_close])
def test_a_dropped_stream_releases_nothing_and_close_does(local, end):
    daemon, client = local
    with default_session(daemon.address) as first:
        assert first.opened.direct
        hold = first.acquire("k")
        end(first)
        first.ended.result(10)
    stays(lambda: not client.inspect("k").free, 0.3, "the lock of a live process")
    with RawSession(daemon.address, resumes=first) as second:
        assert [grant.fencing_token for grant in second.opened.kept] == [hold.token]
        second.send(session_pb2.SessionRequest(close=True))
        assert second.ended.result(10) is None
        client.wait_free("k", 10)


def test_a_killed_process_frees_its_key(local):
    daemon, client = local
    with HolderProcess(daemon.address, "k", resume=1, ttl=LONG, lease=LONG) as holder:
        holder.wait_said("believes")
        holder.kill()
        client.wait_free("k", 10)


def test_a_frozen_process_has_its_ttl_and_not_its_lease(local):
    daemon, client = local
    with HolderProcess(daemon.address, "k", resume=1, ttl=2, lease=LONG) as holder:
        holder.wait_said("believes")
        holder.stop()
        client.wait_free("k", 15)


def test_a_client_that_may_be_behind_a_tunnel_has_its_lease(memory):
    """This process plays a tunnel with the daemon's port number, which has dropped its client's side."""
    with Daemon(memory) as daemon, UnaryClient(daemon.address) as client, Program(["sleep", "600"]) as behind:
        process = process_dialing(daemon.address)
        process.pid = behind.pid
        with default_session(daemon.address, ttl=2, process=process) as session:
            session.acquire("k")
            session.stop_pinging()
            stays(lambda: not client.inspect("k").free, 4, "the lock outlasts the TTL")
            behind.kill()
            client.wait_free("k", 10)


@pytest.mark.parametrize("wrong", [{"boot_id": "another"}, {"pid_namespace": 1, "socket_inode": 1}, {"port": 1, "pid": 1}, {"pid": 2**32 - 1}])
def test_a_claim_that_does_not_fit_the_connection_is_not_direct(local, wrong):
    daemon, _ = local
    process = process_dialing(daemon.address)
    process.MergeFrom(session_pb2.ClientProcess(**wrong))
    with default_session(daemon.address, process=process) as session:
        assert "resume" in session.opened.features
        assert not session.opened.direct


@pytest.mark.parametrize("tunnel", [False, True])
def test_a_process_in_another_container_is_watched_unless_it_uses_a_tunnel(memory, folder, tunnel):
    kernel = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
    if kernel < (6, 5) or subprocess.run([*CONTAINER, "true"], check=False).returncode:
        pytest.skip("needs Linux 6.5 and user namespaces")
    path = f"{folder}/daemon.sock"
    with (Daemon(memory, listen=f"unix://{path}", wrapper=CONTAINER) as daemon, UnaryClient(daemon.address) as client,
          closing(Relay(f"{folder}/link.sock", path)) as link,
          HolderProcess(f"unix://{link.path if tunnel else path}", "k", wrapper=CONTAINER, resume=1, ttl=LONG, lease=LONG) as holder):
        holder.wait_said("believes")
        assert holder.wait_said("asked")["direct"] != tunnel
        holder.kill()
        if tunnel:
            stays(lambda: not client.inspect("k").free, 0.5, "the lock of a client behind a tunnel")
        else:
            client.wait_free("k", 10)
        daemon.kill()


@pytest.mark.parametrize("forged", [False, True])
def test_a_lock_is_reclaimed_from_its_grant_unless_its_token_is_from_the_future(redis_server, forged):
    with Daemon(redis_server.url, "--no-grace") as daemon, default_session(daemon.address) as first:
        hold = first.acquire("k")
        daemon.kill()
    redis_server.restart()
    if forged:
        hold.token = 2**53 - 1
    with Daemon(redis_server.url, ready=False) as daemon:
        until(lambda: "the store is reachable" in daemon.log.text(), 15, "the store")
        with RawSession(daemon.address, resumes=first) as second:
            assert [grant.fencing_token for grant in second.opened.kept] == ([] if forged else [hold.token])


def test_another_store_in_a_grace_period_does_not_take_the_lock(memory, folder):
    with (Daemon(memory) as daemon, Daemon(f"memory:{folder}/other", "--empty-state=grace", ready=False) as other,
          default_session(daemon.address) as first):
        first.acquire("k")
        first.break_off()
        with RawSession(other.address, resumes=first) as second:
            assert [lost.reason for lost in second.opened.lost] == [types_pb2.LOSS_REASON_OTHER_STORE]


def test_a_session_that_has_moved_is_not_counted_as_a_loss(redis_server):
    with (Daemon(redis_server.url, "--no-grace", ADMIN) as old, Daemon(redis_server.url, "--no-grace") as new,
          default_session(old.address, ttl=5, process=None) as first):
        first.acquire("k")
        first.break_off()
        with RawSession(new.address, resumes=first) as second:
            second.ping()
            until(lambda: Metrics(old)("holdfast_sessions") == 0, 15, "the end of the old record")
            assert second.opened.kept
            assert Metrics(old)("holdfast_losses_total") == 0
