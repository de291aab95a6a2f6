# SPDX-License-Identifier: Apache-2.0
"""Every manifest has the version of the file VERSION, and each kind of source tree knows its commit."""

import os
import pathlib
import re
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]


def git(folder, *arguments):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
    return subprocess.check_output(["git", "-C", folder, *identity, *arguments], text=True).strip()


def commit_of(source, **variables):
    output = source.parent / "version.cc"
    subprocess.run(["cmake", f"-DSOURCE={source}", "-DVERSION=1.2.3", f"-DOUTPUT={output}", "-P", source / "cmake/HoldfastVersion.cmake"],
                   env={**os.environ, "HOLDFAST_COMMIT": "", **variables}, check=True)
    return re.search(r'"1\.2\.3 \(commit (.*)\)"', output.read_text())[1]


@pytest.fixture
def checkout(tmp_path):
    folder = tmp_path / "my checkout"
    (folder / "cmake").mkdir(parents=True)
    shutil.copy(ROOT / "cmake/HoldfastVersion.cmake", folder / "cmake")
    shutil.copy(ROOT / ".gitattributes", folder)
    (folder / "cmake/archived-commit").write_text("$Format:%H$\n")
    git(folder, "init", "--quiet")
    git(folder, "add", ".")
    git(folder, "commit", "--quiet", "--message=First")
    git(folder, "tag", "--annotate", "--message=Release", "v1.2.3")
    return folder


def test_the_manifests_have_the_version():
    subprocess.run([ROOT / "scripts/set-version", "--check"], check=True)


def test_a_checkout_names_its_commit_and_its_changes(checkout):
    commit = git(checkout, "rev-parse", "--short=7", "HEAD")
    assert commit_of(checkout) == commit
    (checkout / ".gitattributes").write_text("")
    assert commit_of(checkout) == f"{commit}-dirty"


def test_a_source_archive_names_its_commit(checkout, tmp_path):
    git(checkout, "archive", f"--output={tmp_path}/source.tar", "HEAD")
    shutil.unpack_archive(tmp_path / "source.tar", tmp_path / "source")
    assert commit_of(tmp_path / "source") == git(checkout, "rev-parse", "--short=7", "HEAD")


def test_a_copy_does_not_take_the_commit_of_a_repository_around_it(checkout):
    shutil.copytree(checkout / "cmake", checkout / "vendor/cmake")
    assert commit_of(checkout / "vendor") == "unknown"
    assert commit_of(checkout / "vendor", HOLDFAST_COMMIT="1a2b3c4") == "1a2b3c4"


def test_an_unchanged_commit_recompiles_nothing(checkout, tmp_path):
    commit_of(checkout)
    os.utime(tmp_path / "version.cc", (1, 1))
    commit_of(checkout)
    assert (tmp_path / "version.cc").stat().st_mtime == 1
