# SPDX-License-Identifier: Apache-2.0
"""The OpenTofu recipe of docs/shell-reference.md, on the local backend."""

import json
import os
import re
import signal
import subprocess

import pytest

from framework.jobs import Jobs
from framework.waiting import process_ends
from harness import HERE

pytestmark = pytest.mark.skipif("opentofu" not in os.environ["HOSTS"].split(), reason="HOSTS leaves out opentofu")

# Each run replaces the resource. mkdir fails if another run is at the same step.
CONFIGURATION = """
variable "step" {}
resource "terraform_data" "deployment" {
  triggers_replace = timestamp()
  provisioner "local-exec" { command = var.step }
}
"""
STEP = "mkdir inside && sleep 1.1 && rmdir inside && echo done >>runs"


def test_runs_take_turns_and_a_killed_one_leaves_no_lock(daemon, tmp_path):
    prefix = subprocess.check_output([HERE / "opentofu/task", "build"], text=True).strip()
    recipe = re.search(r"^holdfast run tofu/.*", (HERE / "../../docs/shell-reference.md").read_text(), re.MULTILINE)[0]
    (tmp_path / "main.tf").write_text(CONFIGURATION)
    with Jobs(tmp_path, daemon.address) as jobs:
        def apply(step):
            return jobs.start(f"export PATH={prefix}/bin:$PATH TF_VAR_step='{step}'; exec {recipe}")

        killed = apply("./worker")
        worker = jobs.worker()
        waiting = [apply(STEP) for _ in range(3)]
        killed.signal(signal.SIGKILL)
        assert [run.wait() for run in waiting] == [0, 0, 0] and process_ends(worker, 1)
    assert (tmp_path / "runs").read_text().split() == ["done"] * 3
    assert len(json.loads((tmp_path / "terraform.tfstate").read_text())["resources"]) == 1
