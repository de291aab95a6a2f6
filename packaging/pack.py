# SPDX-License-Identifier: Apache-2.0
"""Packs built programs as the release's artifacts, each with its SBOM, and writes their checksums. See README.md."""

import argparse
import gzip
import hashlib
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import tomllib
from pathlib import Path

import deb
import sbom
from bundle import ROOT, VERSION, Build, bundle, output_of

PROGRAMS = ("holdfastd", "holdfast")
NODE_ARCHITECTURES = {"x86_64": "x64", "aarch64": "arm64", "ppc64le": "ppc64"}
SUMMARY = "The daemon and command line of the Holdfast distributed lock service"
ARTIFACT = re.compile(r"holdfast[-_].*\.(tar\.gz|tgz|whl|deb)(\.cdx\.json)?")
SBOM = f"share/doc/holdfast/{sbom.NAME}"


def sbom_of(artifact: Path) -> Path:
    return artifact.with_name(f"{artifact.name}.cdx.json")


def write_tree(build: Build, tree: Path) -> None:
    shutil.rmtree(tree, ignore_errors=True)
    bundle(build, PROGRAMS, "holdfast", tree)
    share = tree / "share"
    subprocess.check_call([sys.executable, "-B", ROOT / "scripts/generate_man_pages.py", share],
                          env={**os.environ, "HOLDFAST_BIN": str(tree / "bin")})
    (share / "zsh/vendor-completions").rename(share / "zsh/site-functions")  # the former is Debian's
    shutil.copytree(ROOT / "proto/holdfast", share / "holdfast/proto/holdfast", copy_function=shutil.copyfile)


def write_tar(tree: Path, top_folder: str, archive: Path) -> Path:
    def normalized(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = "root"
        member.mode = 0o755 if member.mode & 0o100 else 0o644
        member.mtime = int(os.environ["SOURCE_DATE_EPOCH"])
        return member

    with archive.open("wb") as file, gzip.GzipFile("", "wb", 6, file, mtime=0) as compressed, \
            tarfile.open(fileobj=compressed, mode="w") as tar:
        tar.add(tree, top_folder, filter=normalized)
    return archive


def write_wheel(build: Build, tree: Path, work: Path, out: Path) -> Path:
    shutil.copytree(tree, work / "holdfast_server")
    shutil.copytree(ROOT / "packaging/holdfast_server", work / "holdfast_server", dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("__pycache__"), copy_function=shutil.copyfile)
    info = work / f"holdfast_server-{VERSION}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(
        f"Metadata-Version: 2.1\nName: holdfast-server\nVersion: {VERSION}\nSummary: {SUMMARY}\nRequires-Python: >=3.15\n"
        "License: Apache-2.0; for the bundled libraries see holdfast_server/share/doc/holdfast/third-party\n")
    tag = "py3-none-manylinux_{}_{}_{}".format(*build.glibc, build.machine)
    (info / "WHEEL").write_text(f"Wheel-Version: 1.0\nGenerator: holdfast\nRoot-Is-Purelib: false\nTag: {tag}\n")
    (info / "entry_points.txt").write_text(
        "[console_scripts]\n" + "".join(f"{name} = holdfast_server:_{name}\n" for name in PROGRAMS))
    subprocess.check_call([sys.executable, "-m", "wheel", "pack", "--dest-dir", out, work], stdout=subprocess.DEVNULL)
    return out / f"holdfast_server-{VERSION}-{tag}.whl"


def write_npm_package(build: Build, tree: Path, work: Path, out: Path) -> Path:
    architecture = NODE_ARCHITECTURES.get(build.machine, build.machine)
    name = f"holdfast-server-linux-{architecture}"
    shutil.copytree(tree, work)
    (work / "package.json").write_text(json.dumps({
        "name": name,
        "version": VERSION,
        "description": SUMMARY,
        "license": "SEE LICENSE IN share/doc/holdfast/LICENSE",
        "bin": {program: f"bin/{program}" for program in PROGRAMS},
        "os": ["linux"],
        "cpu": [architecture],
        "libc": ["glibc"],
        "preferUnplugged": True,  # Yarn must not leave executables in a zip file
    }, indent=2) + "\n")
    return write_tar(work, "package", out / f"{name}-{VERSION}.tgz")


def write_server_packages(build: Build, tree: Path, work: Path, out: Path) -> None:
    name = f"holdfast-{VERSION}-linux-{build.machine}"
    for artifact in (write_tar(tree, name, out / f"{name}.tar.gz"), write_wheel(build, tree, work / "wheel", out),
                     write_npm_package(build, tree, work / "npm", out)):
        shutil.copyfile(tree / SBOM, sbom_of(artifact))
    for name, write in (("holdfast-daemon", deb.write_daemon), ("holdfast-client", deb.write_client)):
        artifact = write(build, tree, work / name, out)
        shutil.copyfile(work / name / "usr/share/doc" / name / sbom.NAME, sbom_of(artifact))


def write_client_packages(build: Build, out: Path) -> None:
    subject = sbom.subject("holdfast-client", VERSION, build.commit) | {"type": "library"}
    python, node = ROOT / "client/python", ROOT / "client/node"
    subprocess.check_call([sys.executable, "-B", "-m", "hatchling", "build", "--target", "wheel", "--directory", out],
                          cwd=python, stdout=subprocess.DEVNULL)
    requirements = (re.split(r"(?![\w.-])", text, maxsplit=1)
                    for text in tomllib.loads((python / "pyproject.toml").read_text())["project"]["dependencies"])
    sbom.write(sbom_of(out / f"holdfast_client-{VERSION}-py3-none-any.whl"), subject,
               [sbom.requirement("pypi", name, versions.strip()) for name, versions in requirements])

    subprocess.check_call(["npm", "ci", "--ignore-scripts", "--no-fund", "--no-audit", "--loglevel=error"], cwd=node)
    subprocess.check_call(["node", node / "pack.mjs"], cwd=out)
    dependencies = json.loads((node / "package.json").read_text()).get("dependencies", {})
    sbom.write(sbom_of(out / f"holdfast-client-{VERSION}.tgz"), subject,
               [sbom.requirement("npm", name, versions) for name, versions in dependencies.items()])


def write_static_archive(build: Build, tree: Path, out: Path) -> None:
    bundle(build, ["holdfast"], "holdfast-static", tree)
    name = f"holdfast-static-{VERSION}-{build.machine}"
    shutil.copyfile(tree / SBOM, sbom_of(write_tar(tree, name, out / f"{name}.tar.gz")))


def artifacts_in(out: Path) -> list[Path]:
    return sorted(path for path in out.iterdir() if ARTIFACT.fullmatch(path.name))


def remove_other_builds(build: Build, out: Path) -> None:
    """So that the checksums cover one commit."""
    for path in artifacts_in(out):
        described = sbom_of(path)
        if path.suffix != ".json" and not (VERSION in path.name and described.exists() and sbom.commit_of(described) == build.commit):
            print(f"removing {path.name}, which is from another commit")
            path.unlink()
            described.unlink(missing_ok=True)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=("tree", "packages", "static"),
                        help="only OUT/tree; that folder and all packages; or the archive of the static command line")
    parser.add_argument("build", type=Path, help="CMake's build folder")
    parser.add_argument("out", type=Path)
    parser.add_argument("--root", type=Path, default="/", help="where the build's libraries are installed")
    parser.add_argument("--binutils", default="", help="the prefix of strip, objcopy and readelf")
    parser.add_argument("--machine", default=platform.machine())
    parser.add_argument("--glibc", default="2.28", help="fail if a file needs a newer one")
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    os.umask(0o022)
    if "SOURCE_DATE_EPOCH" not in os.environ:  # without git, `git archive` has given each file the commit's time
        os.environ["SOURCE_DATE_EPOCH"] = (output_of("git", "-C", ROOT, "log", "-1", "--format=%ct").strip()
                                           if (ROOT / ".git").exists() else str(int((ROOT / "VERSION").stat().st_mtime)))
    build = Build(arguments.build.resolve(), arguments.root, arguments.binutils, arguments.machine,
                  tuple(map(int, arguments.glibc.split("."))))
    out = arguments.out.resolve()
    out.mkdir(exist_ok=True)
    if arguments.what == "tree":
        write_tree(build, out / "tree")
        return
    remove_other_builds(build, out)
    with tempfile.TemporaryDirectory(dir=out) as work:
        if arguments.what == "static":
            write_static_archive(build, Path(work), out)
        else:
            write_tree(build, out / "tree")
            write_server_packages(build, out / "tree", Path(work), out)
            write_client_packages(build, out)
    (out / "SHA256SUMS").write_text(
        "".join(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in artifacts_in(out)))
    for path in artifacts_in(out):
        if path.suffix != ".json":
            print(f"{path.stat().st_size / 1e6:5.1f} MB  {os.path.relpath(path)}")


if __name__ == "__main__":
    main()
