# SPDX-License-Identifier: Apache-2.0
"""The order service on PostgreSQL, with a role that has only the documented grants, through the server's maintenance."""

import subprocess
from collections.abc import Callable
from contextlib import ExitStack

import pytest

from framework.daemon import BIN
from framework.postgres_backup import BACKUPS, BaseBackup, Dump
from framework.postgres_server import PostgresServer, url_of
from framework.waiting import TIMEOUT, boot_now, boot_to, until
from framework.zones import Zones
from orders import Orders

MAX_LEASE = 60
RENEWAL = 10
AWAY = 2


def create_schema(server: PostgresServer) -> None:
    script = subprocess.check_output([f"{BIN}/holdfastd", "--print-schema"], text=True)
    server.sql(f"CREATE ROLE daemon_role LOGIN; CREATE ROLE application_role; {script}")
    server.sql("".join(line.removeprefix("--") for line in script.splitlines() if line.startswith("--   GRANT")))


def await_orders(orders: Orders) -> None:
    since = boot_now()
    until(lambda: orders.has_order_since(since), MAX_LEASE + TIMEOUT, "orders are handled")


@pytest.mark.parametrize("successor", ["itself", "asynchronous standby", "synchronous standby"])
def test_the_primary_shuts_down(stack: ExitStack, zones: Zones, check_routine: Callable[..., None], successor: str) -> None:
    primary = stack.enter_context(PostgresServer(zones=zones))
    create_schema(primary)
    primary.sql("CREATE TABLE leases (key text PRIMARY KEY, owner text, expires timestamptz)")
    standby = stack.enter_context(PostgresServer(standby_of=primary, zones=zones, zone=1))
    if successor == "synchronous standby":
        primary.require(standby)

    def replace() -> None:
        primary.shut_down()
        boot_to(boot_now() + AWAY)
        (primary.start if successor == "itself" else standby.promote)()

    # A link accepts connections for a server that is down, and libpq then tries no later host.
    check_routine(Orders.on_holdfast(stack, zones, url_of(primary, standby, user="daemon_role")),
                  Orders.in_each_zone(stack, zones, "lease-table", url_of(standby, primary)), replace)


@pytest.mark.parametrize("way", BACKUPS)
def test_a_backup_a_rolling_restart_and_a_restore_cost_no_lock(stack: ExitStack, zones: Zones, report: Callable[..., None],
                                                               way: type[Dump | BaseBackup]) -> None:
    primary = stack.enter_context(PostgresServer("wal_retrieve_retry_interval = 5s", zones=zones))
    create_schema(primary)
    standbys = [stack.enter_context(PostgresServer(standby_of=primary, name=f"zone{zone}", zones=zones, zone=zone)) for zone in (1, 2)]
    primary.set("synchronous_standby_names", "ANY 1 (zone1, zone2)")
    orders = Orders.on_holdfast(stack, zones, url_of(*standbys, primary, user="daemon_role"))
    await_orders(orders)
    backup = way(primary)  # the jobs start over 8 s, so it lacks most of their locks
    until(orders.runs_every_job, TIMEOUT, "the jobs run")

    for server in (*standbys, primary):
        server.shut_down()
        server.start()
        await_orders(orders)
    assert primary.value("SELECT incarnation < (SELECT min(joined) FROM holdfast.daemons) FROM holdfast.state"), "no grace period"

    backup.restore()
    until(lambda: primary.value("SELECT holdfast.in_grace()"), TIMEOUT, "the restore is noticed")
    await_orders(orders)
    boot_to(boot_now() + RENEWAL + 5)  # by then, each holder has found out whether it still holds
    orders.stop()
    figures = orders.figures()
    report("Holdfast", **figures._asdict())
    assert (figures.overlaps, figures.lost_locks) == (0, 0)
    assert orders.tokens_increase()
