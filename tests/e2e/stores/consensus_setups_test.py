# SPDX-License-Identifier: Apache-2.0
"""etcd and ZooKeeper as administrators set them up: with a restricted user, behind a proxy, or under one name."""

import collections
import json
import threading
from contextlib import ExitStack, closing

import pytest

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.ports import free_ports
from framework.preload import preload
from framework.process import Program
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until
from framework.zones import Zones
from framework.zookeeper_group import ZooKeeperGroup


def connect(stack: ExitStack, url: str, env: dict[str, str] | None = None) -> tuple[Daemon, UnaryClient]:
    daemon = stack.enter_context(Daemon(url, env=env))
    return daemon, stack.enter_context(UnaryClient(daemon.address))


def start_proxy(stack: ExitStack, folder: str, etcd: EtcdGroup) -> str:
    address = f"127.0.0.1:{free_ports(1)[0]}"
    stack.enter_context(Program(["etcd", "grpc-proxy", "start", f"--endpoints=127.0.0.1:{etcd.members[0]}", f"--listen-addr={address}",
                                 f"--advertise-client-url={address}", f"--data-dir={folder}/proxy"]))
    return f"etcd://{address}/holdfast"


def test_the_documented_etcd_user_has_few_records_on_each_lease(stack: ExitStack, folder: str) -> None:
    etcd = stack.enter_context(EtcdGroup(folder))
    daemon = stack.enter_context(Daemon(etcd.require_login(), "--max-lease=1h"))  # so that no etcd lease is replaced for its age
    session = stack.enter_context(RawSession(daemon.address, ttl=300, lease=3600))
    for pending in [session.begin_acquire(f"k{number}") for number in range(700)]:
        assert pending.result(60).HasField("grant")
    records = json.loads(etcd.run("etcdctl get --prefix holdfast/default/ --write-out=json"))["kvs"]
    assert 25 <= max(collections.Counter(record["lease"] for record in records).values()) <= 64


def test_waiters_behind_the_etcd_proxy_get_their_own_keys(stack: ExitStack, folder: str) -> None:
    url = start_proxy(stack, folder, stack.enter_context(EtcdGroup(folder)))
    (daemon, holder), (_, rival) = connect(stack, url), connect(stack, url)
    grants = {key: holder.acquire(key, lease=60) for key in "abcdefghijkl"}
    waiting = {key: rival.begin_acquire(key, wait=40) for key in grants}
    for key in grants:
        holder.wait_queue(key, 1)
    for key, grant in grants.items():
        assert not waiting[key].done()
        holder.release(grant)
        assert waiting[key].result(TIMEOUT).grant.fencing_token > grant.fencing_token
    assert "grace period" not in daemon.log.text()


def test_a_restore_is_noticed_behind_the_etcd_proxy_which_keeps_the_connection(stack: ExitStack, folder: str) -> None:
    etcd = stack.enter_context(EtcdGroup(folder))
    url = start_proxy(stack, folder, etcd)
    daemon, client = connect(stack, url)
    etcd.save_snapshot()
    client.acquire("job", lease=60)
    daemon.program.stop()
    etcd.restore_snapshot()
    etcd.run("etcdctl get any", ETCDCTL_ENDPOINTS=url.split("/")[2])
    daemon.program.go_on()
    assert not client.is_granted("job")
    daemon.log.wait_for("has lost data: ", 40)


def test_an_etcd_follower_serves_while_the_leader_reports_no_lease_ages(stack: ExitStack, folder: str) -> None:
    """As during a defragmentation of the leader."""
    asked, over = threading.Event(), threading.Event()

    def stall_lease_requests(chunk: bytes) -> bytes:
        if b"/leases/internal" in chunk:
            asked.set()
            over.wait()
        return chunk

    class Relayed(EtcdGroup):
        def _place(self, _zones: Zones) -> None:
            relays = {port: stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", peer), stall_lease_requests)))
                      for port, (peer,) in self._peers.items()}
            self._advertised = {port: f"http://127.0.0.1:{relay.port}" for port, relay in relays.items()}

    etcd = stack.enter_context(Relayed(folder, members=2))
    stack.callback(over.set)
    daemons, clients = zip(*(connect(stack, f"etcd://127.0.0.1:{port}/holdfast") for port in etcd.members), strict=True)
    for number in range(8):  # half of them are tried at the follower
        clients[number % 2].acquire(f"k{number}", lease=60, wait=20)
        assert not clients[1 - number % 2].is_granted(f"k{number}")
    assert all(daemon.log.text().count("no response from etcd") < 3 for daemon in daemons), "a busy machine explains one or two"
    assert asked.wait(TIMEOUT)


@pytest.mark.parametrize("kind", [EtcdGroup, ZooKeeperGroup])
def test_a_daemon_leaves_the_silent_address_of_a_name(kind: type, stack: ExitStack, folder: str) -> None:
    group = stack.enter_context(kind(folder))
    (port,) = free_ports(1)
    relays = [stack.enter_context(closing(Relay((host, port), ("127.0.0.1", group.members[0])))) for host in ("127.0.0.1", "127.0.0.2")]
    _, client = connect(stack, f"{group.scheme}://localhost:{port}/holdfast", preload(folder, "two_addresses_shim") | {"GRPC_DNS_RESOLVER": "native"})
    max(relays, key=lambda relay: relay.round_trips).silent = True
    keys = (f"k{number}" for number in range(10_000))
    until(lambda: client.is_granted(next(keys)), 40, "the other address is used")
