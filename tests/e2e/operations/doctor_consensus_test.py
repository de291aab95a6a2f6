# SPDX-License-Identifier: Apache-2.0
"""`holdfast doctor` names faults planted in etcd and ZooKeeper, and is quiet without them."""

import subprocess

from framework import wall_clock
from framework.channels import channel_to
from framework.daemon import Daemon
from framework.doctor import assert_names, assert_quiet
from framework.etcd_group import EtcdGroup
from framework.ports import free_ports
from framework.waiting import TIMEOUT
from framework.zookeeper_group import ZooKeeperGroup


def etcdctl(group, *arguments):
    return subprocess.check_output(["etcdctl", f"--endpoints=127.0.0.1:{group.members[0]}", *arguments], text=True, timeout=TIMEOUT)


def test_etcd_without_compaction_or_space(folder, monkeypatch):
    monkeypatch.setenv("ETCD_QUOTA_BACKEND_BYTES", str(8 << 20))
    with EtcdGroup(folder) as group, Daemon(group.url) as daemon:
        assert_quiet(daemon, "etcd-member", "etcd-space", "etcd-cluster-size", "etcd-permissions", "etcd-compaction")
        assert "doctor" not in etcdctl(group, "get", "--prefix", "--keys-only", "holdfast/")
        with channel_to(f"127.0.0.1:{group.members[0]}") as channel:
            put = channel.unary_unary("/etcdserverpb.KV/Put")
            for _ in range(20):
                for call in [put.future(b"\x0a\x01k") for _ in range(500)]:  # field 1: the key
                    call.result(TIMEOUT)
        assert_names(daemon, "warning", "etcd-compaction", "never compacted")
        etcdctl(group, "compact", "10000")
        assert_names(daemon, "ok", "etcd-compaction", "have been compacted")
        group.put({f"ballast-{number}": bytes(1 << 20) for number in range(20)})
        assert_names(daemon, "error", "etcd-space", "NOSPACE")


def test_etcd_permissions(folder):
    with EtcdGroup(folder) as group:
        for command in ("user add root:top", "user add app:s3cret", "role add locks", "user grant-role app locks",
                        "role grant-permission locks --prefix=true readwrite holdfast/", "auth enable"):
            etcdctl(group, *command.split())
        with Daemon(group.url.replace("://", "://app:s3cret@")) as daemon:
            assert_quiet(daemon, "etcd-permissions")
            etcdctl(group, "--user=root:top", "role", "grant-permission", "locks", "--prefix=true", "read", "holdfast/")
            assert "s3cret" not in assert_names(daemon, "error", "etcd-permissions", "holdfast/").text


def test_etcd_members_of_two_clusters_and_a_missing_one(folder):
    with EtcdGroup(folder) as one, EtcdGroup(folder) as two:
        (missing,) = free_ports(1)
        with Daemon(f"etcd://127.0.0.1:{one.members[0]},127.0.0.1:{two.members[0]},127.0.0.1:{missing}/", ready=False) as daemon:
            daemon.log.wait_for("has too few members")
            report = assert_names(daemon, "error", "etcd-split-brain", "2 different clusters")
            assert report.names("warning", "etcd-member", str(missing))


def test_zookeeper(folder):
    with ZooKeeperGroup(folder) as group:
        (port,) = group.members
        clock = wall_clock.WallClock(folder)
        with Daemon(group.url.replace("://", "://app:s3cret@"), env=clock.env) as daemon:
            assert_quiet(daemon, "zookeeper-server", "zookeeper-session-timeout", "zookeeper-connections",
                         "zookeeper-ensemble-size", "zookeeper-acl", "zookeeper-clock")
            clock.jump(300)
            assert_names(daemon, "warning", "zookeeper-clock", "behind")
        with Daemon(group.url.replace("://", "://app:wr0ng@"), ready=False) as daemon:
            assert "wr0ng" not in assert_names(daemon, "error", "zookeeper-acl", "may not read").text
        with Daemon(f"zookeeper://127.0.0.1:{port},127.0.0.1:{free_ports(1)[0]}/other") as daemon:
            assert_names(daemon, "error", "zookeeper-server", "refused")


def test_two_standalone_zookeepers_with_other_settings(folder):
    with ZooKeeperGroup(folder, settings=()) as default, ZooKeeperGroup(folder, settings=("tickTime=100", "4lw.commands.whitelist=*")) as hasty:
        with Daemon(f"zookeeper://127.0.0.1:{default.members[0]},127.0.0.1:{hasty.members[0]}/", ready=False) as daemon:
            report = assert_names(daemon, "error", "zookeeper-split-brain", "standalone")
    assert report.names("warning", "zookeeper-session-timeout", "to 2000ms")
    assert report.names("skipped", "zookeeper-session-timeout", "`conf` is not permitted")
