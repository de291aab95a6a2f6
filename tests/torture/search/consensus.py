# SPDX-License-Identifier: Apache-2.0
"""Three members of etcd or ZooKeeper."""
import functools
import shutil
from typing import ClassVar

from framework.etcd_group import EtcdGroup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until
from framework.zookeeper_group import ZooKeeperGroup
from schedule import NotApplicable, pick


class Consensus:
    WEIGHTS: ClassVar = {"kill": 6, "stall": 5, "restart": 6, "return-alone": 6, "wipe-all": 2, "restore": 6}

    def __init__(self, folder, timeline):
        self._folder, self.timeline = folder, timeline
        self._group = None
        self.wiped_at = []
        self._dead, self._stalled, self._alone = set(), set(), None

    def start(self, _seed, _lease):
        self._group = self.GROUP(self._folder, members=3)
        self.url = self._group.url

    def on_load(self):
        """Each daemon writes after the backup, as its heartbeat would within 5 s."""
        if all(step.operation != "restore" for step in self.sequence):
            return
        self._back_up()
        for member in self.fleet.started():
            with UnaryClient(member.address) as client:
                until(functools.partial(client.is_granted, member.name), TIMEOUT, "the daemon writes")

    def is_available(self):
        """A stalled member counts as an outage, because its daemons need 3 s, half of a lease, to leave it."""
        return not self._stalled and len(self._healthy()) >= 2 and self._leader() is not None

    def heal(self):
        for member in list(self._stalled):
            self._resume(member)
        for member in list(self._dead):
            self._revive(member)

    def close(self):
        if self._group:
            self._group.close()

    def logs(self):
        return {}

    def kill(self, choice):
        member = self._victim(choice)
        self._group.kill(member)
        self._dead.add(member)
        return member

    def stall(self, choice):
        member, seconds = self._victim(choice), (1.0, 2.5, 4.0)[choice // 4]
        self._stalled.add(member)
        self._group.stop(member)
        self.timeline.after(seconds, lambda: self._resume(member))
        return f"{member} for {seconds} s"

    def restart(self, choice):
        member = self.kill(choice)
        self._revive(member)
        return member

    def return_alone(self, choice):
        """A member loses its disk, and returns at its address as a cluster of its own."""
        if self._alone:
            raise NotApplicable
        self._alone = self._victim(choice)
        self._group.wipe(self._alone)
        self._group.start_alone(self._alone)
        return self._alone

    def wipe_all(self, _choice):
        """The cluster is created again, without its data."""
        return self._lose_data(self._group.recreate)

    def restore(self, _choice):
        """All members return with their data from before the first operation."""
        return self._lose_data(self._group.restore)

    def _back_up(self):
        self._group.back_up()

    def _lose_data(self, restart):
        if self._alone:
            raise NotApplicable
        for member in self._group.members:  # first, because they grant until they stop
            self._group.wipe(member)
        self.wiped_at.append(boot_now())
        self._dead.clear()
        self._stalled.clear()
        restart()
        return ""

    def _healthy(self):
        return [member for member in self._group.members if member not in {*self._dead, *self._stalled, self._alone}]

    def _leader(self):
        return self._group.leader(among=self._healthy())

    def _victim(self, choice):
        return choice % 2 and self._leader() or pick(self._healthy(), choice // 2)

    def _resume(self, member):
        if member in self._stalled:
            self._group.go_on(member)
            self._stalled.remove(member)
            self.timeline.note(f"{member} continues")

    def _revive(self, member):
        self._group.start(member)
        self._dead.remove(member)
        self.timeline.note(f"{member} is back")


class Etcd(Consensus):
    GROUP = EtcdGroup

    def restore(self, choice):
        """From copies of the data directories, or from a snapshot. Only etcdutl can raise its revision."""
        if choice % 3 == 0:
            return super().restore(choice)
        bump = choice % 3 == 2 and shutil.which("etcdutl") is not None
        self._lose_data(lambda: self._group.restore_snapshot(bump=bump))
        return "a snapshot" + " with a higher revision" * bump

    def _back_up(self):
        super()._back_up()
        self._group.save_snapshot()


class ZooKeeper(Consensus):
    GROUP = ZooKeeperGroup
