# SPDX-License-Identifier: Apache-2.0
"""The previous release's libraries, and programs written for them, work with today's code."""
import os
import pathlib
import shutil
import subprocess
import sys

import pytest

from framework.daemon import BIN

ROOT = pathlib.Path(__file__).resolve().parents[2]
RELEASE = (ROOT / "tests/upgrade/previous-release").read_text().strip()
PREVIOUS_BIN = os.path.abspath(os.environ["HOLDFAST_PREVIOUS_BIN"])
TODAYS_BIN = os.path.abspath(BIN)
# Today's files that the released suite does not replace: the build rules, and a unit test that includes a private header.
KEPT = ("/task", "/cpp/CMakeLists.txt", "/cpp/frozen_daemon_test.cc")
# They need today's helpers.
TODAYS_TESTS = ("tests/clients/*_test.py", "tests/clients/dotnet/*.cs")


def git(*arguments):
    return subprocess.run(["git", *arguments], cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout


RELEASED_FILES = git("ls-tree", "-r", "--name-only", RELEASE).decode().splitlines()
RELEASED_LANGUAGES = [path.split("/")[2] for path in RELEASED_FILES if pathlib.PurePath(path).match("tests/clients/*/task")]
LANGUAGES = os.environ.get("LANGS", "").split() or sorted(task.parent.name for task in ROOT.glob("tests/clients/*/task"))
each_language = pytest.mark.parametrize("language", [language for language in LANGUAGES if language in RELEASED_LANGUAGES])


def extract_release(tree, *paths):
    subprocess.run(["tar", "-x", "--touch", "-C", tree], input=git("archive", RELEASE, "--", *paths), check=True)
    # A released suite may expect its packages in Debian's Python.
    for path in (tree / "tests/clients").rglob("*"):
        if path.is_file() and b"/usr/bin/python3" in (content := path.read_bytes()):
            path.write_bytes(content.replace(b"/usr/bin/python3", os.fsencode(sys.executable)))


def run_suite(tree, language, programs, selection, processes=4):
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    subprocess.run([tree / "tests/clients/run", language, "--", "-k", selection, f"--numprocesses={processes}"], check=True, timeout=3600,
                   env={**env, "HOLDFAST_BIN": programs, "HOLDFAST_PREVIOUS_BIN": PREVIOUS_BIN, "HOLDFAST_TODAYS_BIN": TODAYS_BIN})


@pytest.fixture(scope="module")
def released_tree(tmp_path_factory):
    """It shares the downloaded tools, but has its own Python packages."""
    tree = tmp_path_factory.mktemp("released")
    extract_release(tree)
    (tree / ".deps").mkdir()
    for tools in (ROOT / ".deps").iterdir():
        if not tools.name.startswith("python"):
            (tree / ".deps" / tools.name).symlink_to(tools)
    yield tree
    shutil.rmtree(tree)


@pytest.fixture(scope="module")
def upgraded_tree(tmp_path_factory):
    """Today's libraries and their build tasks, under the released suite, its support modules and the released pages."""
    tree = tmp_path_factory.mktemp("upgraded")
    for path in git("ls-files", "--cached", "--others", "--exclude-standard").decode().splitlines():
        if (ROOT / path).is_file() and not any(map(pathlib.PurePath(path).match, TODAYS_TESTS)):
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / path, tree / path)
    suite = [path for path in RELEASED_FILES if path.startswith(("tests/clients/", "tests/e2e/support/", "tests/framework/")) and not path.endswith(KEPT)]
    extract_release(tree, "README.md", "docs", "client/java/README.md", "client/dotnet/README.md", *suite)
    # An application that upgrades changes the version in its pom.xml or project file. Otherwise it would find the old packages, or none.
    subprocess.run([tree / "scripts/set-version"], check=True)
    # The other examples must work unchanged, including the version that CMake asks for.
    extract_release(tree, *(f"client/{language}/README.md" for language in RELEASED_LANGUAGES if language not in ("java", "dotnet")))
    (tree / ".deps").symlink_to(ROOT / ".deps")
    yield tree
    shutil.rmtree(tree)


@each_language
def test_released_libraries_work_with_todays_daemon(released_tree, language):
    run_suite(released_tree, language, TODAYS_BIN, "not test_task")


@each_language
def test_released_drivers_and_examples_run_on_todays_libraries(upgraded_tree, language):
    run_suite(upgraded_tree, language, TODAYS_BIN, "not test_task")
    run_suite(upgraded_tree, language, TODAYS_BIN, "test_task and package", processes=0)


@pytest.mark.parametrize("language", LANGUAGES)
def test_todays_libraries_work_with_the_released_daemon(language):
    run_suite(ROOT, language, PREVIOUS_BIN, "scenarios_test or rollback_test")
