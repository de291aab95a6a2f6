# SPDX-License-Identifier: Apache-2.0
"""A checkout on Windows or macOS has the same files as one on Linux, so that the image builds there."""

import collections
import re
import subprocess
from pathlib import Path, PurePosixPath

import pytest

ROOT = Path(__file__).resolve().parents[2]
REFUSED_ON_WINDOWS = re.compile(r'[<>:"\\|?*\x00-\x1f]|[. ](/|$)|(^|/)(con|prn|aux|nul|com\d|lpt\d)([./]|$)', re.IGNORECASE)
MAX_PATH = 160  # Windows allows 260 characters, with the checkout's own folder

pytestmark = pytest.mark.skipif(not (ROOT / ".git").exists(), reason="not a Git checkout")


def git(*arguments):
    return subprocess.check_output(["git", "-C", ROOT, *arguments], text=True)


@pytest.fixture(scope="module")
def modes():
    """Git's file mode of each tracked path."""
    return {entry.partition("\t")[2]: entry[:6] for entry in git("ls-files", "--stage", "-z").split("\0") if entry}


def test_git_for_windows_converts_no_line_endings(modes, tmp_path):
    for autocrlf in ("true", "false"):
        git("-c", f"core.autocrlf={autocrlf}", "-c", "core.symlinks=false", "checkout-index", "--all", f"--prefix={tmp_path}/{autocrlf}/")
    assert [path for path in modes if (tmp_path / "true" / path).read_bytes() != (tmp_path / "false" / path).read_bytes()] == []


def test_windows_accepts_every_path(modes):
    assert [path for path in modes if REFUSED_ON_WINDOWS.search(path) or len(path) > MAX_PATH] == []


def test_no_two_paths_differ_only_by_case(modes):
    paths = {*modes, *(str(folder) for path in modes for folder in PurePosixPath(path).parents)}
    counts = collections.Counter(path.casefold() for path in paths)
    assert sorted(path for path in paths if counts[path.casefold()] > 1) == []


def test_only_the_helm_chart_has_symbolic_links(modes):
    """By default, Git for Windows writes a link as a text file that holds the target's name."""
    links = {path for path, mode in modes.items() if mode == "120000"}
    assert links <= {"deploy/helm/holdfast/alerts.yaml", "deploy/helm/holdfast/defaults.yaml"}


def test_commands_are_executable(modes):
    """Windows has no executable bit, so a script that is added there lacks it."""
    plain = [path for path, mode in modes.items() if mode == "100644" and not PurePosixPath(path).suffix]
    assert [path for path in plain if (ROOT / path).is_file() and (ROOT / path).read_bytes().startswith(b"#!")] == []
