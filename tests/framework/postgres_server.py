# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL servers and PgBouncer on loopback. The superuser `holdfast` needs no password."""

import glob
import os
import shutil
import signal
import subprocess
import tempfile
from collections import defaultdict
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import psycopg2

from framework.ports import free_ports
from framework.process import Program
from framework.waiting import TIMEOUT, until
from framework.zones import NO_ZONES

# Both programs refuse to run as root.
_AS_USER = ["setpriv", "--pdeathsig=QUIT", *(["--reuid=nobody", "--regid=nogroup", "--clear-groups"] if os.geteuid() == 0 else [])]



def program(name):
    """Of the server on PATH, or else of Debian's."""
    server = shutil.which("postgres") or max(glob.glob("/usr/lib/postgresql/*/bin/postgres"))
    return str(Path(server).resolve().with_name(name))


def url_of(*servers, user="holdfast", query=""):
    return f"postgresql://{user}@{','.join(f'127.0.0.1:{server.port}' for server in servers)}/postgres{query and '?'}{query}"


def give_to_server(path):
    if os.geteuid() == 0:
        shutil.chown(path, "nobody", "nogroup")
    return path


def _new_folder():
    # TMPDIR may be closed to other users.
    return give_to_server(Path(tempfile.mkdtemp(prefix="holdfast-postgres-", dir="/tmp")))


@contextmanager
def reusing_initdb():
    """Inside the block, a new primary copies an earlier result of initdb, which costs a tenth of running it."""
    PostgresServer.templates = templates = _Templates()
    try:
        yield
    finally:
        PostgresServer.templates = None
        shutil.rmtree(templates.folder, ignore_errors=True)


class _Templates:
    """Each serves one open server at a time, because daemons tell servers apart by the system identifier that initdb chose."""

    def __init__(self):
        self.folder = _new_folder()
        self.free = defaultdict(list)  # by initdb's command


class _Endpoint:
    def __init__(self, port):
        self.port = port or free_ports(1)[0]
        self.folder = _new_folder()
        self.program = None

    @property
    def url(self):
        return url_of(self)

    def connect(self, user="holdfast"):
        return psycopg2.connect(host="127.0.0.1", port=self.port, user=user, dbname="postgres", connect_timeout=10)

    def sql(self, statement, *parameters, user="holdfast"):
        """The rows, if it has any."""
        with closing(self.connect(user)) as connection, connection.cursor() as cursor:
            connection.autocommit = True
            cursor.execute(statement, parameters or None)
            return cursor.fetchall() if cursor.description is not None else None

    def value(self, statement, *parameters):
        return self.sql(statement, *parameters)[0][0]

    def last_event(self):
        """Counts the watch events and other entries that were put into inboxes."""
        return self.value("SELECT coalesce(pg_sequence_last_value('holdfast.inbox_ids'), 0)")

    def answers(self):
        with suppress(psycopg2.Error):
            return self.value("SELECT true")
        return False

    def close(self):
        self.crash()
        shutil.rmtree(self.folder, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class PostgresServer(_Endpoint):
    """A new primary, or a standby of `standby_of` that has caught up. `settings` are lines of postgresql.conf. Small WAL
    segments make it start faster, and checkpoint more often."""

    templates = None  # see reusing_initdb()

    def __init__(self, *settings, standby_of=None, port=None, name="standby", wal_segment_mb=1, zones=NO_ZONES, zone=0):
        super().__init__(port)
        self._env = zones.place(zone, self.port)
        self.data, self.name, self._exits = self.folder / "data", name, ExitStack()
        if standby_of:
            self.run("pg_basebackup", "--no-sync", "--checkpoint=fast", "--pgdata", self.data, "--dbname", standby_of.url)
            (self.data / "postgresql.auto.conf").write_text(f"primary_conninfo = '{self._conninfo(standby_of)}'\n")
            (self.data / "standby.signal").touch()
        else:
            self._create(wal_segment_mb)
            # A killed process leaves its writes with the kernel, so nothing needs to reach the disk.
            settings = ("listen_addresses = '127.0.0.1'", "unix_socket_directories = ''", "fsync = off", "shared_buffers = 32MB",
                        "wal_keep_size = 256MB", "wal_retrieve_retry_interval = 100ms", *settings)
        with (self.data / "postgresql.conf").open("a") as file:
            file.writelines(f"{line}\n" for line in settings)
        self.start()
        if standby_of:
            until(lambda: standby_of.value("SELECT count(*) FROM pg_stat_replication WHERE application_name = %s AND state = 'streaming'",
                                           name), TIMEOUT, "the standby streams")

    def close(self):
        super().close()
        self._exits.close()

    def start(self):
        self.program = Program([*_AS_USER, program("postgres"), "-D", self.data, f"--port={self.port}"], env=self._env, dies_with_us=False)
        until(lambda: self.program.process.poll() is not None or self.answers(), TIMEOUT, "PostgreSQL answers")
        assert self.program.process.poll() is None, self.program.err.wait_end()

    def crash(self):
        """Stops it without a checkpoint, and drops what it has not written yet."""
        self._end(signal.SIGQUIT)

    def shut_down(self):
        self._end(signal.SIGINT)

    def stall(self):
        self._signal_all(signal.SIGSTOP)

    def go_on(self):
        self._signal_all(signal.SIGCONT)

    def set(self, name, value):
        self.sql(f"ALTER SYSTEM SET {name} = %s", value)
        self.sql("SELECT pg_reload_conf()")
        until(lambda: self.value("SELECT current_setting(%s)", name) == value, TIMEOUT, f"{name} is {value}")

    def require(self, *standbys):
        """From now on a commit waits for all of these."""
        self.set("synchronous_standby_names", f"FIRST {len(standbys)} ({', '.join(one.name for one in standbys)})" if standbys else "")
        until(lambda: self.value("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == len(standbys), TIMEOUT,
              "the standbys are synchronous")

    def follow(self, primary):
        """With None, this standby gets nothing more."""
        self.set("primary_conninfo", self._conninfo(primary) if primary else "")
        if not primary:
            until(lambda: not self.sql("SELECT FROM pg_stat_wal_receiver"), TIMEOUT, "replication has stopped")

    def catch_up(self, primary):
        position = primary.value("SELECT pg_current_wal_flush_lsn()")
        until(lambda: self.value("SELECT pg_last_wal_replay_lsn() >= %s", position), TIMEOUT, "the standby has caught up")

    def promote(self):
        assert self.value("SELECT pg_promote()")

    def run(self, name, *arguments, stdin=""):
        """One of the server's programs. Returns its output."""
        done = subprocess.run([*_AS_USER, program(name), *arguments], cwd=self.folder, input=stdin, capture_output=True, text=True,
                              timeout=120, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def _create(self, wal_segment_mb):
        arguments = ("--no-sync", "--auth=trust", "--username=holdfast", "--locale=C", "--encoding=UTF8", f"--wal-segsize={wal_segment_mb}")
        if not self.templates:
            self.run("initdb", *arguments, self.data)
            return
        free = self.templates.free[program("initdb"), *arguments]
        template = free.pop(0) if free else self.templates.folder / self.folder.name
        if not template.exists():
            self.run("initdb", *arguments, template)
        self._exits.callback(free.append, template)
        subprocess.run(["cp", "-a", template, self.data], check=True)

    def _conninfo(self, primary):
        return f"host=127.0.0.1 port={primary.port} user=holdfast application_name={self.name}"

    def _end(self, number):
        if self.program and self.program.process.poll() is None:
            self.program.signal(number)
            self.go_on()
            self.program.wait()

    def _signal_all(self, number):
        self.program.signal(number)
        for stat in glob.glob("/proc/[0-9]*/stat"):
            with suppress(OSError):
                if int(Path(stat).read_text().rpartition(")")[2].split()[1]) == self.program.pid:
                    os.kill(int(Path(stat).parent.name), number)


class PgBouncer(_Endpoint):
    """In transaction mode."""
    POOL_SIZE = 3

    def __init__(self, server):
        super().__init__(None)
        (self.folder / "users").write_text('"holdfast" ""\n')
        self._configure(server)
        self.start()

    def start(self):
        self.program = Program([*_AS_USER, "setpriv", "--pdeathsig=KILL", shutil.which("pgbouncer") or "/usr/sbin/pgbouncer",
                                self.folder / "pgbouncer.ini"], dies_with_us=False)  # it ignores SIGQUIT
        self.program.err.wait_for("process up")

    def crash(self):
        if self.program:
            self.program.kill()

    def point_at(self, server):
        """Its clients stay connected."""
        self._configure(server)
        self.program.signal(signal.SIGHUP)

    def _configure(self, server):
        (self.folder / "pgbouncer.ini").write_text(f"""
[databases]
postgres = host=127.0.0.1 port={server.port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {self.port}
unix_socket_dir =
auth_type = trust
auth_file = {self.folder}/users
pool_mode = transaction
default_pool_size = {self.POOL_SIZE}
server_round_robin = 1
server_login_retry = 0.2
""")
