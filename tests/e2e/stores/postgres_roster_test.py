# SPDX-License-Identifier: Apache-2.0
"""After the promotion of an asynchronous standby, the daemons end the grace period if they can prove that no grant was lost."""

import subprocess

import psycopg2
import pytest

from framework.daemon import BIN, Daemon
from framework.postgres_server import PgBouncer, PostgresServer, url_of
from framework.raw_session import RawSession
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, stays, until

LONG = 600  # no full grace period ends within a test
# As a daemon of 0.4.0 does, whose id is odd.
REGISTER_OLDER = "CALL holdfast.register(7, %s, 60000, 0, 0, 0, 0, 0, 0, 0, false, false, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"


class Fleet:
    def __init__(self, stack, pooled=False):
        self._stack = stack
        self.primary = stack.enter_context(PostgresServer())
        self.standby = stack.enter_context(PostgresServer(standby_of=self.primary))
        self._pooler = stack.enter_context(PgBouncer(self.primary)) if pooled else None
        self.first, self.second = self.start(), self.start()
        until(lambda: self.seats() == 2, TIMEOUT, "two daemons have a seat")

    def start(self, *flags, ready=True):
        url = self._pooler.url if self._pooler else url_of(self.primary, self.standby)
        daemon = self._stack.enter_context(Daemon(url, f"--max-lease={LONG}s", *flags, ready=ready))
        daemon.client = self._stack.enter_context(UnaryClient(daemon.address))
        return daemon

    def seats(self):
        return self.primary.value("SELECT holdfast.read_daemon_roster(NULL) -> 'live'")

    def freeze_and_lag(self):
        """The standby gets every write of the keepers, and nothing later."""
        for keeper in (self.first, self.second):
            keeper.program.stop()
        until(lambda: not self.primary.sql("SELECT FROM pg_stat_activity WHERE application_name = 'holdfastd' AND state <> 'idle'"),
              TIMEOUT, "their last statements have ended")
        self.standby.catch_up(self.primary)
        self.standby.follow(None)

    def switch_over(self):
        self.primary.shut_down()
        self.standby.promote()
        if self._pooler:
            self._pooler.point_at(self.standby)
        for keeper in (self.first, self.second):
            keeper.program.go_on()

    def assert_pauses(self):
        for keeper in (self.first, self.second):
            keeper.log.wait_for("the store is in its grace period")
        stays(lambda: not self.first.client.is_granted("free"), 2, "grants pause")

    def await_grants(self):
        for keeper in (self.first, self.second):
            until(lambda daemon=keeper: daemon.client.is_granted(daemon.address), TIMEOUT, "grants resume")


@pytest.fixture
def fleet(stack):
    return Fleet(stack)


@pytest.mark.parametrize("pooled", [False, True])
def test_grants_resume_with_every_lock(stack, pooled):
    fleet = Fleet(stack, pooled)
    third, rival = fleet.start("--roster=off"), fleet.second.client
    stack.enter_context(RawSession(fleet.first.address, ttl=LONG, lease=LONG)).acquire("session")
    sessionless = third.client.acquire("sessionless", lease=LONG)
    rival.release(rival.acquire("nightly", min_hold=LONG))
    fleet.switch_over()
    fleet.await_grants()
    assert [outcome(rival.try_acquire(key)) for key in ("session", "sessionless", "nightly")] == ["BUSY"] * 3
    rival.release(sessionless)
    assert rival.acquire("sessionless").fencing_token > sessionless.fencing_token
    with pytest.raises(psycopg2.Error, match=r"older than 0\.5\.0 has to wait"):
        fleet.standby.sql(REGISTER_OLDER, 1)
    until(lambda: fleet.standby.value("SELECT holdfast.read_daemon_roster(NULL) -> 'live'") == 2, TIMEOUT, "they are ready to switch back")


def test_the_grace_period_waits_for_a_killed_daemon(fleet):
    fleet.start().kill()
    fleet.switch_over()
    fleet.first.log.wait_for("the grace period waits for daemon ")
    fleet.assert_pauses()


def test_a_confirmed_daemon_that_the_standby_does_not_know_prevents_an_early_end(fleet):
    fleet.freeze_and_lag()
    unknown = fleet.start(ready=False)
    fleet.first.program.go_on()
    until(lambda: unknown.client.is_granted("k"), TIMEOUT, "it is confirmed")
    unknown.kill()
    fleet.switch_over()
    fleet.assert_pauses()


def test_a_daemon_that_outwaits_the_keepers_prevents_an_early_end(fleet):
    fleet.freeze_and_lag()
    with pytest.raises(psycopg2.Error, match="no other daemon has confirmed it"):
        fleet.primary.sql(REGISTER_OLDER, 1)
    unknown = fleet.start(ready=False)
    until(lambda: unknown.client.is_granted("k"), TIMEOUT, "it grants")
    assert fleet.seats() < 2
    fleet.primary.sql(REGISTER_OLDER, 2)
    unknown.kill()
    fleet.switch_over()
    fleet.assert_pauses()


def test_only_a_starting_daemon_waits_for_its_confirmation(fleet):
    fleet.freeze_and_lag()
    fleet.primary.sql("ALTER FUNCTION pg_sleep RENAME TO unavailable")
    register = "CALL holdfast.register(%s, 1, 60000, 0, %s, 0, 0, 0, 0, 0, false, false, NULL, NULL, NULL, NULL, NULL, NULL, NULL)"
    with pytest.raises(psycopg2.Error, match="pg_sleep"):
        fleet.primary.sql(register, 8, 0)
    assert fleet.primary.sql(register, 10, fleet.primary.value("SELECT incarnation FROM holdfast.state"))


@pytest.mark.timed
def test_a_lock_stays_taken_whose_renewal_at_an_unconfirmed_daemon_was_lost(fleet):
    grant = fleet.first.client.acquire("k", lease=5)
    expired = boot_now() + 5
    fleet.freeze_and_lag()
    unknown = fleet.start(ready=False)
    unknown.log.wait_for("no other daemon has confirmed it")
    unknown.client.renew(grant, lease=LONG)
    with pytest.raises(Refused, match="grace period"):
        unknown.client.try_acquire("free")
    unknown.kill()
    fleet.switch_over()
    fleet.await_grants()
    boot_to(expired + 1)
    assert outcome(fleet.second.client.try_acquire("k")) == "BUSY"


def test_the_successor_of_a_killed_daemon_takes_no_further_seat(fleet):
    for keeper in (fleet.first, fleet.second):
        keeper.kill()
    fleet.primary.sql("CALL holdfast.leave(%s, 0, 0)", fleet.primary.value("SELECT min(id) FROM holdfast.daemons"))
    fleet.start()
    stays(lambda: fleet.seats() < 2, 1, "it waits for the other seat's keeper")


def test_seats_from_an_asynchronous_time_do_not_affect_a_synchronous_switchover(fleet):
    fleet.primary.require(fleet.standby)
    until(lambda: fleet.primary.value("SELECT bool_and(synchronous) FROM holdfast.daemons"), TIMEOUT, "both commit synchronously")
    for keeper in (fleet.first, fleet.second):
        keeper.program.stop()
    fleet.primary.shut_down()
    fleet.standby.promote()
    fleet.start(ready=False).log.wait_for("the store is in its grace period")
    assert "protects" not in fleet.standby.value("SELECT holdfast.read_daemon_roster(NULL)")


def test_daemons_take_seats_once_the_owner_has_upgraded_the_routines(stack):
    primary = stack.enter_context(PostgresServer())
    stack.enter_context(PostgresServer(standby_of=primary))
    script = subprocess.check_output([f"{BIN}/holdfastd", "--print-schema"], text=True)
    grants = "".join(line.removeprefix("--") for line in script.splitlines() if line.startswith("--   GRANT"))
    primary.sql(f"CREATE ROLE daemon_role LOGIN; CREATE ROLE application_role; {script} {grants}")
    primary.sql("COMMENT ON FUNCTION holdfast.server_id() IS 'Holdfast routines 2'; DROP PROCEDURE holdfast.sync_daemon_roster")
    stack.enter_context(Daemon(url_of(primary, user="daemon_role"))).log.wait_for("cannot upgrade the routines")
    primary.sql(script)
    until(lambda: primary.value("SELECT holdfast.read_daemon_roster(NULL) -> 'live'"), TIMEOUT, "it has a seat")
