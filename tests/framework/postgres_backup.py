# SPDX-License-Identifier: Apache-2.0
"""Backs up a running PostgreSQL server and restores it in place, in the ways of PostgreSQL's manual."""

import shutil
import uuid

from framework.postgres_server import PostgresServer
from framework.waiting import TIMEOUT, until


class Dump:
    """pg_dump and pg_restore, by the role in `url`. The server keeps running."""

    def __init__(self, server: PostgresServer, url: str = "") -> None:
        self._server, self._url, self._file = server, url or server.url, server.folder / uuid.uuid4().hex
        server.run("pg_dump", "--format=custom", "--no-sync", "--file", self._file, self._url)

    def restore(self) -> None:
        until(self._try_restore, TIMEOUT, "the restore does not deadlock with a daemon")

    def _try_restore(self) -> bool:
        try:
            self._server.run("pg_restore", "--clean", "--single-transaction", "--dbname", self._url, self._file)
        except AssertionError as error:
            if "deadlock detected" not in str(error):
                raise
            return False
        return True


class BaseBackup:
    """pg_basebackup. The restored server keeps its timeline, and has no standbys."""

    def __init__(self, server: PostgresServer) -> None:
        self._server, self._copy = server, server.folder / uuid.uuid4().hex
        server.run("pg_basebackup", "--no-sync", "--checkpoint=fast", "--pgdata", self._copy, "--dbname", server.url)
        (self._copy / "postgresql.auto.conf").write_text("")

    def restore(self) -> None:
        self._server.shut_down()
        (self._server.data / "pg_wal").rename(f"{self._copy}.wal")
        shutil.rmtree(self._server.data)
        self._copy.rename(self._server.data)
        self._server.start()
        until(lambda: not self._server.value("SELECT pg_is_in_recovery()"), TIMEOUT, "the recovery ends")


class PointInTime(BaseBackup):
    """A base backup, and the log up to a restore point after it. The restored server begins a new timeline."""

    def __init__(self, server: PostgresServer) -> None:
        super().__init__(server)
        server.sql("SELECT pg_create_restore_point(%s)", self._copy.name)
        (self._copy / "recovery.signal").touch()
        (self._copy / "postgresql.auto.conf").write_text(
            f"restore_command = 'cp {self._copy}.wal/%f %p'\nrecovery_target_name = '{self._copy.name}'\nrecovery_target_action = promote\n")


BACKUPS = (Dump, BaseBackup, PointInTime)
