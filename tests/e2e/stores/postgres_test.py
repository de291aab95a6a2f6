# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL as a store: its set-up, its errors, and what it asks of the server."""

import itertools
import os
import pathlib
import shutil
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from framework.certificates import Authority
from framework.daemon import BIN, Daemon
from framework.doctor import Report, assert_names
from framework.postgres_server import PgBouncer, PostgresServer, give_to_server, url_of
from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until

_schemas = (f"test{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def server():
    with PostgresServer() as running:
        yield running


@pytest.fixture
def schema():
    return next(_schemas)


@pytest.fixture
def url(server, schema):
    return url_of(server, query=f"schema={schema}")


def start(stack, url, *options, **fields):
    daemon = stack.enter_context(Daemon(url, *options, **fields))
    return daemon, stack.enter_context(UnaryClient(daemon.address))


def holdfastd(*arguments):
    return subprocess.run([f"{BIN}/holdfastd", *arguments], capture_output=True, text=True, timeout=TIMEOUT, check=False)


def hands_over(first, second, when=lambda: True):
    grant = first.acquire("handed")
    assert outcome(second.try_acquire("handed")) == "BUSY"
    waiting = second.begin_acquire("handed", wait=30)
    first.wait_queue("handed", 1)
    until(when, 30, "the lock may be released")
    first.release(grant)
    # A waiter that misses the release asks again only after 5 s.
    return waiting.result(4).grant.fencing_token > grant.fencing_token


def test_fifty_daemons_create_the_schema_together_and_keep_one_connection_each(server, url, schema, stack):
    with closing(server.connect()) as gate, gate.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", [f"holdfastd creates {schema}"])
        daemons = [stack.enter_context(Daemon(f"{url}&application_name=fifty", ready=False)) for _ in range(50)]
        until(lambda: server.value("SELECT count(*) FROM pg_locks WHERE NOT granted"), 60, "daemons wait to create it")
    for daemon in daemons:
        daemon.wait_serving(90)
    assert not [line for daemon in daemons for line in daemon.log.all() if "already exists" in line or "grace" in line]
    until(lambda: server.value("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'fifty'") == 50, 30, "one each")


def test_a_role_without_ddl_uses_the_printed_schema(server, stack):
    server.sql("CREATE ROLE daemon_role LOGIN; CREATE ROLE application_role")
    url = url_of(server, user="daemon_role", query="schema=user")  # a reserved word
    daemon, client = start(stack, url, ready=False)
    assert "permission denied" in daemon.log.wait_for("--print-schema")
    script = holdfastd("--print-schema", f"--store={url}").stdout
    server.sql(f'{script}; REVOKE EXECUTE ON ALL ROUTINES IN SCHEMA "user" FROM PUBLIC')
    daemon.log.wait_for("permission denied for table")
    server.sql("".join(line.removeprefix("--") for line in script.splitlines() if line.startswith("--   GRANT")))
    daemon.wait_serving(30)
    assert hands_over(client, start(stack, url)[1])
    assert Report(daemon).problems == {"postgres-durability": "warning"}


def test_a_role_that_owns_only_its_schema_creates_the_rest(server, schema, stack):
    server.sql(f"CREATE ROLE owner LOGIN; CREATE SCHEMA {schema} AUTHORIZATION owner")
    _, client = start(stack, url_of(server, user="owner", query=f"schema={schema}"))
    assert client.is_granted("k")


@pytest.mark.parametrize("pooled", [False, True])
def test_a_roles_defaults_do_not_matter(stack, pooled):
    server = stack.enter_context(PostgresServer())
    for setting in ("default_transaction_isolation = serializable", "search_path = ''", "bytea_output = escape", "client_encoding = latin1"):
        server.sql(f"ALTER ROLE holdfast SET {setting}")
    url = url_of(stack.enter_context(PgBouncer(server)) if pooled else server)
    first, second = (start(stack, url)[1] for _ in range(2))
    server.sql("ALTER TABLE holdfast.records ADD CHECK (current_setting('transaction_isolation') = 'read committed') NOT VALID")
    assert hands_over(first, second)
    attempts = [client.begin_acquire(f"k{number}") for number in range(100) for client in (first, second)]
    assert [outcome(attempt.result()) for attempt in attempts].count("ACQUIRED") == 100


def test_a_newer_schema_is_refused(server, url, schema, stack):
    start(stack, url)
    server.sql(f"UPDATE {schema}.state SET version = 2")
    daemon, client = start(stack, url, ready=False)
    daemon.log.wait_for("has version 2, and this holdfastd needs version 1")
    assert not client.is_granted("k")


def test_an_empty_state_table_is_named(server, url, schema, stack):
    daemon, _ = start(stack, url)
    server.sql(f"DELETE FROM {schema}.state")
    daemon.log.wait_for("state is empty; finish the restore")
    assert Report(daemon).names("error", "postgres-schema", "state is empty")


def test_names_and_notes_stay_text(url, stack):
    _, client = start(stack, url)
    key = "'); DROP TABLE holdfast.records; -- %s $1 \\ é"
    client.acquire(key, note=key)
    assert [(state.key, state.holders[0].note) for state in client.list(prefix="');")] == [(key, key)]


def test_the_variables_of_libpq_are_used(server, schema, stack):
    env = {"PGHOST": "127.0.0.1", "PGPORT": str(server.port), "PGUSER": "holdfast", "PGDATABASE": "postgres"}
    assert start(stack, f"postgres://?schema={schema}", env=env)[1].is_granted("k")


@pytest.mark.parametrize("url, cause", [
    ("postgresql://u:s3cret@h:port/db", "port must be a number"),
    ("postgresql://u:s3cret@h/db?sslmod=require", "'sslmod' is not supported"),
    ("postgresql://u:s3cret@h/db?sslmode=on", "'sslmode' must be one of"),
    ("postgresql://u:s3cret%zz@h/db", "password has an invalid %-encoding"),
    ("postgresql://u:s3cret@h/db?schema=a;b", "'schema' must be"),
    ("postgresql://u@h/db?password=s3cret&password_file=/p", "given twice"),
    ("postgresql://u@h/db&password=s3cret", "password is inside another part"),
    ("postgresql://h/db?user=u;password=s3cret", "password is inside another part"),
    ("etcd://h/locks&Password=s3cret", "password is inside another part"),
    ("postgre://u:s3cret@h/db", "did you mean postgres:"),
])
def test_a_wrong_url_is_named_without_its_password(url, cause):
    run = holdfastd(f"--store={url}", "--check-config")
    assert run.returncode == 64 and cause in run.stderr and "s3cret" not in run.stderr


def test_passwords_and_tls(folder, stack):
    server = stack.enter_context(PostgresServer())
    authority = Authority(folder)
    for source, name in zip(authority.issue("db", "IP:127.0.0.1"), ("server.crt", "server.key"), strict=True):
        os.chmod(give_to_server(shutil.copy(source, server.data / name)), 0o600)
    (server.data / "pg_hba.conf").write_text("host all holdfast 127.0.0.1/32 trust\nhostssl all locks 127.0.0.1/32 scram-sha-256\n")
    server.sql("CREATE ROLE locks LOGIN SUPERUSER PASSWORD 's3/c@ret'")
    server.set("ssl", "on")
    url = url_of(server, user="locks", query=f"sslmode=verify-full&sslrootcert={authority.file}")

    password = pathlib.Path(folder, "password")
    password.write_text("wrong-s3cret\n")
    daemon, client = start(stack, f"{url}&password_file={password}", ready=False)
    daemon.log.wait_for("password authentication failed")
    assert_names(daemon, "error", "postgres-server", "password authentication failed")
    password.write_text("s3/c@ret\n")
    daemon.wait_serving(30)
    assert Report(daemon).names("ok", "postgres-server", "over TLS")

    passfile = pathlib.Path(folder, "pgpass")
    passfile.write_text("*:*:*:locks:s3/c@ret\n")
    passfile.chmod(0o600)
    assert hands_over(client, start(stack, url, env={"PGPASSFILE": str(passfile)})[1])
    inline, _ = start(stack, url.replace("locks@", "locks:s3%2Fc%40ret@"))
    output = "".join(one.log.text() + one.program.out.text() for one in (daemon, inline))
    assert not [part for part in ("s3cret", ":s3", "s3/c", "s3%2F", "@ret", "%40ret") if part in output.replace(folder, "")]

    stranger, _ = start(stack, url.replace(authority.file, Authority(folder, "other").file), ready=False)
    stranger.log.wait_for("certificate verify failed")


FULL_DISK = """
    CREATE FUNCTION {schema}.full() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$;
    CREATE TRIGGER no_room BEFORE INSERT OR UPDATE ON {schema}.records EXECUTE FUNCTION {schema}.full()"""
DISCONNECT = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{schema}'"


@pytest.mark.parametrize("faults, remedy, cause", [
    ([FULL_DISK], "DROP TRIGGER no_room ON {schema}.records", "disk"),
    (["REVOKE ALL ON {schema}.records FROM {schema}"], "GRANT ALL ON {schema}.records TO {schema}", "permission denied for table records"),
    (["ALTER ROLE {schema} CONNECTION LIMIT 0", DISCONNECT], "ALTER ROLE {schema} CONNECTION LIMIT -1", "too many connections"),
    (["ALTER ROLE {schema} SET default_transaction_read_only = on", DISCONNECT], "ALTER ROLE {schema} RESET ALL", "read_only"),
])
def test_a_fault_is_named_and_costs_no_lock(server, schema, stack, faults, remedy, cause):
    server.sql(f"CREATE ROLE {schema} LOGIN; CREATE SCHEMA {schema} AUTHORIZATION {schema}")
    daemon, client = start(stack, url_of(server, user=schema, query=f"schema={schema}"))
    session = stack.enter_context(RawSession(daemon.address))
    hold = session.acquire("held")
    for fault in faults:
        server.sql(fault.format(schema=schema))

    keys = (f"other-{number}" for number in itertools.count())

    def is_named():
        try:
            client.try_acquire(next(keys))
        except Refused as refused:
            return cause in refused.message
        return False  # the backend has not ended yet

    until(is_named, 20, cause)
    server.sql(remedy.format(schema=schema))
    until(lambda: client.is_granted("another"), 20, "grants go on")
    session.renew(hold)
    assert hold.is_valid() and outcome(client.try_acquire("held")) == "BUSY"


def test_a_locked_table_is_named_and_piles_up_no_backends(server, url, schema, stack):
    daemon, client = start(stack, f"{url}&application_name=blocked")
    backends = "SELECT pid FROM pg_stat_activity WHERE application_name = 'blocked'"
    with closing(server.connect()) as holder, holder.cursor() as cursor:
        cursor.execute(f"LOCK TABLE {schema}.state, {schema}.records")  # in the daemon's order
        assert not client.is_granted("k")
        stays(lambda: len(server.sql(backends)) <= 2, 7, "at most two backends")
        assert_names(daemon, "error", "postgres-table-locks", f"backend {holder.get_backend_pid()} holds AccessExclusiveLock on records")
    until(lambda: client.is_granted("k"), 30, "grants go on")


@pytest.mark.parametrize("statement", ["SELECT FROM {records} FOR UPDATE", "DELETE FROM {records}"])
def test_a_session_that_has_locked_a_row_is_named(server, url, schema, stack, statement):
    daemon, client = start(stack, url)
    session = stack.enter_context(RawSession(daemon.address))
    session.acquire("k", lease=6)
    with closing(server.connect()) as holder, holder.cursor() as cursor:
        cursor.execute(statement.format(records=f"{schema}.records"))
        assert_names(daemon, "error", "postgres-table-locks", f"backend {holder.get_backend_pid()} has locked a row")
    until(lambda: client.is_granted("other"), 30, "grants go on")
    assert Report(daemon).names("ok", "postgres-schema", "version")


@pytest.mark.parametrize("right", ["INSERT ON {schema}.records", "DELETE ON {schema}.inbox", "ALL ON SEQUENCE {schema}.inbox_ids"])
def test_doctor_names_a_missing_right(server, schema, stack, right):
    server.sql(f"CREATE ROLE {schema} LOGIN; CREATE SCHEMA {schema} AUTHORIZATION {schema}")
    daemon, _ = start(stack, url_of(server, user=schema, query=f"schema={schema}"))
    server.sql(f"REVOKE {right.format(schema=schema)} FROM {schema}")
    assert_names(daemon, "error", "postgres-schema", f"on {right.split('.')[1]}")


def test_a_role_without_rights_is_pointed_to_the_grants(server, url, schema, stack):
    start(stack, url)
    server.sql(f"CREATE ROLE {schema} LOGIN")
    daemon = stack.enter_context(Daemon(url_of(server, user=schema, query=f"schema={schema}"), ready=False))
    assert "permission denied" in daemon.log.wait_for("GRANT statements")


def test_only_a_waiter_at_another_daemon_is_notified_and_never_in_a_durable_transaction(server, url, schema, stack):
    (daemon, first), (_, second) = start(stack, url), start(stack, url)
    server.sql(f"""
        CREATE UNLOGGED TABLE {schema}.notifications (durable boolean);
        CREATE FUNCTION {schema}.pg_notify(channel text, payload text) RETURNS void LANGUAGE sql AS $$
          INSERT INTO {schema}.notifications VALUES (current_setting('synchronous_commit') <> 'off');
          SELECT pg_catalog.pg_notify(channel, payload) $$;
        ALTER FUNCTION {schema}.notify SET search_path = {schema}, pg_catalog""")
    session = stack.enter_context(RawSession(daemon.address))
    hold = session.acquire("long")
    until(lambda: server.value(f"SELECT count(*) FROM {schema}.watches WHERE name LIKE '%long'"), 30, "its daemon watches the key")
    session.renew(hold)
    session.release(hold)
    second.release(second.acquire("short"))
    assert server.sql(f"SELECT FROM {schema}.notifications") == []
    assert hands_over(first, second, when=lambda: server.value(f"SELECT count(*) = 2 FROM {schema}.watches WHERE name LIKE '%handed'"))
    assert server.sql(f"SELECT DISTINCT durable FROM {schema}.notifications") == [(False,)]


def test_finding_a_key_busy_does_not_wait_for_the_disk(server, url, schema, stack):
    (_, first), (_, second) = start(stack, url), start(stack, url)
    first.acquire("k", lease=60)
    server.sql(f"""
        CREATE UNLOGGED TABLE {schema}.commits (durable boolean);
        CREATE FUNCTION {schema}.note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
          INSERT INTO {schema}.commits VALUES (current_setting('synchronous_commit') <> 'off');
          RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER note AFTER UPDATE ON {schema}.daemons INITIALLY DEFERRED
          FOR EACH ROW EXECUTE FUNCTION {schema}.note()""")
    second.acquire("free")
    assert server.sql(f"SELECT DISTINCT durable FROM {schema}.commits") == [(True,)]
    assert outcome(second.try_acquire("k")) == "BUSY"
    assert server.value(f"SELECT count(*) FROM {schema}.commits WHERE NOT durable") == 1


def test_renewals_are_hot_updates(server, url, schema, stack):
    # An open snapshot, such as autovacuum's, keeps old versions in their page. So each renewal here fits without pruning.
    daemon, client = start(stack, url)
    grants = [client.acquire(f"k{number}", lease=60) for number in range(300)]
    renewed = grants[100::5]  # the first page also has the daemon's own records
    for grant in renewed:
        client.renew(grant)
    daemon.program.signal(signal.SIGTERM)  # the backend reports its counts when it ends
    counts = f"SELECT n_tup_hot_upd FROM pg_stat_user_tables WHERE relid = '{schema}.records'::regclass"
    until(lambda: server.value(counts) >= len(renewed), 30, "each renewal is counted as a HOT update")


def test_a_write_does_not_read_the_versions_of_the_daemons_row_that_a_backup_keeps(server, url, schema, stack):
    daemon, client = start(stack, url)
    stack.enter_context(closing(server.connect())).cursor().execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1")
    for number in range(200):
        client.acquire(f"k{number}")
    daemon.program.signal(signal.SIGTERM)  # the backend reports its counts when it ends
    counts = f"SELECT idx_scan + seq_scan FROM pg_stat_user_tables WHERE relid = '{schema}.daemons'::regclass AND n_tup_upd >= 200"
    assert until(lambda: server.sql(counts), 30, "the updates are counted")[0][0] < 100


def test_what_a_killed_daemon_leaves_is_removed(server, url, schema, stack):
    killed, client = start(stack, url)
    client.acquire("abandoned", lease=1)
    killed.kill()
    server.sql(f"UPDATE {schema}.daemons SET seen_at = now() - interval '2 minutes'")
    daemon, _ = start(stack, url)
    left = (f"SELECT (SELECT count(*) FROM {schema}.records WHERE name LIKE '%abandoned'), (SELECT count(*) FROM {schema}.daemons), "
            f"(SELECT count(*) FROM {schema}.sessions), (SELECT count(DISTINCT daemon) FROM {schema}.watches)")
    until(lambda: server.sql(left) == [(0, 1, 1, 1)], 30, "only the running daemon has rows")
    daemon.program.signal(signal.SIGTERM)
    assert daemon.program.wait() == 0


def test_a_daemon_that_was_removed_as_silent_returns_without_a_pause(server, url, schema, stack):
    (frozen, client), _ = start(stack, url), start(stack, url)
    grant = client.acquire("k")
    frozen.program.stop()
    server.sql(f"UPDATE {schema}.daemons SET seen_at = now() - interval '1 minute' WHERE joined = (SELECT min(joined) FROM {schema}.daemons)")
    until(lambda: server.value(f"SELECT last_forgotten > 0 FROM {schema}.state"), 30, "it is removed")
    frozen.program.go_on()
    until(lambda: client.is_granted("other"), 15, "it grants again")
    client.renew(grant)
    assert "lost" not in frozen.log.text()


def test_a_pool_without_a_free_connection_is_named(server, schema, stack):
    pooler = stack.enter_context(PgBouncer(server))
    daemon, _ = start(stack, url_of(pooler, query=f"schema={schema}"))
    for _ in range(PgBouncer.POOL_SIZE):
        stack.enter_context(closing(pooler.connect())).cursor().execute("SELECT")
    daemon.log.wait_for("check that the pooler has a free connection")


def test_behind_pgbouncer_a_daemon_that_keeps_writing_still_polls(server, schema, stack):
    pooler = stack.enter_context(PgBouncer(server))
    (_, first), (_, second) = (start(stack, url_of(pooler, query=f"schema={schema}")) for _ in range(2))
    renewed, done = second.acquire("renewed"), threading.Event()

    def keep_renewing():
        while not done.is_set():
            second.renew(renewed)

    with ThreadPoolExecutor() as threads:
        writer = threads.submit(keep_renewing)
        try:
            assert hands_over(first, second)
        finally:
            done.set()
        writer.result()


def test_behind_pgbouncer_waiters_poll_and_no_session_state_is_left(server, schema, stack):
    pooler = stack.enter_context(PgBouncer(server))
    (daemon, first), (_, second) = (start(stack, url_of(pooler, query=f"schema={schema}")) for _ in range(2))
    assert hands_over(first, second)
    assert len([line for line in daemon.log.all() if "behind a connection pooler" in line]) == 1
    assert Report(daemon).names("ok", "postgres-server", "behind a pooler")
    for _ in range(6):
        assert pooler.sql("SELECT pg_listening_channels()") == []
        # PgBouncer sets the first four itself, and each transaction resets the last.
        assert pooler.sql("SELECT name FROM pg_settings WHERE source = 'session' AND name NOT IN "
                          "('application_name', 'client_encoding', 'DateStyle', 'TimeZone', 'transaction_isolation')") == []


@pytest.fixture(scope="module")
def server_with_password():
    """Its sockets are in its own folder and in /tmp."""
    with PostgresServer() as server:
        server.sql("CREATE ROLE locks LOGIN SUPERUSER PASSWORD %s", "se:cr\\et")
        server.sql("ALTER SYSTEM SET unix_socket_directories = %s, '/tmp'", str(server.folder))
        (server.data / "pg_hba.conf").write_text("local all all md5\nhost all holdfast 127.0.0.1/32 trust\n")
        server.shut_down()
        server.start()
        yield server


def check_with_password_file(server, folder, socket_folder, text, mode=0o600):
    passfile = pathlib.Path(folder, "pgpass")
    passfile.write_text(text)
    passfile.chmod(mode)
    mounted = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --rbind /tmp "$0" && exec "$@"', socket_folder]
    return subprocess.run([*(mounted if socket_folder == "/var/run/postgresql" else []), f"{BIN}/holdfastd", "--check-store", "--startup-wait=2s",
                           f"--store=postgresql://locks@:{server.port}/postgres?host={socket_folder}"],
                          env={**os.environ, "PGPASSFILE": str(passfile)}, capture_output=True, text=True, check=False, timeout=60)


# libpq treats its default folder differently. That is /tmp in the release, and /var/run/postgresql in Debian's build.
@pytest.mark.parametrize("socket_folder", ["{own}", "/tmp", "/var/run/postgresql"])
@pytest.mark.parametrize("host", ["localhost", "{socket_folder}"])
@pytest.mark.parametrize("rest", ["", "*:*:*:*:other"])
def test_the_password_file_names_a_socket_in_either_way(server_with_password, folder, socket_folder, host, rest):
    socket_folder = socket_folder.format(own=server_with_password.folder)
    host = host.format(socket_folder=socket_folder)
    text = f"{host}:*:*:stranger:wrong\r\n{host}:{server_with_password.port}:*:locks:se\\:cr\\\\et\r\n{rest}"
    done = check_with_password_file(server_with_password, folder, socket_folder, text)
    assert done.returncode == 0, done.stderr


def test_a_password_file_that_others_can_read_is_ignored(server_with_password, folder):
    done = check_with_password_file(server_with_password, folder, server_with_password.folder, "localhost:*:*:*:se\\:cr\\\\et", mode=0o644)
    assert done.returncode != 0
    assert "no password supplied" in done.stdout + done.stderr
