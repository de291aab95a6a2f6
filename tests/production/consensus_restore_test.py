# SPDX-License-Identifier: Apache-2.0
"""Three members of etcd and of ZooKeeper through backups, restarts and restores. The daemons have the documented user."""

import os
import pathlib
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest

from framework import ROOT
from framework.consensus_group import ConsensusGroup
from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, until
from framework.zones import NO_ZONES, Zones
from framework.zookeeper_group import SAMPLE_SETTINGS, ZooKeeperGroup
from orders import Orders

MAX_LEASE = 60
RENEWAL = 10

# A way to restore makes its backup, yields, and then restores it.
Way = Callable[..., Iterator[None]]
Start = Callable[..., ConsensusGroup]


def data_directories(group: ConsensusGroup, _folder: str) -> Iterator[None]:
    yield group.back_up()
    group.restore()


def snapshot(etcd: EtcdGroup, _folder: str) -> Iterator[None]:
    yield etcd.save_snapshot()
    etcd.restore_snapshot()


def snapshot_with_a_higher_revision(etcd: EtcdGroup, _folder: str) -> Iterator[None]:
    yield etcd.save_snapshot()
    etcd.restore_snapshot(bump=True)


def snapshot_with_another_token(etcd: EtcdGroup, _folder: str) -> Iterator[None]:
    yield etcd.save_snapshot()
    etcd.restore_snapshot("--initial-cluster-token=another")


def database_file(etcd: EtcdGroup, folder: str) -> Iterator[None]:
    yield etcd.back_up()
    shutil.copy(f"{folder}/etcd-{etcd.members[0]}.backup/member/snap/db", f"{folder}/snapshot.db")
    etcd.restore_snapshot("--skip-hash-check", bump=True)


def lagging_member_as_a_new_cluster(etcd: EtcdGroup, _folder: str) -> Iterator[None]:
    survivor, *others = etcd.members
    yield etcd.kill(survivor)
    for member in others:
        etcd.kill(member)
    etcd.flags = ["--force-new-cluster"]
    etcd.start(survivor)


def snapshots_without_logs(zookeeper: ZooKeeperGroup, folder: str) -> Iterator[None]:
    restart_all(zookeeper)  # which writes a snapshot
    yield zookeeper.back_up()
    for log in pathlib.Path(folder).glob("*.backup/version-2/log.*"):
        log.unlink()
    zookeeper.restore()


def restart_all(group: ConsensusGroup) -> None:
    for member in group.members:
        group.kill(member)
    for member in group.members:
        group.start(member)
    group.wait_whole()


@pytest.fixture
def start(stack: ExitStack, folder: str, monkeypatch: pytest.MonkeyPatch) -> Start:
    def start_group(store: str, zones: Zones = NO_ZONES) -> ConsensusGroup:
        if store == "zookeeper":
            return stack.enter_context(ZooKeeperGroup(folder, 3, SAMPLE_SETTINGS, zones))
        if not shutil.which("etcdutl"):
            monkeypatch.setenv("PATH", subprocess.check_output([ROOT / "scripts/install-tool", "etcd-3.5"], text=True).strip(), prepend=os.pathsep)
        monkeypatch.setenv("ETCD_AUTO_COMPACTION_MODE", "periodic")
        monkeypatch.setenv("ETCD_AUTO_COMPACTION_RETENTION", "5m")
        return stack.enter_context(EtcdGroup(folder, 3, zones))

    return start_group


@pytest.mark.parametrize(("store", "way"), [
    ("zookeeper", data_directories), ("zookeeper", snapshots_without_logs),
    ("etcd", data_directories), ("etcd", snapshot), ("etcd", snapshot_with_a_higher_revision), ("etcd", snapshot_with_another_token),
    ("etcd", database_file), ("etcd", lagging_member_as_a_new_cluster)])
def test_a_running_daemon_notices_a_restore(store: str, way: Way, start: Start, folder: str) -> None:
    group = start(store)
    with Daemon(group.require_login()) as daemon, UnaryClient(daemon.address) as client:
        steps = way(group, folder)
        next(steps)
        client.acquire("job", lease=MAX_LEASE, wait=TIMEOUT)
        assert "lost data" not in daemon.log.text()
        next(steps, None)
        daemon.log.wait_for("belongs to another cluster" if way is snapshot_with_another_token else "grace period", MAX_LEASE)
        assert not client.is_granted("job")


@pytest.mark.parametrize(("store", "way"), [("zookeeper", data_directories), ("etcd", snapshot_with_a_higher_revision)])
def test_orders_never_overlap(store: str, way: Way, start: Start, stack: ExitStack, folder: str, zones: Zones, report: Callable[..., None]) -> None:
    group = start(store, zones)
    orders = Orders.on_holdfast(stack, zones, group.require_login())

    def await_orders(within: float) -> None:
        since = boot_now()
        until(lambda: orders.has_order_since(since), within, "orders are handled")

    await_orders(TIMEOUT)
    steps = way(group, folder)
    next(steps)  # most jobs begin later, so the backup lacks their locks
    until(orders.runs_every_job, TIMEOUT, "the jobs run")
    for member in group.members:
        group.kill(member)
        group.start_again(member)
        await_orders(MAX_LEASE / 2)  # too short for a grace period
    next(steps, None)
    await_orders(MAX_LEASE + 2 * TIMEOUT)
    boot_to(boot_now() + RENEWAL + 5)  # by then, each holder has found out whether it still holds
    until(orders.runs_every_job, TIMEOUT, "the jobs run again")

    orders.stop()
    figures = orders.figures()
    report("Holdfast", **figures._asdict())
    assert figures.overlaps == 0
    assert figures.seconds_without_grants >= MAX_LEASE, "the restore starts a grace period"
    assert store == "zookeeper" or orders.tokens_increase()
