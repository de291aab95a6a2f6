# SPDX-License-Identifier: Apache-2.0
"""holdfast.assert_held: a transaction that has called it never commits after the key has a new owner."""

import itertools
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import psycopg2
import pytest
from holdfast.v1 import types_pb2

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.doctor import Report
from framework.postgres_server import PostgresServer, url_of
from framework.raw_session import RawSession
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, stays, until

NOT_HELD, SERIALIZATION_FAILURE = "HF001", "40001"
MANUAL = Path(__file__).parents[3] / "docs/stores/postgresql.md"
_keys = (f"ordér:{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def server():
    with PostgresServer() as running:
        with Daemon(running.url):
            running.sql("CREATE ROLE application LOGIN; GRANT EXECUTE ON FUNCTION holdfast.assert_held TO application")
        yield running


@pytest.fixture
def daemon(server):
    with Daemon(server.url) as running:
        yield running


@pytest.fixture
def rival(server):
    with Daemon(server.url) as running, UnaryClient(running.address) as connected:
        yield connected


@pytest.fixture
def key():
    return next(_keys)


class Transaction:
    def __init__(self, connection, isolation):
        self.connection = connection
        self._cursor = connection.cursor()
        self._cursor.execute(f"SET TRANSACTION ISOLATION LEVEL {isolation}; SELECT 'this takes the snapshot'")

    def assert_held(self, key, token, namespace="default"):
        """The SQLSTATE, if it fails."""
        try:
            self._cursor.execute("SELECT holdfast.assert_held(%s, %s, %s)", (namespace, key, token))
        except psycopg2.Error as error:
            return error.pgcode
        return None


@pytest.fixture
def begin(server):
    with ExitStack() as stack:
        yield lambda isolation="READ COMMITTED": Transaction(stack.enter_context(closing(server.connect("application"))), isolation)


def test_only_the_owners_token_passes(client, begin, key):
    first = client.acquire(key)
    client.release(first)
    assert begin().assert_held(key, first.fencing_token) == NOT_HELD
    grant = client.acquire(key)
    token = grant.fencing_token
    for _ in ("as granted", "as renewed"):
        for wrong in (first.fencing_token, token + 1, token - 1, 1, 0, -token, None):
            assert begin().assert_held(key, wrong) == NOT_HELD
        assert begin().assert_held(key, token, "other") == begin().assert_held(None, token) == NOT_HELD
        assert begin().assert_held(key, token) is None
        client.renew(grant)


def test_inspect_shows_a_key_that_a_transaction_pins(daemon, client, begin, key):
    grant = client.acquire(key)
    assert not client.inspect(key).pinned
    transaction = begin()
    assert transaction.assert_held(key, grant.fencing_token) is None
    assert client.inspect(key).pinned
    client.release(grant)
    assert "pinned by an open transaction" in holdfast(daemon.address, "inspect", key).stdout
    transaction.connection.commit()
    assert not client.inspect(key).pinned


def test_a_role_needs_the_right_to_call_it_and_gets_no_other(server, client, key):
    token = client.acquire(key).fencing_token
    server.sql("CREATE ROLE stranger LOGIN")
    for user, statement in (("stranger", f"SELECT holdfast.assert_held('default', '{key}', {token})"),
                            ("application", "SELECT FROM holdfast.records"), ("application", "SELECT holdfast.sweep(0)")):
        with pytest.raises(psycopg2.errors.InsufficientPrivilege):
            server.sql(statement, user=user)


def test_a_lease_that_has_ended_fails_with_no_daemon_running(daemon, client, begin, key):
    token = client.acquire(key, lease=1).fencing_token
    granted = boot_now()
    daemon.kill()
    boot_to(granted + 1.1)
    assert begin().assert_held(key, token) == NOT_HELD


@pytest.mark.parametrize("end", ["expires", "is released", "is forced"])
def test_a_holder_frozen_before_its_commit_delays_only_its_own_key(daemon, client, rival, begin, key, end):
    grant = client.acquire(key, lease=4)
    transaction = begin()
    assert transaction.assert_held(key, grant.fencing_token) is None
    client.renew(grant, lease=4)
    waiting = rival.begin_acquire(key, wait=60, timeout=90)
    if end == "is released":
        client.release(grant)
    elif end == "is forced":
        assert holdfast(daemon.address, "force-release", "--immediate", key).returncode == 0
    until(lambda: not client.inspect(key).holders, 30, "the hold has ended")

    assert begin().assert_held(key, grant.fencing_token) == NOT_HELD
    assert outcome(client.try_acquire(key)) == "BUSY"
    assert client.is_granted(f"{key}-other") and rival.is_granted(f"{key}-another")
    assert Report(daemon).names("ok", "postgres-transactions", str(transaction.connection.get_backend_pid()))
    stays(lambda: not waiting.done(), 1, "the successor waits")
    transaction.connection.commit()
    assert waiting.result(30).grant.fencing_token > grant.fencing_token


def test_fifo_waiters_behind_an_open_transaction_keep_their_order_and_do_not_spin(server, client, rival, begin, key):
    def writes():
        return server.value("SELECT last_value FROM holdfast.revisions")

    grant = client.acquire(key)
    transaction = begin()
    assert transaction.assert_held(key, grant.fencing_token) is None
    waiting = []
    for waiter in (rival, client):
        waiting.append(waiter.begin_acquire(key, wait=60, timeout=90, ordering=types_pb2.ORDERING_FIFO))
        client.wait_queue(key, len(waiting))
    client.release(grant)
    before, began = writes(), boot_now()
    stays(lambda: not any(one.done() for one in waiting), 3, "both wait")
    assert (writes() - before) / (boot_now() - began) < 40
    transaction.connection.commit()
    first = waiting[0].result(30).grant
    rival.release(first)
    assert waiting[1].result(30).grant.fencing_token > first.fencing_token


def test_the_manuals_query_finds_the_key_of_an_open_transaction(server, client, begin, key):
    query = re.search(r"SELECT array_remove.*?;", MANUAL.read_text(), re.DOTALL)[0]
    grant = client.acquire(key)
    client.acquire(f"{key}-other")
    transaction = begin()
    assert transaction.assert_held(key, grant.fencing_token) is None
    client.renew(grant)
    client.release(grant)
    server.sql("CREATE EXTENSION pgrowlocks SCHEMA public; CREATE ROLE reader LOGIN; GRANT SELECT ON holdfast.records TO reader")
    keys = [row for row in server.sql(query, user="reader") if row[1] == "default"]
    assert keys == [([transaction.connection.get_backend_pid()], "default", key)]


def test_a_release_inside_the_transaction_succeeds_and_hands_over_after_it(daemon, client, begin, key):
    with RawSession(daemon.address) as holder, RawSession(daemon.address) as next_one:
        hold = holder.acquire(key)
        waiting = next_one.begin_acquire(key, wait=60)
        client.wait_queue(key, 1)
        transaction = begin()
        assert transaction.assert_held(key, hold.token) is None
        assert holder.release(hold) == 0
        stays(lambda: not waiting.done(), 1, "the successor waits")
        transaction.connection.rollback()
        assert outcome(waiting.result(30)) == "ACQUIRED"


@pytest.mark.parametrize("isolation", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("successor", ["takes over the row", "makes a new row"])
def test_a_holder_frozen_before_the_call_fails_whatever_its_snapshot_shows(daemon, client, begin, key, isolation, successor):
    with RawSession(daemon.address) as session:
        hold = session.acquire(key)
        transaction = begin(isolation)
        session.renew(hold)
        if successor == "takes over the row":
            waiting = client.begin_acquire(key, wait=30)
            client.wait_queue(key, 1)
            session.release(hold)
            client.renew(waiting.result(30).grant)
        else:
            session.release(hold)
            client.acquire(key)
        assert transaction.assert_held(key, hold.token) == (NOT_HELD if isolation == "READ COMMITTED" else SERIALIZATION_FAILURE)


@pytest.mark.parametrize("rewrite", ["VACUUM FULL holdfast.records", "CLUSTER holdfast.records USING records_pkey"])
def test_an_old_snapshot_fails_after_the_table_was_rewritten(server, client, begin, key, rewrite):
    grant = client.acquire(key)
    stale, current = begin("REPEATABLE READ"), begin()
    client.release(grant)
    successor = client.acquire(key)
    server.sql(rewrite)
    assert stale.assert_held(key, grant.fencing_token) == SERIALIZATION_FAILURE
    assert current.assert_held(key, successor.fencing_token) is None
    assert begin("REPEATABLE READ").assert_held(key, successor.fencing_token) is None


def test_an_old_snapshot_fails_if_a_pin_ends_in_the_middle_of_the_next_grant(server, client, begin, key):
    grant = client.acquire(key)
    stale, pinning = begin("REPEATABLE READ"), begin()
    assert pinning.assert_held(key, grant.fencing_token) is None
    client.release(grant)
    # The grant waits between its two row locks, until the pinning transaction ends.
    pinning.connection.cursor().execute("SELECT pg_advisory_xact_lock(1)")
    original = server.value("SELECT pg_get_functiondef('holdfast.is_pinned'::regproc)")
    server.sql(original.replace("BEGIN", "BEGIN PERFORM pg_advisory_xact_lock(1);"))
    waiting = client.begin_acquire(key, wait=30)
    until(lambda: server.value("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"), TIMEOUT, "the grant waits")
    pinning.connection.commit()
    server.sql(original)
    assert outcome(waiting.result(30)) == "ACQUIRED"
    assert stale.assert_held(key, grant.fencing_token) == SERIALIZATION_FAILURE


def test_a_renewal_does_not_fail_a_repeatable_read(client, begin, key):
    grant = client.acquire(key)
    transaction = begin("REPEATABLE READ")
    client.renew(grant)
    assert transaction.assert_held(key, grant.fencing_token) is None


def test_readers_join_a_guarded_reader_and_a_writer_waits(client, rival, begin, key):
    shared = {"mode": types_pb2.MODE_SHARED}
    first = client.acquire(key, **shared)
    transaction = begin()
    assert transaction.assert_held(key, first.fencing_token) is None
    rival.release(rival.acquire(key, **shared))
    client.release(first)
    assert not rival.is_granted(key)
    transaction.connection.commit()
    assert rival.is_granted(key)


def test_each_permit_has_its_own_token(client, begin, key):
    permit = {"mode": types_pb2.MODE_PERMIT, "limit": 2}
    first, second = client.acquire(key, **permit), client.acquire(key, **permit)
    transaction = begin()
    assert transaction.assert_held(key, first.fencing_token) is None
    client.release(first)
    assert begin().assert_held(key, first.fencing_token) == NOT_HELD
    assert transaction.assert_held(key, second.fencing_token) is None
    assert outcome(client.try_acquire(key, **permit)) == "BUSY"
    transaction.connection.commit()
    client.acquire(key, **permit)


def test_inspect_shows_a_pin_while_another_daemon_writes_the_row(server, client, begin, key):
    assert begin().assert_held(key, client.acquire(key).fencing_token) is None
    with closing(server.connect()) as writer, ThreadPoolExecutor() as pool:
        writer.cursor().execute("SELECT FROM holdfast.records WHERE name = %s FOR NO KEY UPDATE", [f"default\0{key}".encode()])
        # The write ends as soon as a session waits for it.
        write = pool.submit(writer.cursor().execute, """SET statement_timeout = '60s'; DO $$ BEGIN
            WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid)))
            LOOP PERFORM pg_sleep(0.01); END LOOP; END $$; ROLLBACK""")
        until(lambda: server.sql("SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), TIMEOUT, "it looks for that session")
        assert client.inspect(key).pinned
        write.result(TIMEOUT)


def test_the_manuals_transaction_needs_only_the_manuals_grant(server, client):
    transaction, grant, _ = re.findall(r"```sql\n(.*?)```", MANUAL.read_text().partition("## Fencing in a transaction")[2], re.DOTALL)
    server.sql("CREATE ROLE application_role LOGIN; CREATE TABLE public.orders AS SELECT 1001 AS id, 'new' AS state;"
               f"ALTER TABLE orders OWNER TO application_role; {grant}")
    token = client.acquire("order:1001").fencing_token
    for given, state in ((token - 16, "new"), (token, "paid")):
        server.run("psql", f"--set=token={given}", url_of(server, user="application_role"), stdin=transaction)
        assert server.value("SELECT state FROM orders") == state
