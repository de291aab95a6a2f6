# SPDX-License-Identifier: Apache-2.0
"""holdfast acquire, renew, release, inspect, ls and ping: for people, and as JSON for programs."""

import json
import os
import shlex
import socket
import subprocess

import pytest

from framework.cli import HOLDFAST, holdfast
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.shared_daemon import daemon, folder, session  # noqa: F401
from framework.waiting import TIMEOUT, until


def as_json(ran):
    assert ran.returncode == 0, ran.stderr
    return json.loads(ran.stdout)


def test_acquire_renew_and_release_with_json(daemon, client):
    grant = as_json(holdfast(daemon.address, "acquire", "json", "--lease=20s", "--json"))
    assert grant["acquired"] is True and grant["key"] == "json" and grant["fencing_token"] > 0
    state = client.inspect("json")
    assert state.holders[0].hold_id == grant["hold_id"] and not state.holders[0].has_session
    who = [f"--owner={grant['owner']}", f"--hold-id={grant['hold_id']}"]
    renewed = as_json(holdfast(daemon.address, "renew", "json", "--lease=30s", "--json", *who))
    assert renewed["renewed"] is True and 25_000 < renewed["valid_for_ms"] < 30_000
    released = as_json(holdfast(daemon.address, "--json", "release", "json", *who))
    assert released == {"released": True, "key": "json", "remaining_count": 0}
    again = holdfast(daemon.address, "release", "json", *who)
    assert again.returncode == 125 and again.stderr.startswith("holdfast: the hold has ended: ")


@pytest.mark.parametrize("key", ["printed", "--printed"])
def test_what_acquire_prints_renews_for_as_long_as_was_asked_for(daemon, key):
    printed = holdfast(daemon.address, "acquire", "--lease=20s", "--", key).stdout.splitlines()
    renew = next(line for line in printed if " renew " in line)
    program, *rest = shlex.split(renew)
    renewed = as_json(subprocess.run([program, "--json", *rest], capture_output=True, text=True, timeout=TIMEOUT, check=False))
    assert renewed["valid_for_ms"] < 20_000


def test_acquire_prints_how_to_release(daemon):
    assert "to release the lock:\n" in holdfast(daemon.address, "acquire", "labelled").stdout


def test_a_busy_key_without_a_holder_names_the_cause(daemon, client):
    client.release(client.acquire("kept", min_hold=60))
    ran = holdfast(daemon.address, "acquire", "kept")
    assert ran.returncode == 124 and "by a minimum hold" in ran.stderr


@pytest.mark.parametrize(("arguments", "message"), [
    (["acquire", ""], "KEY: must have"),
    (["acquire", "k", "--key", "a\tb"], "--key: must not contain"),
    (["acquire", "k", "--owner=short"], "--owner: must have"),
    (["acquire", "k", "--note", "n" * 5000], "--note: must have"),
    (["acquire", "k", "--namespace=UPPER"], "--namespace: may only contain"),
    (["close-session", "s" * 5000], "SESSION: must have"),
], ids=["key", "more-keys", "owner", "note", "namespace", "session"])
def test_a_bad_argument_is_named_once(daemon, arguments, message):
    ran = holdfast(daemon.address, *arguments)
    assert ran.returncode == 64 and message in ran.stderr


def test_owner_and_hold_come_from_the_environment_too(daemon, client):
    grant = client.acquire("env")
    env = {"HOLDFAST_OWNER": grant.owner, "HOLDFAST_HOLD_ID": grant.hold_id}
    assert holdfast(daemon.address, "release", "env", env=env).returncode == 0
    assert client.inspect("env").free


def test_a_busy_key_is_124_and_says_who_holds_it(daemon, client):
    client.acquire("taken", note="job 7")
    ran = holdfast(daemon.address, "acquire", "taken", "--json")
    assert ran.returncode == 124
    answer = json.loads(ran.stdout)
    assert answer["acquired"] is False and answer["reason"] == "BUSY" and answer["holders"][0]["note"] == "job 7"
    text = holdfast(daemon.address, "acquire", "taken")
    assert text.returncode == 124 and "job 7" in text.stderr


def test_inspect_says_who_holds_and_who_waits(daemon, client, session):
    assert as_json(holdfast(daemon.address, "inspect", "seen", "--json"))["free"] is True
    hold = session.acquire("seen", note="ünïcode")
    state = as_json(holdfast(daemon.address, "inspect", "seen", "--json"))
    assert state["free"] is False and state["fencing_token"] == hold.token
    (holder,) = state["holders"]
    assert holder["note"] == "ünïcode" and holder["has_session"] and holder["hold_count"] == 1
    assert 0 < holder["expires_in_ms"] <= 30_000 and hold.owner not in json.dumps(state)
    text = holdfast(daemon.address, "inspect", "seen").stdout
    assert "ünïcode" in text and str(hold.token) in text


def test_ls_lists_what_is_held_below_a_prefix(daemon, client):
    for key in ("list/a", "list/b", "elsewhere"):
        client.acquire(key)
    ran = holdfast(daemon.address, "ls", "list/", "--json")
    states = [json.loads(line) for line in ran.stdout.splitlines()]
    assert sorted(s["key"] for s in states) == ["list/a", "list/b"] and not any(s["free"] for s in states)
    text = holdfast(daemon.address, "ls", "list/").stdout
    assert "list/a" in text and "list/b" in text and "elsewhere" not in text


def test_namespaces_are_told_apart(daemon, client):
    client.acquire("ns", namespace="team-a")
    assert as_json(holdfast(daemon.address, "inspect", "ns", "--json"))["free"] is True
    assert as_json(holdfast(daemon.address, "--namespace=team-a", "inspect", "ns", "--json"))["free"] is False
    env = {"HOLDFAST_NAMESPACE": "team-a"}
    assert as_json(holdfast(daemon.address, "inspect", "ns", "--json", env=env))["free"] is False


def test_ping_says_whether_it_serves(daemon, folder):
    answer = as_json(holdfast(daemon.address, "ping", "--json"))
    assert answer["serving"] is True and answer["address"] == daemon.address and answer["round_trip_us"] > 0
    assert "serving" in holdfast(daemon.address, "ping").stdout
    nobody = holdfast(f"unix://{folder}/nobody.sock", "ping")
    assert nobody.returncode == 69 and "holdfastd" in nobody.stderr


def test_bench_measures_the_daemon_and_leaves_nothing_behind(daemon, client):
    answer = as_json(holdfast(daemon.address, "bench", "--seconds=1", "--json"))
    assert 0 < answer["pair_p50_us"] <= answer["pair_p99_us"] and answer["pairs_per_second"] > 0
    assert holdfast(daemon.address, "ls", "holdfast-bench/").stdout == ""
    assert "a second" in holdfast(daemon.address, "--namespace=team-a", "bench", "--seconds=1").stdout


def test_bench_says_why_it_cannot_measure(folder):
    nobody = holdfast(f"unix://{folder}/nobody.sock", "bench", "--seconds=1")
    assert nobody.returncode == 69 and "holdfastd" in nobody.stderr


def test_nobody_is_told_to_start_a_daemon_that_is_only_silent():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        ran = holdfast(f"127.0.0.1:{silent.getsockname()[1]}", "run", "k", "--", "true")
    assert ran.returncode == 69 and "overloaded" in ran.stderr and "Start it" not in ran.stderr


def test_ping_says_how_long_a_grace_period_lasts(folder):
    with RedisServer(folder) as server, Daemon(server.url, "--max-lease=20s", ready=False) as young:
        young.log.wait_for("grace period")
        ran = holdfast(young.address, "ping", "--json")
        answer = json.loads(ran.stdout)
        assert ran.returncode == 69 and answer["serving"] is False and answer["reason"] == "GRACE_PERIOD"
        assert 0 < answer["retry_after_ms"] <= 20_000
        run = holdfast(young.address, "run", "k", "--wait=0", "--", "echo", "ran")
        assert run.returncode == 69 and "grace period" in run.stderr and run.stdout == ""


def test_ping_does_not_wait_for_a_silent_store(folder):
    # The daemon's connection to the store times out only after a minute.
    with RedisServer(f"{folder}/silent") as server, Daemon(server.url, "--no-grace", "--max-lease=5m") as cut_off:
        server.stop()
        until(lambda: cut_off.health() == "NOT_SERVING", 30, "the silence is noticed")
        ran = holdfast(cut_off.address, "ping", "--json")
        server.go_on()
    answer = json.loads(ran.stdout)
    assert (ran.returncode, answer["serving"], answer["reason"]) == (69, False, "STORE_UNREACHABLE")
    assert "the store did not respond within 2s" in answer["message"]


def test_an_unreachable_store_points_to_the_doctor(folder):
    with RedisServer(f"{folder}/gone") as server, Daemon(server.url, "--no-grace") as cut_off:
        server.kill()
        until(lambda: cut_off.health() == "NOT_SERVING", 30, "the outage is noticed")
        ran = holdfast(cut_off.address, "inspect", "k")
    assert ran.returncode == 69 and "`holdfast doctor`" in ran.stderr


def test_an_error_as_json_names_code_reason_and_field(daemon):
    ran = holdfast(daemon.address, "--json", "release", "k", "--owner=an-owner-nobody-guesses", "--hold-id=" + "h" * 65)
    error = json.loads(ran.stderr)["error"]
    assert ran.returncode == 64 and error["reason"] == "INVALID_FIELD" and error["field"] == "hold_id"


def test_the_address_comes_from_the_environment(daemon):
    ran = subprocess.run([HOLDFAST, "ping"], env={**os.environ, "HOLDFAST_ADDRESS": daemon.address},
                         capture_output=True, text=True, timeout=TIMEOUT)
    assert ran.returncode == 0 and daemon.address in ran.stdout
