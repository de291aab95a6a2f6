# SPDX-License-Identifier: Apache-2.0
"""From an empty project to a passing test, with the built packages."""

import os
import re
import shutil
import subprocess
import sys
import time

import pytest

from release import DIST, ROOT, VERSION

LIMIT_SECONDS = 60


def example_of(library, language):
    section = (ROOT / "client" / library / "README.md").read_text().partition("\n## Testing\n")[2]
    return re.search(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)[1]


class Project:
    """An empty folder, whose commands find no compiler and no holdfastd on PATH."""

    def __init__(self, folder):
        self.path = folder / "my project"
        self.path.mkdir()
        self._tools = folder / "tools"
        self._tools.mkdir()
        for name in ("node", "npm", "sh"):
            (self._tools / name).symlink_to(shutil.which(name))

    def run(self, *command):
        done = subprocess.run(command, cwd=self.path, env={**os.environ, "PATH": str(self._tools)}, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300, check=False)
        assert done.returncode == 0, done.stdout
        return done.stdout


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


def test_python(project):
    (project.path / "test_example.py").write_text(example_of("python", "python"))
    (client,), (server,) = DIST.glob("holdfast_client-*.whl"), DIST.glob("holdfast_server-*.whl")
    project.run(sys.executable, "-m", "venv", "venv")
    start = time.monotonic()
    project.run("venv/bin/pip", "install", "pytest", f"{client}[server]", server)
    assert " passed" in project.run("venv/bin/pytest", "test_example.py")
    assert time.monotonic() - start < LIMIT_SECONDS
    for program in ("holdfastd", "holdfast"):
        assert VERSION in project.run(f"venv/bin/{program}", "--version")


def test_node(project):
    (project.path / "example.test.mjs").write_text(example_of("node", "js"))
    project.run("npm", "init", "--yes")
    start = time.monotonic()
    project.run("npm", "install", "--no-audit", *DIST.glob("holdfast-*.tgz"))
    assert re.search(r"^# pass [1-9]", project.run("node", "--test", "--test-reporter=tap"), re.MULTILINE)
    assert time.monotonic() - start < LIMIT_SECONDS
    for program in ("holdfastd", "holdfast"):
        assert VERSION in project.run(f"node_modules/.bin/{program}", "--version")
