# SPDX-License-Identifier: Apache-2.0
"""Each library's own tests, and its README's examples from the installed package."""

import subprocess

import pytest

from drivers import HERE, LANGUAGES, TASK_ENV
from framework.daemon import Daemon


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("task", ["test", "package"])
@pytest.mark.rows("Test server")  # each library's own tests start its test server
def test_task(language, task, folder):
    with Daemon(f"memory:{folder}/state", "--max-lease=10m") as daemon:
        env = {**TASK_ENV, "HOLDFAST_ADDRESS": daemon.address}
        subprocess.run([HERE / language / "task", task], env=env, check=True, timeout=1500)
