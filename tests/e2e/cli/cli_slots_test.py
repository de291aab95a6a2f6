# SPDX-License-Identifier: Apache-2.0
"""`holdfast run --slots`: no slot has two jobs."""

import json
import signal

import pytest

from framework.cli import holdfast, start_holdfast
from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.waiting import TIMEOUT, until

SAY_SLOT = 'echo "$HOLDFAST_SLOT $HOLDFAST_KEY $HOLDFAST_TOKEN"'


def start_in_slot(stack, daemon, *flags):
    return stack.enter_context(start_holdfast(daemon.address, "run", "gpu", "--slots=2", *flags, "--", "sh", "-c", f"{SAY_SLOT}; exec sleep 90"))


def slot_of(job):
    number, key, token = job.out.wait_for("gpu/").split()
    assert key == f"gpu/{number}"
    return int(number), int(token)


def test_a_waiter_gets_the_slot_of_a_killed_job_with_a_greater_token(stack, daemon, client):
    first = start_in_slot(stack, daemon)
    assert slot_of(first)[0] == 0
    second = start_in_slot(stack, daemon)
    number, token = slot_of(second)
    assert (number, client.inspect("gpu/1").fencing_token) == (1, token)
    assert start_in_slot(stack, daemon, "--wait=0").wait() == 124
    waiter = start_in_slot(stack, daemon, "--wait=1m")
    client.wait_queue("gpu", 1)
    second.kill()
    assert slot_of(waiter)[0] == 1 and slot_of(waiter)[1] > token
    assert "refused" not in holdfast(daemon.address, "inspect", "gpu/0", "--history").stdout


def test_a_run_that_finds_no_slot_returns_its_permit(stack, daemon, client):
    held = [client.acquire(f"gpu/{number}") for number in range(2)]
    assert start_in_slot(stack, daemon, "--wait=0", "--at-least=1m").wait() == 124
    client.wait_free("gpu", 10)
    waiter = start_in_slot(stack, daemon, "--wait=1m")
    until(lambda: client.inspect("gpu").holders, TIMEOUT, "it has a permit")
    client.release(held[1])
    assert slot_of(waiter)[0] == 1


def test_a_nested_run_keeps_the_outer_slot(jobs, client):
    held = client.acquire("gpu/0")
    free_first = f"holdfast release gpu/0 --owner={held.owner} --hold-id={held.hold_id} >/dev/null"
    jobs.script("outer", f"#!/bin/sh\n{free_first}\nholdfast run gpu --slots=2 -- holdfast run other -- printenv HOLDFAST_SLOT\n")
    assert jobs.run("holdfast run gpu --slots=2 -- ./outer")[:2] == (0, "1")


@pytest.mark.parametrize("flag", ["--permits=2", "--shared", "--key=other"])
def test_slots_exclude_other_modes_and_keys(flag):
    assert holdfast("127.0.0.1:1", "run", "gpu", "--slots=2", flag, "--", "true").returncode == 64


def test_no_slot_has_two_jobs_through_killed_jobs_a_killed_daemon_and_a_restart_of_redis(stack, redis_server, tmp_path):
    daemons = [stack.enter_context(Daemon(redis_server.url, "--no-grace", "--max-lease=4s", "--session-lease=4s")) for _ in range(3)]
    jobs = stack.enter_context(Jobs(tmp_path, ",".join(daemon.address for daemon in daemons)))
    # The kernel's lock is the witness: it ends only with the last process of a job.
    jobs.script("job", """#!/bin/bash
exec 7>"slot$HOLDFAST_SLOT"
flock -n 7 || touch overlap
echo "{\\"slot\\": $HOLDFAST_SLOT, \\"token\\": $HOLDFAST_TOKEN}" >>runs
sleep 0.4
""")
    loop = "until [ -e finish ]; do {} holdfast run gpu --slots=2 --wait=30s --quiet -- ./job; done"
    workers = [jobs.start(loop.format(wrapper)) for wrapper in ("", "", "", "timeout --foreground -s KILL 0.9")]

    def runs():
        return [json.loads(line) for line in (tmp_path / "runs").read_text().splitlines()] if (tmp_path / "runs").exists() else []

    for fault in (lambda: None, daemons[0].kill, redis_server.restart, lambda: daemons[1].program.signal(signal.SIGTERM)):
        fault()
        wanted = len(runs()) + 6
        until(lambda wanted=wanted: len(runs()) >= wanted, TIMEOUT, "jobs go on")
    jobs.finish()
    for worker in workers:
        worker.wait()
    assert not (tmp_path / "overlap").exists()
    for slot in range(2):
        tokens = [run["token"] for run in runs() if run["slot"] == slot]
        assert tokens and tokens == sorted(set(tokens))
