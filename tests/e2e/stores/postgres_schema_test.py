# SPDX-License-Identifier: Apache-2.0
"""Holdfast in an application's database: it upgrades its own routines, and leaves the rest alone."""

import re
import subprocess
from contextlib import closing
from pathlib import Path

import psycopg2
import pytest

from framework.daemon import BIN, Daemon
from framework.doctor import Report
from framework.postgres_backup import Dump
from framework.postgres_server import PgBouncer, PostgresServer, program, url_of
from framework.relay import Relay
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until
from framework.watcher import Watcher

RELEASED_SCHEMA = (Path(__file__).parent / "fixtures/9b85d2f.sql").read_text()
MANUAL = Path(__file__).parents[3] / "docs/stores/postgresql.md"
GUARD = "SELECT 'written' WHERE holdfast.require_held('default', 'k', %s)"


@pytest.fixture
def server(stack):
    running = stack.enter_context(PostgresServer())
    running.sql("CREATE ROLE daemon_role LOGIN; CREATE ROLE application_role LOGIN; CREATE ROLE other LOGIN")
    return running


def start(stack, url, ready=True):
    daemon = stack.enter_context(Daemon(url, ready=ready))
    return daemon, stack.enter_context(UnaryClient(daemon.address))


def printed_schema():
    return subprocess.check_output([f"{BIN}/holdfastd", "--print-schema"], text=True)


def assert_hands_over(first, second):
    grant = first.acquire("handed")
    waiting = second.begin_acquire("handed", wait=30)
    first.wait_queue("handed", 1)
    first.renew(grant)
    first.release(grant)
    assert outcome(waiting.result(30)) == "ACQUIRED"


@pytest.mark.parametrize("by", ["a daemon", "the script"])
def test_the_released_schema_is_upgraded_with_its_locks_and_rights(server, stack, by):
    server.sql(RELEASED_SCHEMA.replace("CREATE SCHEMA", "ALTER DEFAULT PRIVILEGES REVOKE ALL ON ROUTINES FROM PUBLIC; CREATE SCHEMA"))
    server.sql("".join(line[2:] for line in RELEASED_SCHEMA.splitlines() if line.startswith("--   GRANT")))
    daemon, client = start(stack, url_of(server, user="daemon_role"))
    daemon.log.wait_for("cannot upgrade the routines")
    assert Report(daemon).names("warning", "postgres-routines", "version 1")
    watcher = stack.enter_context(closing(Watcher(daemon.address, "k")))
    grant = client.acquire("k", lease=60)
    stack.enter_context(closing(server.connect())).cursor().execute("SELECT holdfast.assert_held('default', 'k', %s)", [grant.fencing_token])

    for _ in range(2):
        if by == "a daemon":
            start(stack, server.url)
        else:
            server.sql(printed_schema())

    assert Report(daemon).problems == {"postgres-durability": "warning"}
    client.renew(grant)
    client.acquire("k2", lease=60)
    watcher.wait_for("granted k", "granted k2", within=TIMEOUT)
    assert server.sql(GUARD, grant.fencing_token, user="application_role") == [("written",)]
    with pytest.raises(psycopg2.Error, match="does not hold"):
        server.sql(GUARD, grant.fencing_token - 16, user="application_role")
    with pytest.raises(psycopg2.errors.InsufficientPrivilege):
        server.sql(GUARD, grant.fencing_token, user="other")


def test_an_upgrade_waits_for_another_session_and_keeps_one_owner(server, stack):
    server.sql(f"GRANT CREATE ON DATABASE postgres TO daemon_role; SET ROLE daemon_role; {RELEASED_SCHEMA}")
    with closing(server.connect()) as abandoned:
        abandoned.cursor().execute(printed_schema())
        daemon, _ = start(stack, server.url, ready=False)
        daemon.log.wait_for("another session locks")
    daemon.wait_serving(30)
    assert server.sql("SELECT proowner::regrole::text FROM pg_proc WHERE proname = 'require_held'") == [("daemon_role",)]


def test_an_upgrade_replaces_no_function_of_the_application(server):
    server.sql(f"{RELEASED_SCHEMA}; CREATE FUNCTION holdfast.require_held(text, text, bigint) RETURNS boolean LANGUAGE sql AS 'SELECT true'")
    with pytest.raises(psycopg2.Error, match="rename the function"):
        server.sql(printed_schema())


def test_a_schema_with_other_objects_keeps_its_rights(server, stack):
    server.sql("CREATE SCHEMA holdfast; CREATE TABLE holdfast.orders ()")
    assert start(stack, server.url)[1].is_granted("k")
    assert not server.value("SELECT has_schema_privilege('other', 'holdfast', 'USAGE')")


@pytest.mark.parametrize(("theirs", "cause"), [
    ("CREATE TABLE holdfast.state (version integer)", '"state\\" already exists'),
    ("CREATE FUNCTION holdfast.in_grace() RETURNS boolean LANGUAGE sql AS 'SELECT true'", "choose another schema"),
    ("CREATE PUBLICATION everything FOR ALL TABLES", "the publication everything"),
])
def test_nothing_is_created_that_would_harm_the_application(server, stack, theirs, cause):
    server.sql(f"CREATE SCHEMA holdfast; {theirs}")
    daemon, _ = start(stack, server.url, ready=False)
    assert cause in daemon.log.wait_for("cannot create the schema")
    assert server.value("SELECT to_regclass('holdfast.records')") is None


@pytest.mark.parametrize("pooled", [False, True])
def test_a_better_match_in_the_public_schema_is_never_called(server, stack, pooled):
    for signature in ("cardinality(bytea[]) RETURNS integer", "convert_from(bytea, text) RETURNS text", "nextval(text) RETURNS bigint",
                      "to_timestamp(numeric) RETURNS timestamptz", "times(bigint, interval) RETURNS interval",
                      "times(float8, integer) RETURNS float8"):
        server.sql(f"CREATE FUNCTION public.{signature} LANGUAGE plpgsql AS $$ BEGIN RAISE 'an overload was called'; END $$")
    for left, right in (("bigint", "interval"), ("float8", "integer")):
        server.sql(f"CREATE OPERATOR public.* (LEFTARG = {left}, RIGHTARG = {right}, FUNCTION = public.times)")
    url = url_of(stack.enter_context(PgBouncer(server)) if pooled else server)
    (daemon, first), (_, second) = start(stack, url), start(stack, url)
    assert_hands_over(first, second)
    assert [state.key for state in first.list()] == ["handed"]
    assert Report(daemon).problems == {"postgres-durability": "warning"}
    until(lambda: server.value("SELECT swept_at > '-infinity' FROM holdfast.state"), 30, "a sweep")
    assert "an overload was called" not in server.program.err.text()


def test_daemons_poll_if_notify_fails(server, stack):
    server.sql("CREATE SCHEMA holdfast AUTHORIZATION daemon_role; REVOKE ALL ON FUNCTION pg_notify FROM PUBLIC")
    assert_hands_over(*(start(stack, url_of(server, user="daemon_role"))[1] for _ in range(2)))
    assert "permission denied" not in server.program.err.text()


def test_a_daemon_polls_if_listen_fails(folder, server, stack):
    stack.enter_context(closing(Relay(f"{folder}/.s.PGSQL.5432", ("127.0.0.1", server.port), lambda sent: sent.replace(b"LISTEN h", b"REFUSE h"))))
    _, first = start(stack, server.url)
    daemon, second = start(stack, f"postgresql://holdfast@/postgres?host={folder}")
    daemon.log.wait_for("refuses LISTEN")
    assert_hands_over(first, second)


@pytest.fixture
def administer(server):
    """Runs psql as the administrator of a managed service, who is no superuser."""
    server.sql("CREATE ROLE administrator LOGIN CREATEROLE; ALTER DATABASE postgres OWNER TO administrator")
    (server.folder / "holdfast.sql").write_text(printed_schema())
    return lambda script: server.run("psql", url_of(server, user="administrator"), stdin=script)


def rotation_recipes():
    section = MANUAL.read_text().partition("## Rotating users")[2].replace("DATABASE shop", "DATABASE postgres")
    return re.findall(r"```sql\n(.*?)```", section, re.DOTALL)[:2]


def test_the_manuals_commands_create_and_restore_the_schema_without_a_superuser(server, stack, administer):
    url = url_of(server, user="administrator")
    _, creation, restore = (block.replace(" shop\n", f" {url}\n") for block in re.findall(r"```sh\n(.*?)```", MANUAL.read_text(), re.DOTALL))
    shell = {"cwd": server.folder, "env": {"PATH": f"{Path(BIN).resolve()}:{Path(program('psql')).parent}"}}
    subprocess.run(["/bin/sh", "-ec", creation], check=True, **shell)
    administer("".join(line[2:] for line in printed_schema().splitlines() if line.startswith("--   GRANT")))
    administer("CREATE TABLE orders ()")
    _, client = start(stack, url_of(server, user="daemon_role"))
    grant = client.acquire("k", lease=60)
    subprocess.run(["/bin/sh", "-ec", restore], check=True, **shell)
    client.renew(grant)
    assert client.is_granted("another")


def test_a_rotation_recipe_that_fails_changes_nothing(server, administer):
    administer("CREATE ROLE holdfast_blue; CREATE ROLE holdfast_green")
    for recipe in rotation_recipes():
        with pytest.raises(AssertionError, match="already exists"):
            administer(recipe)
        assert server.value("SELECT to_regrole('holdfast_owner')") is None


@pytest.mark.parametrize("schema_exists", [False, True])
def test_a_lock_survives_a_rotation_of_users_that_follows_the_manual(folder, server, stack, administer, schema_exists):
    recipe = rotation_recipes()[schema_exists]
    user = Path(folder, "user")
    user.write_text("holdfast_blue")
    if schema_exists:
        administer("CREATE ROLE holdfast_blue LOGIN; GRANT holdfast_blue TO CURRENT_USER; CREATE SCHEMA holdfast AUTHORIZATION holdfast_blue")
    else:
        administer(recipe)
    daemon, client = start(stack, f"postgresql://127.0.0.1:{server.port}/postgres?user_file={user}")
    grant = client.acquire("k", lease=60)
    if schema_exists:
        assert Report(daemon).names("warning", "postgres-rotation", "holdfast_blue")
        with closing(server.connect()) as backup:
            backup.cursor().execute("LOCK holdfast.records, holdfast.daemons IN ACCESS SHARE MODE")
            administer(f"REVOKE holdfast_blue FROM CURRENT_USER;\n{recipe}")
    assert Report(daemon).names("ok", "postgres-rotation", "a member of holdfast_owner")

    user.write_text("holdfast_green")
    server.sql("ALTER ROLE holdfast_blue NOLOGIN")
    server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'holdfast_blue'")
    until(lambda: client.is_granted("another"), TIMEOUT, "the new user is granted a lock")
    client.renew(grant)
    assert Report(daemon).problems == {"postgres-durability": "warning"}
    server.sql(f"COMMENT ON FUNCTION holdfast.server_id IS NULL; {printed_schema()}", user="holdfast_green")  # as an upgrade does
    assert server.sql(GUARD, grant.fencing_token) == [("written",)]
    Dump(server, url_of(server, user="administrator")).restore()


def test_doctor_warns_if_the_timeline_is_hidden(server, stack):
    server.sql("CREATE SCHEMA holdfast AUTHORIZATION daemon_role; REVOKE ALL ON FUNCTION pg_walfile_name FROM PUBLIC")
    assert Report(start(stack, url_of(server, user="daemon_role"))[0]).names("warning", "postgres-timeline", "timeline")
