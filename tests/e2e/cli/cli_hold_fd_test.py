# SPDX-License-Identifier: Apache-2.0
"""`hold --fd` under a service manager and in a container."""

import json
import os
import pathlib
import signal

import pytest

from framework import ROOT
from framework.admin_http import ADMIN, Metrics
from framework.daemon import Daemon
from framework.waiting import TIMEOUT, process_ends, stays, until

CONTAINER = "unshare --user --map-root-user --pid --fork --mount-proc"


@pytest.fixture
def daemon(memory, folder):
    with Daemon(memory, ADMIN, listen=[f"unix://{folder}/socket", "127.0.0.1:0"]) as running:
        yield running


def start_script(jobs, flags):
    """Returns the background process and its helper."""
    script = jobs.start(f"exec 9>/dev/null; holdfast hold $KEY --fd=9 --json {flags} || exit; exec ./worker")
    keeper = json.loads(script.out.wait_for("pid"))["pid"]
    jobs.worker()
    (helper,) = (int(stat.parent.name) for stat in pathlib.Path("/proc").glob("[0-9]*/stat") if parent_of(stat) == keeper)
    return keeper, helper


def parent_of(stat):
    try:
        return int(stat.read_text().rpartition(")")[2].split()[1])
    except OSError:
        return None


def test_the_lock_outlasts_signals_to_every_process_of_a_service(jobs):
    processes = start_script(jobs, "--lease=60s")
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2):
        for pid in (*processes, jobs.worker()):
            os.kill(pid, number)
    assert not process_ends(processes[0], 1) and jobs.is_locked()
    jobs.finish()
    assert jobs.run("holdfast run $KEY --wait=20s -- true")[0] == 0
    assert all(process_ends(pid, TIMEOUT) for pid in processes)


def test_the_death_of_the_background_process_alone_frees_nothing_early(jobs, daemon):
    keeper, _ = start_script(jobs, "--lease=60s")
    os.kill(keeper, signal.SIGKILL)
    stays(jobs.is_locked, 1.5, "the script still works")
    jobs.finish()
    assert jobs.run("holdfast run $KEY --wait=20s -- true")[0] == 0
    assert Metrics(daemon)("holdfast_losses_total") == 0


def test_a_script_that_outlasts_the_lease_of_its_killed_background_process_has_lost(jobs, daemon):
    keeper, _ = start_script(jobs, "--lease=3s")
    os.kill(keeper, signal.SIGKILL)
    until(lambda: Metrics(daemon)("holdfast_losses_total") == 1, TIMEOUT, "the loss is counted")
    assert jobs.run("holdfast run $KEY --wait=20s -- true")[0] == 0


@pytest.mark.parametrize("flags", ["", "--state-file=state"])
def test_the_end_of_a_container_is_a_release(jobs, daemon, flags):
    # The stopped background process cannot win the race against the kernel.
    jobs.script("job", """#!/bin/bash
trap 'exit 143' TERM
exec 9>/dev/null
held=$(holdfast hold $KEY --fd=9 --lease=60s --json "$@") || exit
kill -STOP "$(grep -oP '"pid":\\K\\d+' <<<"$held")"
""")
    assert jobs.run(f"{CONTAINER} ./job {flags}") == (0, "", "")
    assert jobs.run("holdfast run $KEY --wait=20s -- true")[0] == 0
    history = json.loads(jobs.run("holdfast inspect $KEY --history --json")[1])["history"]
    assert [event["event"] for event in history] == ["granted", "released"] * 2
    assert Metrics(daemon)("holdfast_losses_total") == 0


def test_a_container_whose_daemon_cannot_see_its_end_gets_a_warning(jobs, daemon):
    jobs.script("job", f"#!/bin/bash\nexec 9>/dev/null\nholdfast --address={daemon.addresses[1]} hold $KEY --fd=9 --quiet\nexit\n")
    code, output, errors = jobs.run(f"{CONTAINER} ./job")
    assert (code, output) == (0, "") and "its container may stop before the lock is released" in errors


def test_the_manuals_container_script_releases_over_tcp(jobs, daemon):
    section = (ROOT / "docs/shell-reference.md").read_text().split("## A script in a container")[1]
    jobs.script("job", section.split("```bash\n")[1].split("```")[0])
    jobs.script("deploy.sh", "#!/bin/sh\nexit 3\n")
    code, _, errors = jobs.run(f"HOLDFAST_ADDRESS={daemon.addresses[1]} {CONTAINER} ./job")
    assert (code, errors) == (3, "")
    assert jobs.run("holdfast run deploy --wait=0 -- true")[0] == 0


def test_process_1_is_warned_that_it_cannot_be_killed_and_keeps_its_other_locks(jobs):
    jobs.script("job", """#!/bin/bash
exec 9>/dev/null
holdfast hold $KEY --fd=9 && holdfast hold other --fd=9 --on-lost=kill || exit
./worker
echo survived
until [ -e finish ]; do sleep 0.1; done
""")
    script = jobs.start(f"{CONTAINER} ./job")
    jobs.worker()
    assert jobs.run("holdfast force-release other")[0] == 0
    script.out.wait_for("survived")
    stays(jobs.is_locked, 1, "the script still works")
    assert script.err.text().count("cannot be killed if the lock is lost") == 2


def test_a_release_before_the_close_leaves_no_process(jobs):
    processes = start_script(jobs, "--state-file=state")
    assert jobs.run("holdfast check --state-file=state && holdfast release --state-file=state")[0] == 0
    assert all(process_ends(pid, TIMEOUT) for pid in processes) and not jobs.is_locked()


def test_the_helper_does_not_pass_for_a_killed_background_process(jobs):
    keeper, _ = start_script(jobs, "--state-file=state --lease=60s")
    os.kill(keeper, signal.SIGKILL)
    until(lambda: "its background process has ended" in jobs.run("holdfast check --state-file=state")[2], TIMEOUT, "check fails")
    assert jobs.is_locked()
    assert jobs.run("holdfast release --state-file=state")[0] == 0 and not jobs.is_locked()


def test_quiet_prints_nothing_but_json(jobs):
    assert jobs.run("exec 9>/dev/null; holdfast hold a --fd=9 --quiet") == (0, "", "")
    assert json.loads(jobs.run("exec 9>/dev/null; holdfast hold b --fd=9 --quiet --json")[1])["acquired"]
