# SPDX-License-Identifier: Apache-2.0
"""etcd and ZooKeeper that lose data: one member that returns as its own cluster, or all of them."""
import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import stays, until
from framework.zookeeper_group import ZooKeeperGroup

pytestmark = pytest.mark.parametrize("kind", [EtcdGroup, ZooKeeperGroup])


def refusal(client, key):
    try:
        return outcome(client.try_acquire(key))
    except Refused as refused:
        return refused.reason


def test_no_daemon_follows_a_member_that_returns_as_its_own_cluster(kind, folder):
    with kind(folder, members=3) as group, Daemon(group.url) as running, UnaryClient(running.address) as client:
        client.acquire("job", lease=60)
        odd, *others = group.members
        group.wipe(odd)
        group.start_alone(odd)
        for member in others:  # so that only the odd one responds
            group.kill(member)
        with Daemon(group.url, ready=False) as new, UnaryClient(new.address) as other:
            running.log.wait_for("belongs to another cluster", 40)
            new.log.wait_for("has too few members", 40)
            assert not client.is_granted("job") and not other.is_granted("job")
            for member in others:
                group.start(member)
            for one in (client, other):
                until(lambda one=one: refusal(one, "job") == "BUSY", 40, "the real cluster is used again")


def test_a_store_that_comes_back_empty_has_a_grace_period_for_all_daemons(kind, folder):
    with kind(folder) as group, Daemon(group.url) as daemon, UnaryClient(daemon.address) as client, \
            RawSession(daemon.address) as session:
        for _ in range(50):
            client.release(client.acquire("raises the revision"))
        hold = session.acquire("k")
        group.recreate()
        assert "error" in daemon.log.wait_for("has lost data: ", 40).lower()
        until(lambda: refusal(client, "free") == "GRACE_PERIOD" and client.inspect("k").holders, 20, "the lock is reclaimed")
        with Daemon(group.url, ready=False) as new, UnaryClient(new.address) as other:
            new.log.wait_for("grace period")
            assert refusal(other, "free") == "GRACE_PERIOD"
            assert holdfast(new.address, "end-grace", "--note=all are back").returncode == 0
            until(lambda: client.is_granted("free"), 20, "the grace period has ended for both")
            assert refusal(other, "k") == "BUSY" and hold.is_valid()
            session.release(hold)
            other.acquire("k")


def test_a_daemon_that_missed_the_loss_gives_a_held_key_back_to_its_holder(kind, folder):
    with kind(folder) as group, Daemon(group.url) as old, UnaryClient(old.address) as client, \
            RawSession(old.address, ttl=60, lease=60) as session:
        for _ in range(50):
            client.release(client.acquire("raises the revision"))
        first = session.acquire("k")
        old.program.stop()  # so that it reports the loss after the second grant
        group.recreate()
        with Daemon(group.url) as new, RawSession(new.address) as rival:
            second = rival.acquire("k")
            old.program.go_on()
            assert rival.wait_lost(second, 40) == "STORE_LOST_IT"
            assert second.token < first.token and first.is_valid()
            assert [holder.fencing_token for holder in client.inspect("k").holders] == [first.token]


def test_the_grace_period_ends_by_itself_and_leaves_no_record(kind, folder):
    with kind(folder) as group, Daemon(group.url, "--max-lease=3s") as daemon, UnaryClient(daemon.address) as client:
        for _ in range(50):
            client.release(client.acquire("raises the revision"))
        group.recreate()
        daemon.log.wait_for("grace period has ended", 60)
        client.release(client.acquire("k"))
        with Daemon(group.url) as new:
            assert "grace period" not in new.log.text()


def test_an_idle_daemon_notices_the_restore_of_a_backup_that_is_newer_than_its_own_writes(kind, folder):
    with kind(folder) as group, Daemon(group.url) as idle, UnaryClient(idle.address) as rival:
        with Daemon(group.url) as busy, UnaryClient(busy.address) as holder:
            group.back_up()
            for _ in range(50):
                holder.release(holder.acquire("raises the revision"))
            holder.acquire("job", lease=60)
        if kind is ZooKeeperGroup:  # there a daemon learns the revision from its next write
            group.wait_for_change("/holdfast/clock", 60)
        stays(lambda: "lost data" not in idle.log.text(), 12, "the idle daemon follows the revision")
        group.restore()
        idle.log.wait_for("has lost data: ", 40)
        until(lambda: refusal(rival, "job") == "GRACE_PERIOD", 20, "a grace period begins")


def test_a_restore_is_noticed_although_the_revision_has_risen_and_a_restart_is_no_loss(kind: type, folder: str) -> None:
    with kind(folder) as group, Daemon(group.url) as daemon, UnaryClient(daemon.address) as client:
        group.kill(group.members[0])
        group.start_again(group.members[0])
        until(lambda: client.is_granted("after the restart"), 40, "grants resume")
        assert "lost data" not in daemon.log.text()
        group.back_up()
        client.acquire("job", lease=60)
        daemon.program.stop()
        group.restore()
        group.wait_whole()
        group.put({f"/of-another-program-{number}": b"" for number in range(30)})
        daemon.program.go_on()
        daemon.log.wait_for("has lost data: ", 40)
        until(lambda: refusal(client, "job") == "GRACE_PERIOD", 20, "a grace period begins")
