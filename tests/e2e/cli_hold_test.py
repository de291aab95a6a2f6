# SPDX-License-Identifier: Apache-2.0
"""holdfast hold, check and release: a lock across the steps of a CI job."""

import json
import os
import signal

import pytest

from support.daemon import Daemon
from support.jobs import Jobs
from support.waiting import boot_now, boot_to, process_ends, until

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
    assert process_ends(renewer, 60) and jobs.run(CHECK)[0] == 125
    until(lambda: not jobs.is_locked(), 60, "the key is free")
    assert jobs.run(f"holdfast acquire $KEY --lease=60s && {RELEASE}")[0] == 125 and jobs.is_locked()


def test_renewals_go_on_if_nobody_reads_the_output(jobs):
    assert jobs.run(f"mkfifo pipe; exec 8<>pipe 9>pipe 8<&-; {HOLD} --max-hold=1m >&9 && {CHECK} && {RELEASE}")[0] == 0


def test_a_release_in_an_outage_stops_the_renewals_and_can_be_repeated(jobs, daemon):
    renewer = hold(jobs, "--max-hold=2m --lease=60s")
    daemon.kill()
    assert jobs.run(CHECK)[0] == 69
    interrupted = jobs.start(f"exec {RELEASE}")
    interrupted.err.wait_for("waiting up to")
    interrupted.signal(signal.SIGTERM)
    assert interrupted.wait(5) == -signal.SIGTERM and process_ends(renewer, 30)
    daemon.start()
    assert jobs.run(RELEASE)[0] == 0 and not jobs.is_locked()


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
                        "holdfast acquire other --lease=30m": "holdfast hold"}.items():
        code, _, errors = jobs.run(line)
        assert code == 64 and cause in errors, (line, errors)
    assert jobs.run(f"test -s worker && holdfast acquire other && {CHECK} && {RELEASE}")[0] == 0
