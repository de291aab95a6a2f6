# SPDX-License-Identifier: Apache-2.0
"""An outer run lends its permit to one nested run at a time."""

import itertools

import pytest

from framework.waiting import TIMEOUT, stays, until

JOB = "#!/bin/sh\necho 1 >>events; until test -e finish; do sleep 0.05; done; echo -1 >>events\n"


def events(jobs):
    path = jobs.folder / "events"
    return [int(word) for word in path.read_text().split()] if path.exists() else []


@pytest.mark.parametrize(("permits", "depth"), [(1, 1), (2, 1), (2, 2)])
def test_parallel_nested_runs_keep_to_the_limit(jobs, permits, depth):
    jobs.script("job", JOB)
    run = f"holdfast run $KEY --permits={permits} --wait=2m -- "
    outer = jobs.start(f"seq 5 | {run * depth} xargs -P5 -I@ {run * depth} ./job")
    until(lambda: len(events(jobs)) >= permits, TIMEOUT, "all permits are used")
    stays(lambda: len(events(jobs)) == permits, 1, "the other jobs wait")
    jobs.finish()
    assert outer.wait() == 0 and len(events(jobs)) == 10 and max(itertools.accumulate(events(jobs))) == permits


def test_a_nested_run_that_gets_no_permit_is_busy(jobs):
    run = "holdfast run $KEY --permits=1 --wait=0 --"
    outer = jobs.start(f"{run} sh -c '{run} ./worker & until test -s log; do sleep 0.05; done; {run} true; echo exit $?; wait'")
    outer.out.wait_for("exit 124")
    jobs.finish()
    assert outer.wait() == 0


def test_the_permit_of_another_program_is_lent_too(jobs):
    owner = "an-owner-that-a-library-has-chosen"
    run = "holdfast run $KEY --permits=1 --wait=0 --"
    assert jobs.run(f"holdfast acquire $KEY --permits=1 --lease=60s --owner={owner} &&"
                    f"HOLDFAST_KEY=$KEY HOLDFAST_OWNER={owner} {run} {run} {run} true")[0] == 0


def test_nested_runs_share_a_mutex(jobs):
    jobs.script("job", JOB)
    outer = jobs.start("seq 3 | $LOCK xargs -P3 -I@ $LOCK ./job")
    until(lambda: events(jobs) == [1, 1, 1], TIMEOUT, "all three work")
    jobs.finish()
    assert outer.wait() == 0
