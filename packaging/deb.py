# SPDX-License-Identifier: Apache-2.0
"""Packs each of the archive's programs as a Debian package."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from bundle import ROOT, VERSION, Build, write_notices

FILES = ROOT / "deploy/debian"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64el"}


def copy(sources: list[Path], folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for source in sources:
        shutil.copy(source, folder)


def add_program(build: Build, tree: Path, program: str, libraries: str, root: Path) -> None:
    copy([tree / "bin" / program], root / "usr/bin")
    copy([tree / "lib/holdfast" / path.name for path in build.shared_libraries([program])], root / "usr/lib" / libraries)
    write_notices(build, [program], root.name, root / "usr/share/doc" / root.name)
    copy([FILES / "copyright"], root / "usr/share/doc" / root.name)


def write_package(build: Build, root: Path, out: Path) -> Path:
    files = sorted(path for path in root.rglob("*") if path.is_file() and not path.is_relative_to(root / "DEBIAN"))
    architecture = ARCHITECTURES.get(build.machine, build.machine)
    control = root / "DEBIAN"
    control.mkdir(exist_ok=True)
    (control / "control").write_text((FILES / f"{root.name}.control").read_text().format(
        version=f"{VERSION}-1", architecture=architecture, glibc=".".join(map(str, build.glibc)),
        size=sum(path.stat().st_size for path in files) // 1024))
    (control / "md5sums").write_text("".join(
        f"{hashlib.md5(path.read_bytes(), usedforsecurity=False).hexdigest()}  {path.relative_to(root)}\n" for path in files))
    moment = int(os.environ["SOURCE_DATE_EPOCH"])
    for path in (root, *root.rglob("*")):
        path.chmod(0o755 if path.stat().st_mode & 0o100 else 0o644)
        os.utime(path, (moment, moment))
    package = out / f"{root.name}_{VERSION}-1_{architecture}.deb"
    subprocess.check_call(["dpkg-deb", "--root-owner-group", "-Zxz", "-z1", "--build", root, package], stdout=subprocess.DEVNULL)
    return package


def write_daemon(build: Build, tree: Path, root: Path, out: Path) -> Path:
    """`root` is a new folder with the package's name. Returns the package."""
    add_program(build, tree, "holdfastd", "holdfast", root)
    shutil.copytree(tree / "share/man/man8", root / "usr/share/man/man8")
    shutil.copytree(tree / "share/holdfast", root / "usr/share/holdfast")
    copy(sorted(ROOT.glob("deploy/systemd/holdfastd.*")), root / "usr/lib/systemd/system")
    copy([FILES / "holdfastd.yaml"], root / "etc/holdfast")
    copy([FILES / name for name in ("conffiles", "postinst", "prerm", "postrm")], root / "DEBIAN")
    for script in root.glob("DEBIAN/p*"):
        script.chmod(0o755)
    return write_package(build, root, out)


def write_client(build: Build, tree: Path, root: Path, out: Path) -> Path:
    """`root` is a new folder with the package's name. Returns the package."""
    add_program(build, tree, "holdfast", "holdfast-client", root)
    for folder in ("man/man1", "bash-completion", "fish"):
        shutil.copytree(tree / "share" / folder, root / "usr/share" / folder)
    shutil.copytree(tree / "share/zsh/site-functions", root / "usr/share/zsh/vendor-completions")
    return write_package(build, root, out)
