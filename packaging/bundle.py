# SPDX-License-Identifier: Apache-2.0
"""Makes a relocatable folder of built programs, with their libraries, licences and SBOM."""

import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import sbom
from third_party import copy_licences, packages_of

ROOT = Path(__file__).resolve().parents[1]
VERSION = (ROOT / "VERSION").read_text().strip()
GLIBC_LIBRARY = re.compile(r"lib(c|m|dl|rt|pthread|resolv)\.so\.\d|ld-linux.*|ld64\..*")
HEADER_ONLY = ("CLI/CLI.hpp", "nlohmann/json.hpp")

# Each Debian package has its own copy of the libraries, so that either can be installed alone.
RPATHS = {"holdfastd": "$ORIGIN/../lib/holdfast", "holdfast": "$ORIGIN/../lib/holdfast-client:$ORIGIN/../lib/holdfast"}

# OpenSSL, GnuTLS and p11-kit load configuration and modules from the prefix that conda wrote into them. On a
# user's machine anyone might be able to create the build's prefix. Only root can create this one.
RUNTIME_PREFIX = b"/opt/holdfast"


def output_of(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True)


@dataclass(frozen=True)
class Build:
    folder: Path  # of CMake
    root: Path  # where its libraries are installed: a conda environment or a Debian system
    binutils: str  # the prefix of the target's strip, objcopy and readelf
    machine: str
    glibc: tuple[int, ...]  # the oldest one that the programs must run on

    @property
    def commit(self) -> str:
        return str(re.findall(r'::Commit\(\) { return "(.*?)"', (self.folder / "generated/version.cc").read_text())[0])

    def find(self, name: str, *folders: str) -> Path:
        found = (path for folder in folders if (path := self.root / folder / name).exists())
        return next(found, None) or sys.exit(f"{self.root} has no {name}")

    def shared_libraries(self, programs: Sequence[str]) -> list[Path]:
        """All that the programs load, directly or not, except glibc."""
        found: set[Path] = set()
        pending = [self.folder / "bin" / name for name in programs]
        while pending:
            for name in re.findall(r"\(NEEDED\).*\[(.+)\]", output_of(f"{self.binutils}readelf", "--dynamic", pending.pop())):
                if GLIBC_LIBRARY.fullmatch(name):
                    continue
                if (library := self.find(name, "lib", f"usr/lib/{self.machine}-linux-gnu")) not in found:
                    found.add(library)
                    pending.append(library)
        return sorted(found)

    def static_libraries(self, programs: Sequence[str]) -> list[Path]:
        """The archives from which the linker took code, and the libraries that are only headers."""
        maps = "".join((self.folder / f"bin/{name}.map").read_text() for name in programs)
        archives = set(re.findall(r"^(/.+?\.a)\(", maps, re.MULTILINE))  # our own have relative paths
        return [*map(Path, archives), *(self.find(name, "include", "usr/include", "/usr/include") for name in HEADER_ONLY)]


def replace_prefix(content: bytes, prefix: bytes) -> bytes:
    """Puts RUNTIME_PREFIX in place of `prefix` in C strings, which keep their size."""
    def padded(string: re.Match[bytes]) -> bytes:
        return string[0].replace(prefix, RUNTIME_PREFIX).ljust(len(string[0]), b"\0")

    assert len(prefix) >= len(RUNTIME_PREFIX)
    return re.sub(re.escape(prefix) + b"[^\0]*", padded, content)


def copy_stripped(source: Path, target: Path, build: Build) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    subprocess.check_call([f"{build.binutils}strip", "--strip-unneeded", "-o", target, source.resolve()])
    target.chmod(0o755)


def make_relocatable(file: Path, rpath: str, build: Build) -> None:
    content = file.read_bytes()
    for prefix in (build.root.resolve(), build.root):  # conda writes the first, and the linker the second
        content = replace_prefix(content, bytes(prefix))
    # Assertions name the toolchain's headers by relative paths, which are the same in every checkout.
    if re.search(rb"(?<![\w.])/[\w./-]*/conda/toolchain", content):
        sys.exit(f"{file.name} names a toolchain in another folder. Delete {build.root} and {build.folder}, and try again.")
    file.write_bytes(content)
    subprocess.check_call(["patchelf", "--force-rpath", "--set-rpath", rpath, file])
    for major, minor in re.findall(r"Name: GLIBC_(\d+)\.(\d+)", output_of(f"{build.binutils}readelf", "--version-info", file)):
        if (int(major), int(minor)) > build.glibc:
            sys.exit(f"{file.name} needs glibc {major}.{minor}")


def write_notices(build: Build, programs: Sequence[str], name: str, target: Path) -> None:
    """Writes the licences and the SBOM of the artifact `name`, which has these programs."""
    shared = packages_of(build.shared_libraries(programs), build.root)
    static = packages_of(build.static_libraries(programs), build.root)
    target.mkdir(parents=True)
    shutil.copy(ROOT / "LICENSE", target)
    packages = sorted({*shared, *static})
    copy_licences(packages, target / "third-party")
    components = [sbom.component(package, "shared" if package in shared else "static") for package in packages]
    sbom.write(target / sbom.NAME, sbom.subject(name, VERSION, build.commit), components)


def bundle(build: Build, programs: Sequence[str], name: str, tree: Path) -> None:
    """Writes bin, lib/holdfast and share/doc/holdfast below `tree`."""
    libraries = build.shared_libraries(programs)
    for program in programs:
        copy_stripped(build.folder / "bin" / program, tree / "bin" / program, build)
        if (symbols := build.folder / f"symbols/{program}.debug").exists():  # so that a debugger finds and checks them
            subprocess.check_call([f"{build.binutils}objcopy", f"--add-gnu-debuglink={symbols}", tree / "bin" / program])
        if libraries:
            make_relocatable(tree / "bin" / program, RPATHS[program], build)
    for library in libraries:
        copy_stripped(library, tree / "lib/holdfast" / library.name, build)
        make_relocatable(tree / "lib/holdfast" / library.name, "$ORIGIN", build)
    write_notices(build, programs, name, tree / "share/doc/holdfast")
