# SPDX-License-Identifier: Apache-2.0
"""What all artifacts have in common: the same programs, a checksum, an SBOM, and bytes that do not depend on the time."""

import hashlib
import json
import shutil
import subprocess
import sys
import tarfile
import zipfile

import pytest

from release import ARCHIVE, DIST, ROOT, STATIC_ARCHIVE, SYSROOT

ARTIFACTS = sorted(path for pattern in ("*.tar.gz", "*.tgz", "*.whl", "*.deb") for path in DIST.glob(pattern))
native = pytest.mark.skipif(bool(SYSROOT), reason="the cross-build has Debian's libraries")


def unpacked(artifact, folder):
    if artifact.suffix == ".deb":
        subprocess.check_call(["dpkg-deb", "--extract", artifact, folder])
    else:
        with (zipfile.ZipFile if artifact.suffix == ".whl" else tarfile.open)(artifact) as archive:
            archive.extractall(folder)
    return folder


def binaries_in(folder):
    return {path.name: hashlib.sha256(path.read_bytes()).digest()
            for path in folder.rglob("*") if path.is_file() and path.read_bytes().startswith(b"\x7fELF")}


def components_of(artifact):
    components = json.loads((DIST / f"{artifact}.cdx.json").read_text())["components"]
    return {component["name"]: component for component in components}


def linkage_of(component):
    return component["properties"][0]["value"]


def test_the_checksums_cover_every_artifact_and_its_sbom():
    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=DIST, text=True).splitlines()
    assert len(ARTIFACTS) == (7 if SYSROOT else 8)
    assert sorted(checked) == sorted(f"{path.name}{suffix}: OK" for path in ARTIFACTS for suffix in ("", ".cdx.json"))


@pytest.mark.parametrize("patterns", [[f"{ARCHIVE}.tar.gz"], ["holdfast_server-*.whl"], ["holdfast-server-*.tgz"],
                                      ["holdfast-daemon_*.deb", "holdfast-client_*.deb"]], ids=["archive", "wheel", "npm", "deb"])
def test_each_has_the_same_programs_and_libraries(patterns, tmp_path):
    for pattern in patterns:
        (artifact,) = DIST.glob(pattern)
        unpacked(artifact, tmp_path)
    assert {"holdfast", "holdfastd"} < binaries_in(tmp_path).keys()
    assert binaries_in(tmp_path) == binaries_in(DIST / "tree")


@native
@pytest.mark.parametrize("name", ["holdfastd", "holdfast"])
def test_gdb_names_the_functions_in_a_core_dump(name, tmp_path):
    folder = unpacked(DIST / f"{ARCHIVE}.tar.gz", tmp_path) / ARCHIVE / "bin"
    gdb = ["gdb", "--batch", "--nx", folder / name]
    subprocess.check_call([*gdb, "-ex", "catch syscall write writev", "-ex", "run --version", "-ex", "gcore core"], cwd=tmp_path)
    shutil.copy(DIST / f"symbols/{name}.debug", folder)
    trace = subprocess.check_output([*gdb, "core", "-ex", "backtrace"], cwd=tmp_path, text=True)
    assert " in main (" in trace or " in _start (" in trace  # the command line writes after main has returned


def test_the_sboms_are_valid_cyclonedx(tmp_path):
    subprocess.check_call([sys.executable, "-m", "venv", tmp_path])
    subprocess.check_call([tmp_path / "bin/pip", "install", "--quiet", "cyclonedx-python-lib[json-validation]==11.14.0"])
    script = """if True:
        import sys
        from cyclonedx.schema import SchemaVersion
        from cyclonedx.validation.json import JsonStrictValidator
        for name in sys.argv[1:]:
            if error := JsonStrictValidator(SchemaVersion.V1_6).validate_str(open(name).read()):
                sys.exit(f"{name}: {error}")"""
    subprocess.check_call([tmp_path / "bin/python", "-c", script, *(f"{path}.cdx.json" for path in ARTIFACTS)])


@native
def test_the_archives_sbom_lists_shared_and_static_libraries():
    components = components_of(f"{ARCHIVE}.tar.gz")
    assert components["libgrpc"]["cpe"].startswith("cpe:2.3:a:grpc:grpc:1.83.")
    assert components["libzookeeper-st2"]["cpe"].startswith("cpe:2.3:a:apache:zookeeper:3.8.0:")
    assert {linkage_of(components[name]) for name in ("libgrpc", "openssl", "libpq", "libzookeeper-st2")} == {"shared"}
    assert {linkage_of(components[name]) for name in ("cli11", "nlohmann_json", "libhiredis-dev")} == {"static"}


@native
def test_the_static_command_lines_sbom_lists_what_is_linked_into_it():
    components = components_of(f"{STATIC_ARCHIVE}.tar.gz")
    assert {"libgrpc-dev", "libssl-dev", "libc6-dev", "libprotobuf-dev", "zlib1g-dev"} < components.keys()
    assert {linkage_of(component) for component in components.values()} == {"static"}


def test_the_libraries_sboms_list_their_dependencies():
    (wheel,), (package,) = DIST.glob("holdfast_client-*.whl"), DIST.glob("holdfast-client-*.tgz")
    assert "protobuf" in components_of(wheel.name) and "@grpc/grpc-js" in components_of(package.name)


@native
def test_packing_again_gives_the_same_bytes():
    before = (DIST / "SHA256SUMS").read_text()
    subprocess.check_call(["sh", "-c", "umask 077 && TZ=Asia/Tokyo scripts/build-dist"], cwd=ROOT, stdout=sys.stderr)
    assert (DIST / "SHA256SUMS").read_text() == before
