# SPDX-License-Identifier: Apache-2.0
"""holdfast run in unattended jobs: slow shutdowns, blocked output, cron races and lists of addresses."""

import os
import pathlib
import signal

import pytest

from framework.cli import holdfast
from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.process import is_there
from framework.waiting import process_ends, stays, until


@pytest.fixture
def store(memory):
    return memory


def test_a_shutdown_may_take_longer_than_the_lease(jobs):
    job = jobs.start("exec holdfast run $KEY --lease=10s -- sh -c './worker; true'")
    worker = jobs.worker()
    job.signal(signal.SIGTERM)
    job.err.wait_for(f"pid {worker}", 60)
    stays(lambda: is_there(worker), 11, "it shuts down")
    assert jobs.is_locked() and jobs.signals() == ["TERM"]
    job.signal(signal.SIGTERM)
    until(lambda: jobs.signals() == ["TERM"] * 2, 60, "a second signal is forwarded too")
    jobs.finish()
    assert job.wait(60) == 143


@pytest.mark.parametrize("command", ["./worker", "sh -c 'setsid ./worker & wait'"])
def test_kill_after_bounds_a_shutdown(jobs, command):
    job = jobs.start(f"exec holdfast run $KEY --kill-after=2s -- {command}")
    worker = jobs.worker()
    job.signal(signal.SIGTERM)
    assert job.wait(60) in (137, 143) and "--kill-after" in job.err.wait_end()
    assert not is_there(worker) and not jobs.is_locked()


@pytest.mark.parametrize("kill", [os.kill, os.killpg])
def test_a_nested_run_keeps_both_locks_until_its_job_has_stopped(jobs, client, kill):
    job = jobs.start("exec $LOCK holdfast run inner -- ./worker 3")
    jobs.worker()
    kill(job.pid, signal.SIGTERM)
    until(jobs.signals, 60, "it arrives")
    assert jobs.is_locked() and not client.inspect("inner").free
    jobs.finish()
    assert job.wait(60) == 3


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can start another user's process")
@pytest.mark.parametrize("is_lost", [False, True])
def test_another_users_process_is_named_and_keeps_the_key(jobs, is_lost):
    """Without CAP_KILL, root can no more signal that process than a user can signal sudo's command."""
    jobs.script("job", "setpriv --reuid=65534 sh -c 'echo $$; exec sleep 120' >log & wait")
    job = jobs.start("exec setpriv --bounding-set=-kill --inh-caps=-kill holdfast run $KEY --lease=60s --kill-after=1s -- sh job")
    worker = jobs.worker()
    jobs.run("holdfast force-release $KEY" if is_lost else f"kill {job.pid}")
    job.err.wait_for(f"not permitted to kill pid {worker}")
    assert jobs.is_locked()
    os.kill(worker, signal.SIGKILL)
    assert job.wait(60) in ((125,) if is_lost else (137, 143))
    until(lambda: not jobs.is_locked(), 30, "the key is free")


def test_a_retry_waits_for_the_processes_of_the_failed_attempt(jobs):
    jobs.script("job", "test -s log && exec test -e finish; setsid ./worker & until test -s log; do sleep 0.1; done; false")
    job = jobs.start("exec holdfast run $KEY --retry=1 -- sh job")
    until(jobs.signals, 60, "the worker is asked to stop")
    jobs.finish()
    assert job.wait(60) == 0


def test_a_signal_is_forwarded_after_the_witness_was_killed(jobs):
    job = jobs.start("exec $LOCK ./worker")
    jobs.worker()
    children = pathlib.Path(f"/proc/{job.pid}/task/{job.pid}/children").read_text().split()
    until(lambda: all("holdfast" not in pathlib.Path(f"/proc/{pid}/cmdline").read_text() for pid in children), 60, "they are renamed")
    os.kill(next(int(pid) for pid in children if os.getpgid(int(pid)) == job.pid), signal.SIGKILL)
    job.signal(signal.SIGTERM)
    assert until(jobs.signals, 60, "it arrives") == ["TERM"]


def test_a_full_stderr_delays_neither_a_resume_nor_a_stop(jobs, daemon):
    fill = "mkfifo full; exec 9<>full; dd if=/dev/zero of=full oflag=nonblock"
    job = jobs.start(f"{fill}; exec holdfast run $KEY --lease=60s -- ./worker 2>full")
    worker = jobs.worker()
    daemon.restart()
    until(lambda: "holdfast run" in jobs.run("holdfast sessions")[1], 30, "it resumes")
    assert jobs.run("holdfast force-release $KEY")[0] == 0
    assert process_ends(worker, 30) and jobs.signals() == ["TERM"] and job.wait(60) == 125


def test_quiet_hides_a_busy_lock_but_no_error(jobs, client):
    client.acquire("k", lease=60)
    assert jobs.run("holdfast run k --quiet --wait=0 -- echo ran") == (124, "", "")
    code, _, errors = jobs.run("holdfast run k --quiet --wait=1s --address=unix://$PWD/none -- true")
    assert code == 69 and "cannot reach" in errors and "retrying" not in errors
    code, _, errors = jobs.run("holdfast run other --quiet --max-hold=2s -- sleep 60")
    assert code == 125 and "lost the lock" in errors


@pytest.mark.parametrize("command", ["run k {} -- true", "acquire k {}", "hold k {} --max-hold=5s --state-file=state"])
def test_a_wait_without_limit_outlasts_a_hangup_under_nohup_and_a_restart(jobs, daemon, client, command):
    client.acquire("k", lease=60)
    job = jobs.start("exec nohup holdfast " + command.format("--wait=forever"))
    client.wait_queue("k", 1)
    job.signal(signal.SIGHUP)
    daemon.restart()
    until(lambda: "1 waiting" in jobs.run("holdfast inspect k")[1], 30, "it waits again")
    jobs.run("holdfast force-release k --immediate")
    assert job.wait(60) == 0


def test_commands_use_the_first_address_that_responds(daemon, folder):
    with Daemon(f"memory:{folder}/frozen") as frozen:
        frozen.program.stop()
        addresses = f"unix://{folder}/none, {frozen.address},{daemon.address}"
        for command in "run k --wait=30s -- true", "acquire k", "ls", "ping":
            ran = holdfast(addresses, *command.split(), within=60)
            assert ran.returncode == 0, ran.stderr
        assert ran.stdout.startswith(f"{daemon.address}: serving")
        assert holdfast(addresses, "drain").returncode == 64
    assert "'typo' is not a valid address" in holdfast(f"{daemon.address},typo", "ping").stderr


def test_a_run_moves_to_the_next_address(redis_server, tmp_path):
    with Daemon(redis_server.url, "--no-grace") as first, Daemon(redis_server.url, "--no-grace") as second, \
            Jobs(tmp_path, f"{first.address},{second.address}") as jobs:
        job = jobs.start("exec $LOCK ./worker")
        jobs.worker()
        first.kill()
        job.err.wait_for("reconnected")
        assert jobs.is_locked()
        jobs.finish()
        assert job.wait(60) == 0 and not jobs.is_locked()
