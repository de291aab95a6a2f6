# SPDX-License-Identifier: Apache-2.0
"""holdfast hold, check and release: a lock across the steps of a CI job."""

import json
import os
import signal

import pytest

from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.waiting import TIMEOUT, boot_now, boot_to, process_ends, stays, until

HOLD = "holdfast hold $KEY --state-file=state"
CHECK = "holdfast check --state-file=state"
RELEASE = "holdfast release --state-file=state"


@pytest.fixture
def store(memory):
    return memory


def hold(jobs, flags="--max-hold=2m"):
    """Returns the renewing process. The step's pipes close, and its process group is killed."""
    _, output, errors = jobs.run(f"{HOLD} --json {flags} 7>&1; kill -9 0")
    assert not errors and "owner" not in output
    return json.loads(output.splitlines()[0])["pid"]


def test_locks_outlast_their_step_their_lease_and_their_daemon(redis_server, tmp_path):
    with Daemon(redis_server.url, "--no-grace") as first, Daemon(redis_server.url, "--no-grace") as second, \
            Jobs(tmp_path, f"{first.address},{second.address}") as jobs:
        renewer = hold(jobs, "--max-hold=2m --lease=10s --key=second --namespace=ci")
        assert (tmp_path / "state").stat().st_mode & 0o777 == 0o600
        first.kill()
        boot_to(boot_now() + 11)
        code, output, _ = jobs.run(f"env -u HOLDFAST_ADDRESS {CHECK}")
        assert code == 0 and "holding second" in output
        assert jobs.run(f"{RELEASE} && holdfast acquire $KEY --key=second --namespace=ci")[0] == 0
        assert process_ends(renewer, 30) and not (tmp_path / "state").exists()


@pytest.mark.parametrize("end", ["max hold", "force-release", "killed"])
def test_later_steps_learn_that_the_lock_has_ended(jobs, end):
    renewer = hold(jobs, f"--lease=10s --max-hold={'3s' if end == 'max hold' else '2m'}")
    if end == "force-release":
        assert jobs.run(f"holdfast force-release $KEY && {CHECK}")[0] == 125
    if end == "killed":
        os.kill(renewer, signal.SIGKILL)
    assert process_ends(renewer, 60)
    code, _, errors = jobs.run(CHECK)
    cause = {"max hold": "it reached its max hold", "force-release": "an operator force-released it",
             "killed": "its background process has ended"}[end]
    assert (code, errors) == (125, f"holdfast: lost the lock {jobs.folder.name}: {cause}")
    until(lambda: not jobs.is_locked(), 60, "the key is free")
    assert jobs.run(f"holdfast acquire $KEY --lease=60s && {RELEASE}")[0] == 125 and jobs.is_locked()


def test_renewals_go_on_if_nobody_reads_the_output(jobs):
    assert jobs.run(f"mkfifo pipe; exec 8<>pipe 9>pipe 8<&-; {HOLD} --max-hold=1m >&9 && {CHECK} && {RELEASE}")[0] == 0


def test_a_release_in_an_outage_goes_on_and_can_be_repeated(jobs, daemon):
    renewer = hold(jobs, "--max-hold=2m --lease=60s")
    daemon.kill()
    assert jobs.run(CHECK)[0] == 69
    interrupted = jobs.start(f"exec {RELEASE}")
    interrupted.err.wait_for("waiting up to")
    interrupted.signal(signal.SIGTERM)
    assert interrupted.wait(5) == -signal.SIGTERM and jobs.run(CHECK)[0] == 125
    daemon.start()
    assert process_ends(renewer, TIMEOUT) and not jobs.is_locked()
    assert jobs.run(RELEASE)[:2] == (0, f"released {jobs.folder.name}") and not (jobs.folder / "state").exists()


def test_a_job_that_did_not_get_the_lock_releases_nothing(jobs, client):
    client.acquire(jobs.folder.name, lease=60)
    assert [jobs.run(line)[0] for line in (f"{HOLD} --max-hold=1m --wait=0", CHECK, RELEASE)] == [124, 125, 0]
    cancelled = jobs.start(f"exec {HOLD} --max-hold=1m --wait=forever")
    client.wait_queue(jobs.folder.name, 1)
    cancelled.kill()
    client.wait_queue(jobs.folder.name, 0, 30)
    assert jobs.is_locked()


def test_mistakes_are_named_and_change_nothing(jobs):
    hold(jobs)
    other = "holdfast hold other --max-hold=1m --state-file"
    for line, cause in {HOLD: "--max-hold is required", f"{HOLD} --max-hold=0": "must not be 0", f"{other}=state": "uses it",
                        f"{other}=worker": "not written by", f"{other}=no/folder": "No such file", f"{RELEASE}x": "No such file",
                        f"ln -s state link; {other}=link": "symbolic link", f"{RELEASE} other": "excludes",
                        "holdfast acquire other --lease=30m": "holdfast hold", "holdfast hold other": "--state-file or --fd",
                        "holdfast hold other --fd=9": "not open", "holdfast hold other --fd=9 9>&1": "not a file",
                        f"{other}=x --on-lost=kill": "requires --fd"}.items():
        code, _, errors = jobs.run(line)
        assert code == 64 and cause in errors, (line, errors)
    assert jobs.run(f"test -s worker && holdfast acquire other && {CHECK} && {RELEASE}")[0] == 0


def test_the_lock_survives_a_restart_of_redis(redis_server, tmp_path):
    with Daemon(redis_server.url, "--no-grace", "--max-lease=20s") as daemon, Jobs(tmp_path, daemon.address) as jobs:
        hold(jobs)
        redis_server.restart()
        assert jobs.run("holdfast run other --wait=1m -- true")[0] == 0  # after the grace period
        assert jobs.is_locked() and jobs.run(f"{CHECK} && {RELEASE}")[0] == 0 and not jobs.is_locked()


def test_a_killed_background_process_leaves_the_lock_to_its_lease(redis_server, tmp_path):
    with Daemon(redis_server.url, "--no-grace") as first, Daemon(redis_server.url, "--no-grace") as second, \
            Jobs(tmp_path, first.address) as jobs:
        os.kill(hold(jobs, "--max-hold=2m --lease=60s"), signal.SIGKILL)
        stays(jobs.is_locked, 1, "the step may still be running")
        assert jobs.run(f"{RELEASE} --address={second.address},{first.address}")[0] == 0 and not jobs.is_locked()


@pytest.mark.parametrize(("flag", "code"), [("", 0), ("--immediate", 125)])
def test_release_says_whether_a_force_release_let_another_in(jobs, flag, code):
    hold(jobs, "--max-hold=2m --lease=60s")
    assert jobs.run(f"holdfast force-release $KEY {flag} && {RELEASE}")[0] == code and not jobs.is_locked()


def test_check_sees_a_force_release_at_another_daemon(redis_server, tmp_path):
    with Daemon(redis_server.url, "--no-grace") as first, Daemon(redis_server.url, "--no-grace") as second, \
            Jobs(tmp_path, first.address) as jobs:
        hold(jobs, "--max-hold=5m --lease=60s")
        code, _, errors = jobs.run(f"export HOLDFAST_ADDRESS={second.address}; {CHECK} && holdfast force-release $KEY && {CHECK}")
        assert code == 125 and "force-released" in errors and jobs.is_locked()
        assert jobs.run(RELEASE)[0] == 0 and not jobs.is_locked()


# One script for each job, as with `flock 9`; and a runner process for each job, which starts a shell for each step.
JOB_SCRIPTS = {
    "trap": f"trap '{RELEASE}' EXIT; {HOLD} --max-hold=2m --wait=0 && {CHECK} && ./worker",
    "steps": f"sh -c '{HOLD} --max-hold=2m --wait=0; exit $?' && ./worker; code=$?; sh -c '{RELEASE}; exit $?'; exit $code",
}


@pytest.mark.parametrize("style", JOB_SCRIPTS)
def test_a_second_job_with_the_same_state_file_releases_nothing(jobs, style):
    first = jobs.start(JOB_SCRIPTS[style])
    jobs.worker()
    for _ in range(2):
        code, output, _ = jobs.run(JOB_SCRIPTS[style])
        assert code == 64 and "nothing to release" in output and jobs.is_locked()
    assert jobs.run(f"{HOLD} --max-hold=1m; {CHECK}; exit $?")[0] == 125
    jobs.finish()
    assert first.wait() == 0 and not jobs.is_locked() and not list(jobs.folder.glob("state*"))


def test_a_late_release_of_a_failed_job_spares_the_next_holder(jobs, client):
    rival = client.acquire(jobs.folder.name, lease=60)
    failed = jobs.start(f"{HOLD} --max-hold=1m --wait=0; ./worker; {RELEASE}; exit $?")
    jobs.worker()
    client.release(rival)
    hold(jobs)
    jobs.finish()
    assert failed.wait() == 0 and jobs.is_locked()
    assert jobs.run(RELEASE)[0] == 0 and not jobs.is_locked()


@pytest.mark.parametrize("arguments", ["$KEY --wait=soon", "$KEY --fd=9", "other"])
def test_a_hold_that_fails_early_releases_nothing(jobs, arguments):
    jobs.start(JOB_SCRIPTS["trap"])
    jobs.worker()
    assert jobs.run(f"trap '{RELEASE}' EXIT; holdfast hold {arguments} --max-hold=1m --state-file state")[0] == 64
    assert jobs.is_locked()


@pytest.mark.parametrize("end", [RELEASE, f"holdfast force-release $KEY --immediate; while {CHECK}; do :; done"])
def test_a_job_whose_lock_has_ended_spares_the_next_holder(jobs, end):
    earlier = jobs.start(f"{HOLD} --max-hold=1m --lease=2s; {end}; ./worker; {CHECK}; checked=$?; {RELEASE}; exit $checked")
    jobs.worker()
    until(lambda: jobs.run(f"{HOLD} --max-hold=2m && {CHECK} || {{ {RELEASE}; exit 1; }}")[0] == 0, TIMEOUT, "the next job holds")
    jobs.finish()
    assert earlier.wait() == 125 and jobs.is_locked()
    assert jobs.run(RELEASE)[0] == 0 and not jobs.is_locked()


def test_a_script_that_repeats_its_hold_still_releases(jobs):
    assert jobs.run(f"{HOLD} --max-hold=1m; {HOLD} --max-hold=1m; {RELEASE}; exit $?")[0] == 0 and not jobs.is_locked()


def test_a_release_stops_the_wait_of_its_own_job_only(jobs, client):
    client.acquire(jobs.folder.name, lease=60)
    script = jobs.start(f"trap '{RELEASE}' EXIT; {HOLD} --max-hold=1m --wait=forever; exit")
    client.wait_queue(jobs.folder.name, 1)
    assert jobs.run(JOB_SCRIPTS["trap"])[0] == 64 and client.inspect(jobs.folder.name).queue_length == 1
    script.signal(signal.SIGTERM)
    client.wait_queue(jobs.folder.name, 0)


def test_check_names_the_outage_that_cost_the_lock(jobs, daemon):
    renewer = hold(jobs, "--max-hold=1h --lease=4s")
    daemon.kill()
    assert process_ends(renewer, TIMEOUT)
    assert "no daemon responds" in jobs.run(CHECK)[2]


@pytest.mark.parametrize("key", ["$KEY", "other"])
def test_where_one_process_runs_the_steps_of_two_jobs_the_last_release_counts(jobs, key):
    hold(jobs)
    assert jobs.run(f"holdfast hold {key} --state-file=state --max-hold=1m; exit $?")[0] == 64
    assert jobs.run(f"{RELEASE}; exit $?")[0] == 0 and jobs.is_locked()
    assert jobs.run(f"{RELEASE}; exit $?")[0] == 0 and not jobs.is_locked()


@pytest.mark.parametrize("redirection", ["9>/dev/null", "9<worker", "9<."])
def test_a_descriptor_keeps_the_lock_until_its_last_process_has_ended(jobs, redirection):
    script = jobs.start(f"exec {redirection}; holdfast hold $KEY --fd=9 --lease=60s || exit; ./worker; exit")
    worker = jobs.worker()
    assert jobs.run(f"exec {redirection}; holdfast hold $KEY --fd=9 --wait=0")[0] == 124
    script.signal(signal.SIGKILL)
    stays(jobs.is_locked, 1, "its command still works")
    os.kill(worker, signal.SIGKILL)
    assert jobs.run("holdfast run $KEY --wait=30s -- true")[0] == 0


def test_closing_the_descriptor_releases(jobs):
    assert jobs.run("exec 9>/dev/null; holdfast hold $KEY --fd=9 --lease=60s && ! $LOCK true && exec 9>&- &&"
                    "holdfast run $KEY --wait=30s -- true")[0] == 0


def test_a_script_is_stopped_before_its_lost_lock_is_granted_again(jobs):
    script = jobs.start("exec 9>/dev/null; holdfast hold $KEY --fd=9 --lease=60s || exit; ./worker; exit")
    worker = jobs.worker()
    line = f"holdfast force-release $KEY && holdfast run $KEY --wait=30s -- test ! -e /proc/{worker}/fd/9"
    assert jobs.run(line)[0] == 0 and jobs.signals() == ["TERM"]
    assert script.wait() == -signal.SIGTERM and "force-released it): stopping the script" in script.err.wait_end(TIMEOUT)


def test_a_loss_also_stops_commands_without_the_descriptor(jobs):
    jobs.start("exec 2>errors 9>/dev/null; trap 'echo next line >&2; exit' TERM; holdfast hold $KEY --fd=9 --lease=60s >&2 || exit;"
               "(trap '' TERM; exec ./worker) 9>&- & wait")
    worker = jobs.worker()
    line = f"holdfast force-release $KEY && holdfast run $KEY --wait=50s -- test ! -e /proc/{worker}/fd/1"
    assert jobs.run(line)[0] == 0
    assert "stopping the script\nnext line\n" in (jobs.folder / "errors").read_text()


def test_a_check_waits_for_the_session_to_move(redis_server, tmp_path):
    with Daemon(redis_server.url, "--no-grace") as first, Daemon(redis_server.url, "--no-grace") as second, \
            Jobs(tmp_path, f"{first.address},{second.address}") as jobs:
        hold(jobs)
        first.program.stop()
        assert jobs.run(f"{CHECK} && {RELEASE}")[0] == 0
