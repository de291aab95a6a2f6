# SPDX-License-Identifier: Apache-2.0
"""The release flags pass scripts/check-hardening, and the check notices each one that is missing."""

import pathlib
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAM = """#include <cstdio>
int main(int, char** argv) {
  char name[16];
  std::sprintf(name, "%s%d", argv[0], 1);
  return std::puts(name);
}
"""
HARDENED = "-O2 -fPIE -pie -Wl,-z,relro,-z,now -fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2"


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "main.cc").write_text(PROGRAM)
    return tmp_path


def run(folder, command):
    subprocess.run(["sh", "-ec", command], cwd=folder, check=True, capture_output=True)


def check(*files):
    done = subprocess.run([ROOT / "scripts/check-hardening", *files], capture_output=True, text=True, check=False)
    assert (done.returncode != 0) == bool(done.stderr)
    return done.stderr


def test_a_program_built_with_the_release_flags_passes(folder):
    (folder / "CMakeLists.txt").write_text(f"""cmake_minimum_required(VERSION 4.4)
        project(sample CXX)
        include({ROOT}/cmake/HoldfastHardening.cmake)
        add_executable(sample main.cc)""")
    run(folder, "cmake -B . -G Ninja -DCMAKE_BUILD_TYPE=Release -DCMAKE_EXPORT_COMPILE_COMMANDS=ON; ninja")
    commands = folder / "compile_commands.json"
    assert check(folder / "sample", commands) == ""
    commands.write_text(commands.read_text() + '\n"command": "c++ -O2 -c other.cc"')
    assert check(commands).endswith("lacks: stack-protector FORTIFY\n")


@pytest.mark.parametrize(("flag", "missing"), [
    ("-no-pie", "PIE"), ("-Wl,-z,lazy", "RELRO"), ("-Wl,-z,norelro", "RELRO"), ("-Wl,-z,execstack", "noexecstack"),
    ("-fno-stack-protector", "stack-protector"), ("-U_FORTIFY_SOURCE", "FORTIFY")])
def test_a_missing_mitigation_is_named(folder, flag, missing):
    run(folder, f"c++ {HARDENED} {flag} main.cc -o sample")
    assert check(folder / "sample").endswith(f"lacks: {missing}\n")
