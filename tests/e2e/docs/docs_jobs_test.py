# SPDX-License-Identifier: Apache-2.0
"""The examples of docs/jobs.md do what the page says."""

import pathlib
import re
import shlex

import pytest
import yaml

from framework.waiting import TIMEOUT, until

DOCS = pathlib.Path(__file__).resolve().parents[3] / "docs"


def blocks(language, page="jobs.md"):
    return re.findall(rf"^```{language}\n(.*?)^```", (DOCS / page).read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)


def localized(line):
    return line.replace("/usr/local/bin/", "./").replace("/usr/bin/", "")


@pytest.fixture
def store(memory):
    return memory


def test_a_cron_job_that_hangs_is_stopped_and_reported(jobs):
    (line,) = blocks("crontab", "production.md")
    command = localized(line.split(maxsplit=5)[5]).replace("=4h", "=2s").replace("=10m", "=1s")
    jobs.script("report", "#!/bin/sh\nexec sleep 600\n")
    code, _, errors = jobs.run(command)
    assert code == 125 and "report" in errors
    jobs.script("report", "#!/bin/sh\necho next night\n")
    assert until(lambda: jobs.run(command)[1], TIMEOUT, "the next run") == "next night"


def test_the_cronjob_repeats_a_failure_skips_a_late_pod_and_restarts_only_after_an_outage(jobs, daemon):
    job = yaml.safe_load(blocks("yaml")[0])["spec"]["jobTemplate"]["spec"]
    command = localized(shlex.join(job["template"]["spec"]["containers"][0]["command"]))
    jobs.script("report", "#!/bin/sh\necho attempt\n[ -e tried ] || { touch tried; exit 1; }\n")
    assert jobs.run(command)[:2] == (0, "attempt\nattempt")
    assert jobs.run(command)[:2] == (0, "")
    daemon.kill()
    assert job["podFailurePolicy"]["rules"][0]["onExitCodes"]["values"] == [jobs.run(command)[0]]


def test_the_commands_are_valid(jobs):
    monitor, slots = blocks("sh")
    assert jobs.run(f"{monitor.strip()} --check-config")[0] == 0
    assert re.fullmatch(r"GPU 0, token \d+", jobs.run(slots)[1])


def test_jobs_that_each_need_three_of_four_permits_take_turns(jobs, client):
    jobs.script("job", blocks("bash")[0])
    jobs.script("build", "#!/bin/sh\nflock -n building sleep 0.2\n")
    # Without the mutex, each job would get two of these permits.
    held = [client.acquire("cores", mode="MODE_PERMIT", limit=4) for _ in range(4)]
    scripts = [jobs.start("./job") for _ in range(2)]
    for grant in held[:3]:
        until(lambda: client.inspect("cores").queue_length + client.inspect("cores-turn").queue_length == 2, TIMEOUT, "both jobs wait")
        client.release(grant)
    client.release(held[3])
    assert [script.wait() for script in scripts] == [0, 0]
