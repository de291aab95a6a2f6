#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""ecosystems.py LANGUAGE...: prints `LANGUAGE: REASON` for each whose registry or toolchain is unavailable here.

The language's own client downloads one small package into an empty cache, so the machine's mirrors and proxies apply.
That package is none of our pins: a wrong pin must fail a build, not skip it. Languages in LANGS are mandatory, and
are never printed. Any other failure of the client is an error.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
TIMEOUT_SECONDS = 60
CANNOT_INSTALL = 69  # from install-deps: no root, or not Debian
JAVA_TOOLS = {"javac": "25", "mvn": "3.10"}  # the oldest versions that build the library
POM = """<project><modelVersion>4.0.0</modelVersion><artifactId>probe</artifactId><packaging>pom</packaging>
<parent><groupId>org.apache</groupId><artifactId>apache</artifactId><version>33</version><relativePath/></parent></project>"""


@dataclass(frozen=True)
class Ecosystem:
    registry: str
    toolchain: Callable[[], str | None]  # installs it if it can, and returns why it is unavailable, if it is
    download: Callable[[Path], list[str]]  # the command, given an empty folder to run in
    refusals: tuple[str, ...]  # patterns of a failed download, the most informative first; group 1 is the cause


def install_go() -> str | None:
    if not shutil.which("go"):
        status = subprocess.call([ROOT / "scripts/install-deps", "go"], stdin=subprocess.DEVNULL, stdout=sys.stderr)
        if status not in (0, CANNOT_INSTALL):
            sys.exit("ecosystems: installing the toolchain for go failed")
    return None if shutil.which("go") else "go cannot be found or installed"


def numbers(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]


def check_java() -> str | None:
    """Installs nothing, because Debian's JDK and Maven are too old."""
    if missing := [program for program in JAVA_TOOLS if not shutil.which(program)]:
        return f"{' and '.join(missing)} cannot be found; install JDK {JAVA_TOOLS['javac']} and Maven {JAVA_TOOLS['mvn']}"
    for program, oldest in JAVA_TOOLS.items():
        output = subprocess.run([program, "-version"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                text=True, errors="replace", check=False).stdout
        if not (found := re.search(r"(?:javac|Apache Maven) (\d+(?:\.\d+)*)", output)):
            sys.exit(f"{output}ecosystems: {program} does not report its version")
        if numbers(found[1]) < numbers(oldest):
            return f"{program} is version {found[1]}, but the library needs {oldest} or later"
    return None


def pip_download(folder: Path) -> list[str]:
    # A folder of local wheels must not answer for the registry.
    return ["env", f"PIP_FIND_LINKS={folder}", sys.executable, "-m", "pip", "download", "--no-deps", "--no-input",
            "--no-cache-dir", "--disable-pip-version-check", "--retries=2", "six==1.16.0"]


def go_download(folder: Path) -> list[str]:
    return ["env", f"GOMODCACHE={folder}/cache", "go", "mod", "download", "-modcacherw", "github.com/google/uuid@v1.6.0"]


def maven_download(folder: Path) -> list[str]:
    (folder / "pom.xml").write_text(POM)
    return ["mvn", "-q", "-B", f"-Dmaven.repo.local={folder}/cache", "validate"]


ECOSYSTEMS = {
    "python": Ecosystem("PyPI", lambda: None, pip_download,
                        (r"\[Errno -?\d+\] ([\w ]+)", "ERROR: (No matching distribution.*)", r"ERROR: (.*(?:HTTP|Connection).*)")),
    "go": Ecosystem("the Go module proxy", install_go, go_download, (r"uuid@v1\.6\.0: (?:.*: )?(.+)",)),
    "java": Ecosystem("Maven Central", check_java, maven_download,
                      (r"Non-resolvable parent POM.*: (.+?) and 'parent\.relativePath'", "(Non-resolvable parent POM)")),
}


def install_dotnet() -> str | None:
    """Returns why there is no .NET SDK, if there is none. The library itself needs no registry."""
    done = subprocess.run([ROOT / "scripts/dotnet", "--list-sdks"], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return None
    if done.returncode == CANNOT_INSTALL:
        return "neither a .NET 10 SDK nor micromamba can be found"
    if re.search("Download error|CondaHTTPError|repodata.* not loaded|Subdir .* not loaded", done.stderr):
        return "there is no .NET 10 SDK, and conda-forge cannot be reached"
    sys.exit(f"{done.stderr}ecosystems: installing the toolchain for dotnet failed")


def probe_registry(language: str) -> str | None:
    """Returns why the registry is unreachable, if it is."""
    ecosystem = ECOSYSTEMS[language]
    unreachable = f"{ecosystem.registry} cannot be reached"
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder, subprocess.Popen(
        ecosystem.download(Path(folder)), cwd=folder, text=True, errors="replace", start_new_session=True,
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
    ) as client:
        try:
            output = client.communicate(timeout=TIMEOUT_SECONDS)[0]
        except subprocess.TimeoutExpired:
            os.killpg(client.pid, signal.SIGKILL)
            return f"{unreachable} (no response in {TIMEOUT_SECONDS} s)"
    if client.returncode == 0:
        return None
    for pattern in ecosystem.refusals:
        if match := re.search(pattern, output):
            cause = re.sub(r"\w+://\S+", "URL", match[1])  # a mirror's URL can hold a password
            return f"{unreachable} ({cause:.100})"
    sys.exit(f"{output}ecosystems: the download from {ecosystem.registry} failed for another reason than the network")


def main(languages: list[str]) -> None:
    mandatory = os.environ.get("LANGS", "").split()
    known = sorted(task.parent.name for task in ROOT.glob("tests/clients/*/task"))
    if unknown := [language for language in mandatory if language not in known]:
        sys.exit(f"unknown language '{unknown[0]}' in LANGS; choose from: {' '.join(known)}")
    if "dotnet" in languages and "dotnet" not in mandatory and (reason := install_dotnet()):
        print(f"dotnet: {reason}")
    optional = [language for language in languages if language in ECOSYSTEMS and language not in mandatory]
    missing = {language: ECOSYSTEMS[language].toolchain() for language in optional}
    with ThreadPoolExecutor() as pool:
        reasons = list(pool.map(lambda language: missing[language] or probe_registry(language), optional))
    for language, reason in zip(optional, reasons, strict=True):
        if reason:
            print(f"{language}: {reason}")


if __name__ == "__main__":
    main(sys.argv[1:])
