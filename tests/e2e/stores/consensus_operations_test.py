# SPDX-License-Identifier: Apache-2.0
"""What Holdfast keeps in ZooKeeper is bounded, and it survives routine operations on etcd."""

import pathlib
import struct
import subprocess
import zlib

import pytest
from holdfast.v1 import types_pb2
from kazoo.client import KazooClient

from framework.cli import start_holdfast
from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.raw_session import RawSession
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until
from framework.zookeeper_group import ZooKeeperGroup


@pytest.fixture
def zookeeper(folder):
    with ZooKeeperGroup(folder) as group:
        yield group


def lock_until_seen(client, watch, key):
    def seen():
        client.release(client.acquire(key))
        return key in watch.out.text()

    until(seen, 30, f"the watcher sees {key}")


def test_event_nodes_fit_into_the_transaction_that_ends_the_session(zookeeper):
    padding = "x" * 480
    with Daemon(zookeeper.url + padding) as daemon, UnaryClient(daemon.address) as client:
        with start_holdfast(daemon.address, "watch") as watch, RawSession(daemon.address, ttl=60, lease=60) as session:
            lock_until_seen(client, watch, "first")
            for pending in [session.begin_acquire(f"k{i}") for i in range(1500)]:
                assert pending.result(60).HasField("grant")
            lock_until_seen(client, watch, "last")
            assert zookeeper.metric("ephemerals_count") * len(padding) < 300_000


def test_released_keys_leave_no_watches(zookeeper):
    with Daemon(zookeeper.url) as one, Daemon(zookeeper.url) as two:
        with UnaryClient(one.address) as client, UnaryClient(two.address) as other:
            grants = [client.acquire(f"k{i}") for i in range(40)]
            until(lambda: zookeeper.metric("watch_count") >= 40, TIMEOUT, "held keys are watched")
            for i, grant in enumerate(grants):
                (client, other)[i % 2].release(grant)
            # Each daemon keeps one on the audience and one on the grace record.
            until(lambda: zookeeper.metric("watch_count") <= 4, 10, "the watches are removed")


def test_locks_and_events_outlive_the_parent_node_of_events(zookeeper):
    with Daemon(zookeeper.url) as daemon, UnaryClient(daemon.address) as client:
        with start_holdfast(daemon.address, "watch") as watch:
            lock_until_seen(client, watch, "first")
            zookeeper.delete("/holdfast/news")
            lock_until_seen(client, watch, "second")


def set_event_counter(zookeeper, folder, value):
    """No request sets it, so this edits a creation in the stopped server's transaction log."""
    port = zookeeper.members[0]
    client = KazooClient(f"127.0.0.1:{port}")
    client.start(15)
    client.ensure_path("/holdfast/news/seed")
    client.stop()
    zookeeper.kill(port)
    (path,) = pathlib.Path(folder).rglob("log.*")
    log = bytearray(path.read_bytes())
    name = log.index(b"/holdfast/news/seed")
    struct.pack_into(">i", log, log.index(b"anyone\0", name) + len(b"anyone\0"), value)
    start = name - 36  # the transaction's header and the length of the name
    (length,) = struct.unpack_from(">i", log, start - 4)
    struct.pack_into(">q", log, start - 12, zlib.adler32(log[start : start + length]))
    path.write_bytes(log)
    zookeeper.start_again(port)


def test_locks_and_events_outlive_the_sequence_counter(zookeeper, folder):
    set_event_counter(zookeeper, folder, 2**31 - 3)
    with Daemon(zookeeper.url) as daemon, UnaryClient(daemon.address) as client:
        with start_holdfast(daemon.address, "watch") as watch:
            for key in ("first", "second", "third"):
                lock_until_seen(client, watch, key)


def test_a_large_record_takes_no_more_readers_and_keeps_serving_its_own(zookeeper):
    with Daemon(zookeeper.url) as daemon, UnaryClient(daemon.address) as client:
        grants = []
        with pytest.raises(Refused, match="maximum record size"):
            while len(grants) < 260:
                grants.append(client.acquire("k", mode=types_pb2.MODE_SHARED, note="n" * 1024, lease=60))
        client.renew(grants[-1])
        client.release(grants[-1])


def test_enabling_etcd_authentication_costs_no_lock(folder):
    with EtcdGroup(folder) as etcd:

        def etcdctl(words):
            subprocess.run(["etcdctl", f"--endpoints=127.0.0.1:{etcd.members[0]}", *words.split()], check=True)

        etcdctl("user add root:secret")
        etcdctl("user grant-role root root")
        with Daemon(etcd.url.replace("//", "//root:secret@")) as daemon, RawSession(daemon.address) as session:
            hold = session.acquire("held", lease=4)
            etcdctl("auth enable")
            with UnaryClient(daemon.address) as client, start_holdfast(daemon.address, "watch") as watch:
                lock_until_seen(client, watch, "after")
            stays(hold.is_valid, 4, "the lock is renewed")
