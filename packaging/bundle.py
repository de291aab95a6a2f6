# SPDX-License-Identifier: Apache-2.0
"""Makes a relocatable folder of programs that were built with the conda-forge toolchain."""

import json
import platform
import re
import shutil
import subprocess
import sys
from pathlib import Path

PROGRAMS = ("holdfastd", "holdfast")
OLDEST_GLIBC = (2, 28)
GLIBC_LIBRARY = re.compile(r"lib(c|m|dl|rt|pthread|resolv)\.so\.\d|ld-linux.*|ld64\..*")
HEADER_ONLY = ("cli11", "nlohmann_json")

# OpenSSL, GnuTLS and p11-kit load configuration and modules from the prefix that conda wrote into them. On a
# user's machine anyone might be able to create the build's prefix. Only root can create this one.
RUNTIME_PREFIX = b"/opt/holdfast"

NOTICE = """# Third-party software

The programs include or link the packages below. Their licences are in the folders of the same names.
Each conda-forge package holds the recipe and patches that built it from the source given here. Paths of the build
machine were replaced in the libraries, and their symbols stripped. You may replace any library in `lib/holdfast`
with a compatible build, and debug the programs for that purpose.

| Package | Version | Licence | Source |
| --- | --- | --- | --- |
"""


def output_of(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True)


def needed_libraries(programs: list[Path], toolchain: Path) -> list[Path]:
    """All that the programs load, directly or not, except glibc."""
    found: set[Path] = set()
    pending = list(programs)
    while pending:
        for name in output_of("patchelf", "--print-needed", pending.pop()).split():
            library = toolchain / "lib" / name
            if not GLIBC_LIBRARY.fullmatch(name) and library not in found:
                found.add(library)
                pending.append(library)
    return sorted(found)


def replace_prefix(content: bytes, prefix: bytes) -> bytes:
    """Puts RUNTIME_PREFIX in place of `prefix` in C strings, which keep their size."""
    def padded(string: re.Match[bytes]) -> bytes:
        return string[0].replace(prefix, RUNTIME_PREFIX).ljust(len(string[0]), b"\0")

    assert len(prefix) >= len(RUNTIME_PREFIX)
    return re.sub(re.escape(prefix) + b"[^\0]*", padded, content)


def copy_relocatable(source: Path, target: Path, rpath: str, toolchain: Path) -> None:
    binutils = f"{toolchain}/bin/{platform.machine()}-conda-linux-gnu"
    target.parent.mkdir(parents=True, exist_ok=True)
    subprocess.check_call([f"{binutils}-strip", "--strip-unneeded", "-o", target, source.resolve()])
    target.write_bytes(replace_prefix(target.read_bytes(), bytes(toolchain)))
    target.chmod(0o755)
    subprocess.check_call(["patchelf", "--force-rpath", "--set-rpath", rpath, target])
    versions = output_of(f"{binutils}-readelf", "--version-info", target)
    for major, minor in re.findall(r"Name: GLIBC_(\d+)\.(\d+)", versions):
        if (int(major), int(minor)) > OLDEST_GLIBC:
            sys.exit(f"{source} needs glibc {major}.{minor}")


def source_url(package: Path) -> str:
    recipe = next(path for name in ("rendered_recipe.yaml", "meta.yaml") if (path := package / "info/recipe" / name).exists())
    url = re.search(r"\burl:[\s-]+(\w+://\S+)", recipe.read_text())
    return url[1] if url else "see the recipe"


def copy_licences(libraries: list[Path], toolchain: Path, target: Path) -> None:
    """Fails if a library has no package, or a package no licence text."""
    unclaimed = {f"lib/{library.name}" for library in libraries if not library.name.startswith("libzookeeper")}
    rows = []
    for path in sorted((toolchain / "conda-meta").glob("*.json")):
        record = json.loads(path.read_text())
        name = record["name"]
        if unclaimed.isdisjoint(record["files"]) and name not in HEADER_ONLY:
            continue
        unclaimed.difference_update(record["files"])
        package = Path(record["extracted_package_dir"])
        texts = [folder for kind in ("info", "share") if (folder := package / kind / "licenses").exists()]
        if not texts:
            sys.exit(f"{package} has no licence. If conda's cache was cleaned, delete {toolchain} and try again.")
        shutil.copytree(texts[0], target / name)
        rows.append((name, f"{record['version']} {record['build']}", record["license"], source_url(package)))
    if unclaimed:
        sys.exit(f"no package has {sorted(unclaimed)}")

    zookeeper = toolchain / "share/zookeeper"
    shutil.copytree(zookeeper, target / "zookeeper", ignore=shutil.ignore_patterns("version"))
    rows.append(("zookeeper", (zookeeper / "version").read_text().strip(), "Apache-2.0", "Debian's source package zookeeper"))
    (target / "README.md").write_text(NOTICE + "".join(f"| {' | '.join(row)} |\n" for row in rows))


def bundle(built: Path, toolchain: Path, target: Path) -> None:
    """Writes bin, lib/holdfast and share/doc/holdfast/third-party below `target`."""
    programs = [built / name for name in PROGRAMS]
    libraries = needed_libraries(programs, toolchain)
    for program in programs:
        copy_relocatable(program, target / "bin" / program.name, "$ORIGIN/../lib/holdfast", toolchain)
    for library in libraries:
        copy_relocatable(library, target / "lib/holdfast" / library.name, "$ORIGIN", toolchain)
    copy_licences(libraries, toolchain, target / "share/doc/holdfast/third-party")
