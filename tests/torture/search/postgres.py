# SPDX-License-Identifier: Apache-2.0
"""A PostgreSQL primary with two standbys."""
from contextlib import suppress
from typing import ClassVar

import psycopg2

from framework.postgres_backup import BACKUPS, BaseBackup, Dump
from framework.postgres_server import PgBouncer, PostgresServer, url_of
from framework.waiting import boot_now
from schedule import NotApplicable, pick


class Postgres:
    """Replication is asynchronous, and the daemons' URL lists all three servers."""
    WEIGHTS: ClassVar = {"crash": 4, "restart": 2, "stall": 3, "drop-connections": 2, "promote": 10, "promote-stale": 4,
                         "switchover": 6, "unknown-daemon": 4, "registrations-age": 3, "restore": 5}
    daemon_options: tuple[str, ...] = ()

    def __init__(self, _folder, timeline):
        self.timeline = timeline
        self.wiped_at = []
        self._primary = None
        self._standbys = []
        self._servers = []  # all that there have been
        self._stalled = self._restoring = False

    def start(self, _seed, _lease):
        # The daemons must not depend on the server's default.
        self._primary = PostgresServer("synchronous_commit = off")
        self._servers.append(self._primary)
        for _ in range(2):
            self._add_standby(None)
        self.url = url_of(*self._servers)

    def on_load(self):
        pass

    def is_available(self):
        with suppress(psycopg2.Error):
            return not (self._stalled or self._restoring) and not self._primary.value("SELECT pg_is_in_recovery()")
        return False

    def heal(self):
        self._resume()

    def close(self):
        for server in self._servers:
            server.close()

    def logs(self):
        return {server.name: server.program.err.text() for server in self._servers}

    def crash(self, choice):
        self._resume()
        self._primary.crash()
        self.timeline.run((0, 1)[choice % 2])
        self._primary.start()
        return "and has recovered"

    def restart(self, _choice):
        self._resume()
        self._primary.shut_down()
        self._primary.start()
        return "is done"

    def stall(self, choice):
        if self._stalled:
            raise NotApplicable
        seconds = (1.0, 2.5, 4.0)[choice // 4]
        self._stalled = True
        self._primary.stall()
        self.timeline.after(seconds, self._resume)
        return f"for {seconds} s"

    def drop_connections(self, _choice):
        self._resume()
        return len(self._primary.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                                     "WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"))

    def registrations_age(self, choice):
        """A sweep finds the daemons silent, as it does after an outage of 25 s or of an hour."""
        self._resume()
        age = ("25 s", "1 hour")[choice % 2]
        self._primary.sql("SET LOCAL synchronous_commit = local; UPDATE holdfast.state SET swept_at = '-infinity';"
                          "UPDATE holdfast.daemons SET seen_at = now() - %s::interval; SELECT holdfast.sweep(0)", age)
        return f"by {age}"

    def promote(self, choice):
        """The primary crashes, and a standby takes over that lacks its last writes."""
        successor, lag = self._candidate(choice), (0, 0.3, 1.5)[choice // 4]
        self._resume()
        if lag:
            successor.follow(None)
            self.timeline.run(lag)
        self._primary.crash()
        self._hand_over(successor)
        return f"{successor.name}, {lag} s behind"

    def promote_stale(self, _choice):
        """A standby that has missed the last promotion takes over. It is also what a restore to a point in time leaves."""
        stale = self._standbys[0]
        self._resume()
        stale.follow(None)
        self._primary.crash()
        self._hand_over(self._standbys[1], keep=stale)
        self.timeline.run(1.5)
        self._resume()
        self._primary.crash()
        self._hand_over(stale)
        return stale.name

    def switchover(self, choice):
        successor = self._candidate(choice)
        self._resume()
        self._primary.shut_down()
        self._hand_over(successor)
        return successor.name

    def unknown_daemon(self, choice):
        """The promoted standby has every write, except those of a daemon that no other has seen."""
        successor, seconds = self._candidate(choice), (1.5, 2.5, 8)[choice // 4]

        def detach():
            self.timeline.run(0.2)
            successor.follow(None)

        def fail_over(resume):
            self._primary.crash()
            self._hand_over(successor, then=resume)

        self._resume()
        self.fleet.serve_alone(seconds, detach, fail_over)
        return f"ran for {seconds} s"

    def restore(self, choice):
        """The primary goes back to a backup, after which each running daemon has written."""
        way = pick(BACKUPS, choice)
        self._resume()
        backup = way(self._primary)
        taken = self._primary.value("SELECT now()")
        self.timeline.run(10, until=lambda: self._primary.value("SELECT min(seen_at) > %s FROM holdfast.daemons", taken))
        self.timeline.run(1.5)
        self._restoring = True
        backup.restore()
        if way is BaseBackup or (way is not Dump and self.daemon_options):  # a new daemon sees a crash, or a safe promotion
            self.wiped_at.append(boot_now())
        if way is not Dump:
            self._rebuild_standbys()
        self._restoring = False
        return way.__name__

    def _rebuild_standbys(self):
        former, self._standbys = self._standbys, []
        for server in former:
            server.close()
            self._add_standby(server.port)

    def _candidate(self, choice):
        return pick(self._standbys, choice)

    def _hand_over(self, successor, keep=None, then=lambda: None):
        """The other servers are rebuilt as standbys of the successor, except `keep`."""
        others = [server for server in (self._primary, *self._standbys) if server not in (successor, keep)]
        successor.promote()
        self._primary, self._standbys = successor, [keep] if keep else []
        self._on_promoted()
        then()
        for server in others:
            server.close()
            self._add_standby(server.port)

    def _on_promoted(self):
        self.timeline.note(f"{self._primary.name} is the primary")

    def _add_standby(self, port):
        self._standbys.append(PostgresServer(standby_of=self._primary, port=port, name=f"server{len(self._servers)}"))
        self._servers.append(self._standbys[-1])

    def _resume(self):
        if self._stalled:
            self._primary.go_on()
            self._stalled = False
            self.timeline.note("the primary continues")


class SynchronousPostgres(Postgres):
    """One standby is synchronous. In odd seeds the daemons have acked:1, and only that standby is promoted. In even ones
    the other may be, so the daemons have to find out what is lost."""
    WEIGHTS: ClassVar = {**Postgres.WEIGHTS, "promote-stale": 2, "standby-stalls": 3, "promote-dropped": 3, "slow-failover": 4}
    del WEIGHTS["unknown-daemon"]  # a documented limit of promoting the wrong standby

    def start(self, seed, lease):
        super().start(seed, lease)
        self.daemon_options = ("--replication=acked:1",) if seed % 2 else ()
        self._primary.require(self._standbys[0])
        self._blocked = False

    def is_available(self):
        return not self._blocked and super().is_available()

    def promote(self, choice):
        self._blocked = self._candidate(choice) is self._standbys[0] and choice >= 4
        return super().promote(choice)

    def promote_stale(self, choice):
        if self.daemon_options:
            raise NotApplicable
        return super().promote_stale(choice)

    def promote_dropped(self, _choice):
        """The primary goes on without its synchronous standby, which is promoted all the same."""
        if self.daemon_options:
            raise NotApplicable
        self._resume()
        self._standbys[0].follow(None)
        self._primary.require()
        return super().promote(8)

    def slow_failover(self, choice):
        """The wrong standby is promoted so late that a new daemon, which connects first, finds all others silent."""
        members = self.fleet.started()
        if self.daemon_options or any(member.busy for member in members) or all(member.lives for member in self.fleet.members):
            raise NotApplicable
        successor = self._standbys[1]
        self._resume()
        successor.follow(None)
        self.timeline.run(1.5)
        self._primary.crash()
        for member in members:
            member.lives[-1].program.stop()

        def sweep_first():
            self._blocked = True
            self.fleet.daemon_joins(0)
            self.timeline.run(3, until=lambda: successor.value("SELECT holdfast.in_grace()"))
            self.registrations_age(choice)
            for member in members:
                member.lives[-1].program.go_on()
            self.timeline.note("the daemons continue")
            self._blocked = False

        self._hand_over(successor, then=sweep_first)
        return successor.name

    def standby_stalls(self, choice):
        self._blocked, seconds = True, (1.0, 2.5, 4.0)[choice // 4]
        self._standbys[0].stall()
        self.timeline.run(seconds)
        self._standbys[0].go_on()
        self._blocked = False
        return f"for {seconds} s"

    def _rebuild_standbys(self):
        super()._rebuild_standbys()
        self._primary.require(self._standbys[0])

    def _candidate(self, choice):
        return self._standbys[0] if self.daemon_options else super()._candidate(choice)

    def _hand_over(self, successor, keep=None, then=lambda: None):
        # With acked:1, the successor refuses grants until it has a synchronous standby of its own.
        self._blocked = bool(self.daemon_options)
        super()._hand_over(successor, keep, then)
        if not keep:
            self._primary.require(self._standbys[0])
        self._blocked = False


class PooledPostgres(Postgres):
    """PgBouncer is in front, and the daemons' connections to it outlive the servers."""
    WEIGHTS: ClassVar = {**Postgres.WEIGHTS, "pooler-restarts": 6}
    _pooler = None

    def start(self, seed, lease):
        super().start(seed, lease)
        self._pooler = PgBouncer(self._primary)
        self.url = self._pooler.url

    def is_available(self):
        return super().is_available() and self._pooler.answers()

    def close(self):
        if self._pooler:
            self._pooler.close()
        super().close()

    def pooler_restarts(self, choice):
        self._pooler.crash()
        self.timeline.run((0, 1)[choice % 2])
        self._pooler.start()
        return "is done"

    def _on_promoted(self):
        self._pooler.point_at(self._primary)
        super()._on_promoted()
