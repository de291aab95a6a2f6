# SPDX-License-Identifier: Apache-2.0
"""What happens to the servers. Each fault returns when another one was the primary or leader."""

from framework.waiting import boot_now, boot_to, until

HOUR = 3600


class Failovers:
    """The primary is killed, every third time stopped until there is another, after `unreplicated` seconds of writes that no replica
    has. The time of day jumps for the daemons meanwhile, and back."""

    def __init__(self, unreplicated):
        self._unreplicated = unreplicated

    def __call__(self, group, side, number):
        primary = group.primary()
        group.cut_replication(primary)
        side.jump_clock((1 + number % 3) * HOUR)
        boot_to(boot_now() + self._unreplicated)
        kills = number % 3 != 2
        if kills:
            group.kill(primary)
        else:
            group.stop(primary)
        group.mend_replication(primary)
        successor = until(group.primary, 20, "another server is the primary")
        announced = boot_now()
        if kills:
            group.start_again(primary, successor)
        else:
            boot_to(boot_now() + 1)
            group.go_on(primary)
            group.wait_whole()
        side.jump_clock(0)
        return announced


class Partitions:
    """The primary and one sentinel are cut off from the others for longer than a lease, and one daemon with them. With `together` a
    replica is, too, and then it leaves the old primary for the new one."""

    def __init__(self, lasts, together=False):
        self._lasts, self._together = lasts, together

    def __call__(self, group, side, number):
        primary = group.primary()
        replicas = [port for port in group.servers if port != primary]
        inside, alone = [primary, *replicas[:self._together]], group.sentinels[:1]
        group.part(inside, alone)
        until(group.primary, 20, "another server is the primary")
        announced = boot_now()
        boot_to(announced + self._lasts)
        if self._together:
            group.join(inside[1:])
            until(lambda: group.clients[group.primary()].info("replication")["connected_slaves"], 30, "the replica changes sides")
            boot_to(boot_now() + 3)
        group.join(inside[:1], alone)
        group.wait_whole()
        return announced


class LeaderDeaths:
    """The leader of an ensemble is killed, every third time stopped until another one leads. The time of day jumps for the daemons
    meanwhile, and back."""

    def __call__(self, group, side, number):
        leader = group.wait_leader()
        side.jump_clock((1 + number % 3) * HOUR)
        kills = number % 3 != 2
        if kills:
            group.kill(leader)
        else:
            group.stop(leader)
        until(lambda: group.leader() not in (None, leader), 40, "another server leads")
        announced = boot_now()
        if kills:
            group.start_again(leader)
        else:
            boot_to(boot_now() + 1)
            group.go_on(leader)
            group.wait_whole()
        side.jump_clock(0)
        return announced
