# SPDX-License-Identifier: Apache-2.0
"""Packs the programs in BUILD/bin as an archive, a wheel and an npm package, in BUILD."""

import argparse
import json
import os
import platform
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from bundle import OLDEST_GLIBC, PROGRAMS, bundle

ROOT = Path(__file__).resolve().parents[1]
VERSION = (ROOT / "VERSION").read_text().strip()
MACHINE = platform.machine()
NODE_ARCH = {"x86_64": "x64", "aarch64": "arm64", "ppc64le": "ppc64"}.get(MACHINE, MACHINE)
SUMMARY = "The daemon and command line of the Holdfast distributed lock service"
MAX_ARCHIVE_BYTES = 25_000_000


def add_documentation(tree: Path) -> None:
    share = tree / "share"
    subprocess.check_call([sys.executable, "-B", ROOT / "scripts/generate_man_pages.py", share],
                          env={**os.environ, "HOLDFAST_BIN": str(tree / "bin")})
    (share / "zsh/vendor-completions").rename(share / "zsh/site-functions")  # the former is Debian's
    shutil.copy(ROOT / "LICENSE", share / "doc/holdfast")


def write_tar(tree: Path, top_folder: str, archive: Path) -> None:
    def owned_by_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = "root"
        member.mode = 0o755 if member.mode & 0o100 else 0o644
        member.mtime = int(member.mtime)
        return member

    with tarfile.open(archive, "w:gz", compresslevel=6) as tar:
        tar.add(tree, top_folder, filter=owned_by_root)


def write_archive(tree: Path, out: Path) -> None:
    name = f"holdfast-{VERSION}-linux-{MACHINE}"
    archive = out / f"{name}.tar.gz"
    write_tar(tree, name, archive)
    if archive.stat().st_size > MAX_ARCHIVE_BYTES:
        sys.exit(f"{archive} is larger than {MAX_ARCHIVE_BYTES:,} bytes")


def write_wheel(tree: Path, work: Path, out: Path) -> None:
    shutil.copytree(tree, work / "holdfast_server")
    shutil.copytree(ROOT / "packaging/holdfast_server", work / "holdfast_server", dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("__pycache__"))
    info = work / f"holdfast_server-{VERSION}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(
        f"Metadata-Version: 2.1\nName: holdfast-server\nVersion: {VERSION}\nSummary: {SUMMARY}\nRequires-Python: >=3.8\n"
        "License: Apache-2.0; for the bundled libraries see holdfast_server/share/doc/holdfast/third-party\n")
    tag = "py3-none-manylinux_{}_{}_{}".format(*OLDEST_GLIBC, MACHINE)
    (info / "WHEEL").write_text(f"Wheel-Version: 1.0\nGenerator: holdfast\nRoot-Is-Purelib: false\nTag: {tag}\n")
    (info / "entry_points.txt").write_text(
        "[console_scripts]\n" + "".join(f"{name} = holdfast_server:_{name}\n" for name in PROGRAMS))
    subprocess.check_call([sys.executable, "-m", "wheel", "pack", "--dest-dir", out, work], stdout=subprocess.DEVNULL)


def write_npm_package(tree: Path, work: Path, out: Path) -> None:
    name = f"holdfast-server-linux-{NODE_ARCH}"
    shutil.copytree(tree, work)
    (work / "package.json").write_text(json.dumps({
        "name": name,
        "version": VERSION,
        "description": SUMMARY,
        "license": "SEE LICENSE IN share/doc/holdfast/LICENSE",
        "bin": {program: f"bin/{program}" for program in PROGRAMS},
        "os": ["linux"],
        "cpu": [NODE_ARCH],
        "libc": ["glibc"],
        "preferUnplugged": True,  # Yarn must not leave executables in a zip file
    }, indent=2) + "\n")
    write_tar(work, "package", out / f"{name}-{VERSION}.tgz")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("toolchain", type=Path)
    parser.add_argument("build", type=Path)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=arguments.build) as folder:
        work = Path(folder)
        tree = work / "tree"
        bundle(arguments.build / "bin", arguments.toolchain, tree)
        add_documentation(tree)
        write_archive(tree, arguments.build)
        write_wheel(tree, work / "wheel", arguments.build)
        write_npm_package(tree, work / "npm", arguments.build)


if __name__ == "__main__":
    main()
