# SPDX-License-Identifier: Apache-2.0
"""A release is retried for as long as its lock would be valid."""

import signal
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.relay import Relay
from framework.waiting import stays

WAITING = "for a daemon to release the lock"
OUTAGE = 7  # seconds, longer than any timeout of a single call


@pytest.fixture
def store(redis_server):
    return redis_server.url


def is_running(program):
    return program.process.poll() is None


def finish_without_a_daemon(jobs, daemon, flags):
    run = jobs.start(f"exec holdfast run $KEY {flags} -- ./worker 7")
    jobs.worker()
    daemon.kill()
    jobs.finish()
    run.err.wait_for(WAITING)
    return run


@pytest.mark.parametrize("flags", ["", "--key=other", "--reconnect-grace=60s"])
def test_run_releases_after_an_outage(jobs, daemon, flags):
    run = finish_without_a_daemon(jobs, daemon, f"--lease=60s {flags}")
    stays(lambda: is_running(run), OUTAGE, "run waits")
    daemon.start()
    assert run.wait() == 7
    said = run.err.wait_end()
    assert "could not" not in said and "lost" not in said
    assert jobs.run("holdfast acquire $KEY --key=other")[0] == 0


def test_run_releases_once_its_daemon_has_its_store_again(tmp_path, folder, redis_server):
    with closing(Relay(f"{folder}/link.sock", redis_server.socket)) as link, \
            Daemon(f"redis+unix://{link.path}", "--no-grace") as daemon, Jobs(tmp_path, daemon.address) as jobs:
        run = jobs.start("exec holdfast run $KEY --lease=60s -- ./worker 7")
        jobs.worker()
        link.refusing = True
        link.cut()
        jobs.finish()
        run.err.wait_for(WAITING)
        stays(lambda: is_running(run), OUTAGE, "run waits")
        link.refusing = False
        assert run.wait() == 7 and "could not" not in run.err.wait_end()
        assert jobs.run("holdfast acquire $KEY --wait=10s")[0] == 0


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_the_wait_of_run(jobs, daemon, number):
    run = finish_without_a_daemon(jobs, daemon, "--lease=60s")
    run.signal(number)
    assert run.wait(5) == 7 and "could not release" in run.err.wait_end()


def test_run_waits_no_longer_than_its_lock_is_valid(jobs, daemon):
    run = finish_without_a_daemon(jobs, daemon, "--lease=10s")
    assert run.wait(20) == 7 and "could not release" in run.err.wait_end()


def test_a_held_lock_is_released_after_an_outage(jobs, daemon):
    assert jobs.run("holdfast hold $KEY --key=other --state-file=state --max-hold=2m --lease=60s")[0] == 0
    daemon.kill()
    release = jobs.start("holdfast release --state-file=state")
    stays(lambda: is_running(release), OUTAGE, "release waits")
    daemon.start()
    assert release.wait() == 0 and WAITING in release.err.wait_end()
    assert jobs.run("holdfast acquire $KEY --key=other")[0] == 0


def test_the_release_of_a_held_lock_waits_no_longer_than_its_lease(jobs, daemon):
    assert jobs.run("holdfast hold $KEY --state-file=state --max-hold=2m --lease=6s")[0] == 0
    daemon.kill()
    assert jobs.start("holdfast release --state-file=state").wait(20) == 69
