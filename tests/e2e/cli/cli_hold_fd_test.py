# SPDX-License-Identifier: Apache-2.0
"""`hold --fd` under a service manager and in a container."""

import json
import os
import pathlib
import signal

import pytest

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


def test_the_end_of_a_container_is_a_release(jobs, daemon):
    # The stopped background process cannot win the race against the kernel.
    jobs.script("job", """#!/bin/bash
exec 9>/dev/null
held=$(holdfast hold $KEY --fd=9 --lease=60s --json) || exit
kill -STOP "$(grep -oP '"pid":\\K\\d+' <<<"$held")"
""")
    assert jobs.run(f"{CONTAINER} ./job") == (0, "", "")
    assert jobs.run("holdfast run $KEY --wait=20s -- true")[0] == 0
    history = json.loads(jobs.run("holdfast inspect $KEY --history --json")[1])["history"]
    assert [event["event"] for event in history] == ["granted", "released"] * 2
    assert Metrics(daemon)("holdfast_losses_total") == 0


def test_a_container_whose_daemon_cannot_see_its_end_gets_a_warning(jobs, daemon):
    jobs.script("job", f"#!/bin/bash\nexec 9>/dev/null\nholdfast --address={daemon.addresses[1]} hold $KEY --fd=9 --quiet\nexit\n")
    code, output, errors = jobs.run(f"{CONTAINER} ./job")
    assert (code, output) == (0, "") and "its container may stop before the lock is released" in errors


def test_quiet_prints_nothing_but_json(jobs):
    assert jobs.run("exec 9>/dev/null; holdfast hold a --fd=9 --quiet") == (0, "", "")
    assert json.loads(jobs.run("exec 9>/dev/null; holdfast hold b --fd=9 --quiet --json")[1])["acquired"]
