# SPDX-License-Identifier: Apache-2.0
"""The programs that compare.py measures: what they need is installed below .deps/ and .cache/ by the ordinary clients of npm, Go and Maven,
in the versions that their folders name, and only where that has changed."""

import hashlib
import os
import pathlib
import shutil
import subprocess
import sys

_HERE = pathlib.Path(__file__).resolve().parent
_ROOT = _HERE.parents[2]
_DEPS, _CACHE = _ROOT / ".deps/peers", _ROOT / ".cache"


class Missing(Exception):
    """Why a program is left out."""


def _install(name, files, *command, env=None):
    """Runs the command in the folder `name` if the files there are not those that it was run for last."""
    if not shutil.which(command[0]):
        raise Missing(f"there is no {command[0]} here")
    state = hashlib.sha256(b"".join((_HERE / name / file).read_bytes() for file in files)).hexdigest()
    stamp = _DEPS / f"{name}.installed"
    if stamp.exists() and stamp.read_text() == state:
        return
    print(f"installing what {name} needs", file=sys.stderr, flush=True)
    _DEPS.mkdir(parents=True, exist_ok=True)
    done = subprocess.run(command, cwd=_HERE / name, env={**os.environ, **(env or {})}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False)
    if done.returncode:
        raise Missing(f"{command[0]} failed: {done.stdout.strip()[-300:]}")
    stamp.write_text(state)


def python(kind, *pause):
    return lambda address: [sys.executable, str(_HERE / "clients.py"), kind, address, *pause]


def node(kind, *pause):
    if kind == "holdfast":
        subprocess.run([_ROOT / "tests/clients/node/task", "build"], check=True)
    _install("node", ["package-lock.json"], "npm", "ci", "--no-fund", "--no-audit", "--ignore-scripts", "--loglevel=error")
    return lambda address: ["node", str(_HERE / "node/client.js"), kind, address, *pause]


def _go_program():
    program = str(_DEPS / "redsync")
    if subprocess.run([_ROOT / "scripts/go", "build", "-o", program, "."], cwd=_HERE / "go", check=False).returncode:
        raise Missing("go build failed")
    return program


def go(*pause):
    program = _go_program()
    return lambda address: [program, address, *pause]


def go_library():
    program = _go_program()
    return lambda address: [program, "holdfast", address]


def java(kind):
    command = java_source("Client.java")
    return lambda address: [*command, kind, address]


def java_source(name: str) -> list[str]:
    if not shutil.which("javac"):
        raise Missing("there is no JDK here")
    copy = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
    _install("java", ["pom.xml"], "mvn", "-q", "-B", f"-Dmaven.repo.local={_CACHE / 'maven'}", copy, f"-DoutputDirectory={_DEPS / 'redisson'}")
    subprocess.run([_ROOT / "tests/clients/java/task", "build"], check=True)
    library = (_ROOT / "build/clients/java/classpath").read_text().strip()
    return ["java", "-cp", f"{_DEPS / 'redisson'}/*:{library}", str(_HERE / "java" / name)]


def dotnet():
    sdk = str(_ROOT / "scripts/dotnet")
    if subprocess.call([sdk, "build", _HERE / "dotnet", "-c", "Release", "-v", "quiet", "-p:RunAnalyzers=false"], stdout=sys.stderr):
        raise Missing("dotnet build failed")
    return lambda address: [sdk, str(_ROOT / "build/clients/dotnet/bin/Bench/release/Bench.dll"), address]


def cpp(kind):
    program = _ROOT / "build/bin/bench/peer_library"
    if not program.exists():
        raise Missing("it is not built: scripts/build dev peer_library")
    return lambda address: [str(program), kind, address]


def holdfast():
    return lambda address: [str(_ROOT / "build/bin/bench/peer_client"), address]
