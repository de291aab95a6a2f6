# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL restarts, fails over and is restored: when grants pause, and when they need not."""

import os
import shutil
import signal
import subprocess
import uuid
from contextlib import closing, suppress

import psycopg2
import pytest

from framework.daemon import BIN, Daemon
from framework.doctor import Report, assert_names
from framework.http_api import Api
from framework.postgres_backup import BACKUPS
from framework.postgres_server import PgBouncer, PostgresServer, url_of
from framework.preload import preload
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import stays, until

# Longer than any test, so a grant shows that no grace period runs, and a refusal that one does.
LEASE = 600


@pytest.fixture
def primary(stack):
    return stack.enter_context(PostgresServer("synchronous_commit = off", "wal_writer_delay = 10s"))


@pytest.fixture
def standby(stack, primary):
    return stack.enter_context(PostgresServer(standby_of=primary))


class Node(Daemon):
    def __init__(self, stack, url, *options, **fields):
        super().__init__(url, f"--max-lease={LEASE}s", *options, **fields)
        stack.enter_context(self)
        self.client = stack.enter_context(UnaryClient(self.address))
        self._stack = stack

    def hold(self, key):
        return self._stack.enter_context(RawSession(self.address, lease=LEASE, ttl=120)).acquire(key, max_hold=0)

    def verdict(self, key, **fields):
        """Of a try-acquire, once the daemon has a store."""
        def attempt():
            try:
                return outcome(self.client.try_acquire(key, **fields))
            except Refused as refused:
                return refused.reason != "STORE_UNREACHABLE" and refused.reason

        return until(attempt, 60, "the daemon has a store")

    def pauses(self):
        return self.verdict("a new key") == "GRACE_PERIOD"

    def grants(self):
        return until(lambda: self.client.is_granted(f"for {self.address}"), 60, "the daemon grants")


def lose_a_grant(node, primary, standby):
    standby.catch_up(primary)
    standby.follow(None)
    hold = node.hold("k")
    primary.crash()
    return hold


def test_a_crash_loses_nothing_and_pauses_nothing(stack, primary):
    node = Node(stack, primary.url)
    token = node.client.acquire("k", lease=LEASE).fencing_token
    node.kill()
    primary.crash()
    primary.start()
    other = Node(stack, primary.url)
    assert other.verdict("k") == "BUSY"
    assert other.client.acquire("next").fencing_token > token


def test_a_crash_right_after_a_refused_write_pauses_nothing(stack, primary):
    holder, rival = Node(stack, primary.url), Node(stack, primary.url)
    holder.client.acquire("k", lease=LEASE)
    rival.client.acquire("other", lease=LEASE)
    writer = primary.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")
    os.kill(writer, signal.SIGSTOP)
    assert rival.verdict("k") == "BUSY"
    os.kill(writer, signal.SIGKILL)  # it must not flush; the server restarts by itself
    rival.log.wait_for("the store is unreachable")
    assert not rival.pauses()
    assert rival.verdict("k") == "BUSY"


@pytest.mark.parametrize("pooled", [False, True])
def test_a_lagging_standby_grants_nothing_and_gets_its_locks_back(stack, primary, standby, pooled):
    pooler = stack.enter_context(PgBouncer(primary)) if pooled else None
    url = pooler.url if pooled else url_of(standby, primary)
    node, idle = Node(stack, url), Node(stack, url)
    hold = lose_a_grant(node, primary, standby)
    node.program.stop()
    standby.promote()
    if pooled:
        pooler.point_at(standby)
    assert idle.verdict("k") == Node(stack, url, ready=False).verdict("k") == "GRACE_PERIOD"
    node.program.go_on()
    until(lambda: idle.verdict("k") == "BUSY", 60, "the lock is reclaimed")
    assert hold.is_valid() and idle.pauses()


def test_only_its_session_reenters_a_permit_beyond_the_limit(stack, primary, standby):
    first, second = (Node(stack, url_of(primary, standby), "--http=127.0.0.1:0") for _ in range(2))
    standby.catch_up(primary)
    standby.follow(None)
    permit = {"mode": "MODE_PERMIT", "limit": 1}
    # Its response stays open, so the first daemon restores it.
    hold = {"headers": {"Idempotency-Key": str(uuid.uuid4())}, "key": "k", "lease": f"{LEASE}s", "mode": "permit", "limit": 1}
    released = Api(stack, first).post("hold", **hold)
    first.client.inspect("k")  # so no request of its own is in flight
    first.program.stop()
    assert Api(stack, second).release(released)[0] == 200
    session = stack.enter_context(RawSession(second.address, lease=LEASE, ttl=120))
    held = session.acquire("k", max_hold=0, **permit)
    primary.crash()
    standby.promote()
    first.program.go_on()
    assert first.pauses() and second.pauses()
    until(lambda: len(second.client.inspect("k").holders) == 2, 60, "both are restored")

    for node in (first, second):
        subprocess.run([f"{BIN}/holdfast", f"--address={node.address}", "end-grace"], check=True, timeout=60)
        until(lambda node=node: not node.pauses(), 60, "grants resume")
        assert Api(stack, node).post("hold", **hold).outcome == (503, "GRACE_PERIOD")
    assert session.acquire("k", owner=held.owner, max_hold=0, **permit).token == held.token


@pytest.mark.parametrize("mode", [{}, {"mode": "MODE_PERMIT", "limit": 1}], ids=["mutex", "semaphore"])
def test_a_hold_whose_release_was_lost_is_not_revived(stack, primary, standby, mode):
    url = url_of(primary, standby)
    first, second = Node(stack, url), Node(stack, url)
    stale = first.client.acquire("k", lease=LEASE, **mode)
    standby.catch_up(primary)
    standby.follow(None)
    first.client.release(stale)
    hold = stack.enter_context(RawSession(second.address, lease=LEASE, ttl=120)).acquire("k", max_hold=0, **mode)
    for node in (first, second):
        node.program.stop()
    primary.crash()
    standby.promote()

    def passes(token):
        with suppress(psycopg2.Error):
            return standby.sql("SELECT holdfast.assert_held('default', 'k', %s)", token)
        return False

    assert not passes(stale.fencing_token)
    first.program.go_on()
    assert first.verdict("k", owner=stale.owner, **mode) == "GRACE_PERIOD"
    with pytest.raises(Refused, match="cannot confirm the renewal"):
        first.client.renew(stale)
    assert not passes(stale.fencing_token)
    second.program.go_on()
    until(lambda: passes(hold.token), 60, "the successor's token is confirmed")
    assert not passes(stale.fencing_token)
    second.program.stop()
    standby.crash()
    standby.start()
    assert passes(hold.token)


def test_a_token_that_is_newer_than_the_grace_record_passes(stack, primary):
    node = Node(stack, primary.url)
    before, after = (node.client.acquire(key, lease=LEASE).fencing_token for key in ("before", "after"))
    node.program.stop()
    primary.sql("SELECT holdfast.begin_grace(%s, 1000)", after // 16)
    primary.sql("SELECT holdfast.assert_held('default', 'after', %s)", after)
    with pytest.raises(psycopg2.Error, match="has failed over"):
        primary.sql("SELECT holdfast.assert_held('default', 'before', %s)", before)


def test_a_host_that_refuses_the_login_does_not_hide_the_primary(stack, primary, standby):
    (standby.data / "pg_hba.conf").write_text("host all all 127.0.0.1/32 reject\n")
    standby.program.signal(signal.SIGHUP)
    until(lambda: not standby.answers(), 30, "it refuses")
    node = Node(stack, url_of(standby, primary))
    assert_names(node, "warning", "postgres-server", "pg_hba.conf rejects")
    primary.crash()
    node.log.wait_for(lambda line: "pg_hba.conf rejects" in line and "Connection refused" in line)


def test_tokens_increase_after_a_promotion_that_no_daemon_has_survived(stack, primary, standby):
    node = Node(stack, primary.url)
    standby.catch_up(primary)
    standby.follow(None)
    token = max(node.client.acquire(f"k{number}").fencing_token for number in range(100))
    node.kill()
    primary.crash()
    standby.promote()
    assert Node(stack, standby.url, "--no-grace").client.acquire("k").fencing_token > token


def test_a_synchronous_failover_pauses_only_until_every_daemon_has_confirmed(stack, primary, standby):
    primary.require(standby)
    url = url_of(primary, standby)
    node, late, stopped = (Node(stack, url) for _ in range(3))
    stopped.program.signal(signal.SIGTERM)
    stopped.program.wait()
    grant = late.client.acquire("k", lease=LEASE)
    late.program.stop()
    primary.crash()
    standby.promote()
    assert node.pauses()
    late.program.go_on()
    assert node.grants() and node.verdict("k") == "BUSY"
    node.client.renew(grant)


def test_with_acked_a_dead_daemon_pauses_nothing(stack, primary, standby):
    primary.require(standby)
    node = Node(stack, primary.url, "--replication=acked:1")
    node.client.acquire("k", lease=LEASE)
    node.kill()
    primary.crash()
    standby.promote()
    other = Node(stack, standby.url, "--replication=acked:1", ready=False)
    other.log.wait_for("needs that many standbys in synchronous_standby_names")
    standby.require(stack.enter_context(PostgresServer(standby_of=standby, name="third")))
    assert other.grants() and other.verdict("k") == "BUSY"


@pytest.mark.parametrize("loser", ["a known daemon", "a daemon that the standby has not heard of"])
def test_synchronous_replication_to_another_standby_proves_nothing(stack, primary, standby, loser):
    primary.require(stack.enter_context(PostgresServer(standby_of=primary, name="synchronous")))
    url = url_of(primary, standby)
    witness = Node(stack, url)
    node = Node(stack, url) if loser == "a known daemon" else None
    standby.catch_up(primary)
    standby.follow(None)
    node = node or Node(stack, url)
    node.hold("k")
    node.program.stop()
    witness.program.stop()
    written = primary.sql("SELECT serial, id FROM holdfast.daemons ORDER BY joined LIMIT 1")[0]
    primary.crash()
    standby.promote()
    # As if the witness had written no heartbeat meanwhile, which would show the loss.
    standby.sql("UPDATE holdfast.daemons SET serial = greatest(serial, %s) WHERE id = %s", *written)
    witness.program.go_on()
    assert witness.verdict("k") == "GRACE_PERIOD"
    node.program.go_on()
    until(lambda: witness.verdict("k") == "BUSY", 60, "the lock is reclaimed")
    assert witness.pauses()


@pytest.mark.parametrize(("lost", "removal"), [(False, "sweep"), (True, "sweep"), (True, "delete")])
def test_after_a_long_failover_only_its_serial_shows_that_a_daemon_lost_nothing(stack, primary, standby, lost, removal):
    primary.require(standby)
    witness, node = (Node(stack, url_of(primary, standby)) for _ in range(2))
    node.client.acquire("k", lease=LEASE)
    node.program.stop()
    primary.crash()
    standby.promote()
    assert witness.pauses()
    its_row = "WHERE id = ANY (SELECT unnest(awaited) FROM holdfast.state)"
    standby.sql(f"UPDATE holdfast.daemons SET seen_at = now() - interval '1 day', serial = serial * {int(not lost)} {its_row}")
    until(lambda: standby.value("SELECT last_forgotten > 0 FROM holdfast.state"), 30, "a sweep finds it silent")
    if removal == "delete":
        standby.sql(f"DELETE FROM holdfast.daemons {its_row}")
    node.program.go_on()
    until(lambda: standby.value("SELECT count(*) FROM holdfast.sessions") == 2, 30, "it registers again")
    assert standby.value("SELECT holdfast.in_grace()") == lost


def test_a_commit_whose_wait_for_the_standby_is_cancelled_is_no_grant(stack, primary, standby):
    primary.require(standby)
    node = Node(stack, primary.url)
    standby.stall()
    attempt = node.client.begin_acquire("k")
    cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    until(lambda: primary.sql(cancel) is not None and attempt.done(), 30, "the attempt ends")
    assert attempt.exception() is not None
    node.log.wait_for("canceling wait for synchronous replication")


def test_a_former_primary_is_passed_over(stack, primary, standby):
    node = Node(stack, url_of(primary, standby))
    standby.catch_up(primary)
    primary.crash()
    standby.promote()
    assert node.pauses()
    standby.crash()
    primary.start()
    node.log.wait_for("this is a former primary")
    standby.start()
    assert node.pauses()
    assert_names(node, "error", "postgres-server", "2 listed servers are primaries")


def test_a_standby_is_not_used(stack, standby):
    node = Node(stack, standby.url, ready=False)
    node.log.wait_for("it is a standby")
    assert not node.client.is_granted("k")


def test_a_restored_dump_pauses_a_new_daemon(stack, primary):
    node = Node(stack, primary.url)
    dump = primary.run("pg_dump", "--clean", primary.url)
    token = node.hold("k").token
    node.kill()
    primary.run("psql", "--set=ON_ERROR_STOP=1", primary.url, stdin=dump)
    assert Node(stack, primary.url, ready=False).verdict("k") == "GRACE_PERIOD"
    assert Node(stack, primary.url, "--no-grace").client.acquire("k").fencing_token > token


@pytest.mark.parametrize("daemon", ["the same", "a new one"])
def test_tokens_increase_when_a_dump_sets_the_sequence_back(stack, primary, daemon):
    node = Node(stack, primary.url)
    dump = primary.run("pg_dump", "--data-only", "--table=holdfast.revisions", primary.url)
    token = max(node.client.acquire(f"before {number}").fencing_token for number in range(20))
    if daemon == "a new one":
        node.kill()
        primary.sql("DELETE FROM holdfast.daemons")
    primary.run("psql", "--set=ON_ERROR_STOP=1", primary.url, stdin=dump)
    if daemon == "a new one":
        node = Node(stack, primary.url)
    node.grants()
    assert node.client.acquire("after").fencing_token > token


@pytest.mark.parametrize("loss", ["a snapshot of the files", "a dropped schema"])
def test_a_daemon_notices_that_its_own_writes_are_gone(stack, primary, loss):
    node = Node(stack, primary.url)
    if loss == "a snapshot of the files":
        primary.shut_down()
        subprocess.run(["cp", "-a", primary.data, primary.folder / "snapshot"], check=True)
        primary.start()
        node.grants()
        hold = node.hold("k")
        primary.crash()
        shutil.rmtree(primary.data)
        (primary.folder / "snapshot").rename(primary.data)
        primary.start()
    else:
        hold = node.hold("k")
        node.program.stop()  # its statements could deadlock with the DROP
        primary.sql("DROP SCHEMA holdfast CASCADE")
        node.program.go_on()
    node.log.wait_for("may have lost locks")
    other = Node(stack, primary.url, ready=False)
    until(lambda: other.verdict("k") == "BUSY", 60, "the lock is reclaimed")
    stays(lambda: other.pauses() and hold.is_valid(), 0.5, "the grace period runs")


@pytest.mark.parametrize("way", BACKUPS)
def test_a_running_daemon_notices_each_kind_of_restore(stack, primary, way):
    holder, rival = Node(stack, primary.url), Node(stack, primary.url)
    backup = way(primary)
    hold = holder.hold("k")
    rival.grants()
    holder.program.stop()
    backup.restore()
    rival.log.wait_for("may have lost locks")
    assert rival.verdict("k") == "GRACE_PERIOD"
    holder.program.go_on()
    until(lambda: rival.verdict("k") == "BUSY", 60, "the lock is reclaimed")
    assert hold.is_valid()


def test_a_held_key_is_not_granted_while_a_restore_has_dropped_the_primary_keys(stack, primary):
    holder, rival = Node(stack, primary.url), Node(stack, primary.url)
    holder.hold("k")
    first_steps, _, _ = primary.run("pg_dump", "--clean", primary.url).partition("DROP TABLE")
    primary.run("psql", "--set=ON_ERROR_STOP=1", primary.url, stdin=first_steps)
    assert not rival.client.is_granted("k")
    rival.log.wait_for("lack their primary keys")


@pytest.mark.parametrize("first", ["a standby", "a primary that freezes"])
def test_the_primary_is_found_at_the_second_address_of_a_name(stack, folder, primary, standby, first):
    front = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", (standby if first == "a standby" else primary).port))))
    stack.enter_context(closing(Relay(("127.0.0.2", front.port), ("127.0.0.1", primary.port))))
    # Only a probe can leave the frozen address before this timeout.
    url = f"postgresql://holdfast@localhost:{front.port}/postgres?connect_timeout={LEASE}"
    node = Node(stack, url, env=preload(folder, "two_addresses_shim"))
    grant = node.client.acquire("k", lease=LEASE)
    until(lambda: Report(node).problems == {"postgres-durability": "warning"}, 60, "doctor finds one primary")
    front.silent = True
    assert node.grants()
    node.client.renew(grant)
