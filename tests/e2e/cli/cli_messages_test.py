# SPDX-License-Identifier: Apache-2.0
"""A message names the one cause, and the next step."""

import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT, until


@pytest.fixture
def store(memory):
    return memory


def test_a_loss_blames_the_max_hold_only_if_that_is_the_cause(jobs, daemon):
    code, _, errors = jobs.run("holdfast run $KEY --quiet --max-hold=2s -- sleep 600")
    assert code == 125 and "max" in errors and "daemon" not in errors and " or " not in errors
    job = jobs.start("holdfast run $KEY --wait=1m --quiet --lease=8s --max-hold=1h -- ./worker")
    jobs.worker()
    daemon.kill()
    assert job.wait() == 125 and "(no daemon responds)" in job.err.wait_end(TIMEOUT)


def test_a_command_that_is_stopped_ahead_of_its_max_hold_is_recorded_as_a_loss(daemon):
    assert holdfast(daemon.address, "run", "k", "--max-hold=10s", "--", "sleep", "600").returncode == 125
    until(lambda: "lost (max_hold)" in holdfast(daemon.address, "inspect", "k").stdout, TIMEOUT, "the loss is in the history")


@pytest.mark.parametrize("command", ["run $KEY --wait=1m {} -- true", "hold $KEY --wait=1m {} --fd=9 9>/dev/null"])
def test_a_wait_is_reported_where_somebody_reads_along(jobs, client, command):
    key = jobs.folder.name
    client.acquire(key, lease=60, note="the rival")
    jobs.start("CI=true holdfast " + command.format("")).err.wait_for(f"waiting for {key}: held by")
    jobs.terminal("holdfast " + command.format("")).wait_for("the rival")
    silent = [jobs.start(f"CI={ci} exec holdfast " + command.format(flag)) for ci, flag in (("true", "--quiet"), ("", ""), ("false", ""))]
    client.wait_queue(key, 5)
    for waiter in silent:
        waiter.kill()
        assert waiter.err.wait_end(TIMEOUT) == ""


def test_a_new_redis_says_how_to_end_its_grace_period(redis_server, tmp_path):
    with Daemon(redis_server.url, "--max-lease=10m", ready=False) as daemon, Jobs(tmp_path, daemon.address) as jobs:
        daemon.log.wait_for("the store is in its grace period")
        waiter = jobs.start("CI=1 holdfast run k --wait=1m -- true")
        waiter.err.wait_for("`holdfast end-grace` ends it now")
        code, _, errors = jobs.run("holdfast acquire k")
        assert code == 69 and "grace period for another" in errors and "end-grace" in errors
        assert jobs.run("holdfast end-grace")[0] == 0 and waiter.wait() == 0


def test_a_wrong_store_password_is_the_one_cause(folder):
    with RedisServer(folder) as redis:
        redis.client.config_set("requirepass", "right")
        with Daemon(redis.url.replace("//", "//:wrong@", 1), ready=False) as daemon:
            daemon.program.out.wait_for("It grants no locks until it can use the store: the store rejected the password")
            errors = holdfast(daemon.address, "run", "k", "--wait=0", "--", "true").stderr
            assert "rejected the password" in errors and "undone" not in errors


def test_the_port_of_another_protocol_is_named(memory):
    with Daemon(memory, "--admin=127.0.0.1:0") as daemon:
        ran = holdfast(daemon.admin.removeprefix("http://"), "inspect", "k")
        assert ran.returncode == 69 and "an HTTP port" in ran.stderr and "running" not in ran.stderr


def test_acquire_waits_through_a_restart(jobs, daemon, client):
    rival = client.acquire(jobs.folder.name, lease=60)
    waiter = jobs.start("holdfast acquire $KEY --wait=2m")
    client.wait_queue(jobs.folder.name, 1)
    daemon.restart()
    assert jobs.run(f"holdfast release $KEY --owner={rival.owner} --hold-id={rival.hold_id}")[0] == 0 and waiter.wait() == 0
