# SPDX-License-Identifier: Apache-2.0
"""Listings on a Redis database that other programs fill with their keys."""
from contextlib import closing

from framework.cli import HOLDFAST
from framework.daemon import Daemon
from framework.doctor import Report, assert_names
from framework.relay import Relay
from framework.terminal import Terminal
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until

CACHE_KEYS = 200_000


def test_a_listing_is_complete_and_takes_one_round_trip_for_2000_foreign_keys(stack, redis_server):
    redis_server.client.execute_command("DEBUG", "POPULATE", CACHE_KEYS, "cache")
    client = stack.enter_context(UnaryClient(stack.enter_context(Daemon(redis_server.url, "--no-grace")).address))
    keys = sorted(client.acquire(f"job{number}", lease=60).key for number in range(300))
    assert sorted(state.key for state in client.list()) == keys
    assert redis_server.client.info("commandstats")["cmdstat_scan"]["calls"] <= CACHE_KEYS / 2000 + 2


def test_doctor_advises_a_database_without_other_programs_keys(stack, redis_server):
    daemon = stack.enter_context(Daemon(redis_server.url, "--no-grace"))
    elsewhere = stack.enter_context(Daemon(f"{redis_server.url}?db=1", "--no-grace"))
    redis_server.client.execute_command("DEBUG", "POPULATE", CACHE_KEYS, "holdfast:default")
    assert "redis-database" in Report(daemon).checks("ok")
    redis_server.client.execute_command("DEBUG", "POPULATE", CACHE_KEYS, "cache")
    assert "a database of its own" in assert_names(daemon, "warning", "redis-database", "keys of other programs").text
    assert "redis-database" in Report(elsewhere).checks("ok")


def test_top_pauses_four_times_as_long_as_a_listing_takes(stack, folder, redis_server):
    scans = []

    def note_scan(data):
        if b"\r\nSCAN\r\n" in data:
            scans.append(boot_now())
        return data

    relay = stack.enter_context(closing(Relay(f"{folder}/relay", redis_server.socket, requests=note_scan)))
    daemon = stack.enter_context(Daemon(f"redis+unix://{relay.path}", "--no-grace"))
    relay.delay = 0.2
    with Terminal([HOLDFAST, f"--address={daemon.address}", "top", "--interval=100ms"]):
        until(lambda: len(scans) >= 5, 3 * TIMEOUT, "top has refreshed")
    assert scans[4] - scans[2] >= 2 * 5 * relay.delay  # its watch also begins with a SCAN
