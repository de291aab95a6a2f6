# SPDX-License-Identifier: Apache-2.0
"""Software bills of materials, in CycloneDX 1.6. Run as a program, it adds an image's Debian packages to its SBOM."""

import argparse
import json
import uuid
from pathlib import Path
from typing import Any

from third_party import Package, debian_packages

NAME = "sbom.cdx.json"
Component = dict[str, Any]

# Advisory databases have no entries for conda packages, so scanners match these by CPE.
CPE_PRODUCTS = {
    "c-ares": "c-ares:c-ares", "cyrus-sasl": "cyrusimap:cyrus-sasl", "gmp": "gmplib:gmp", "gnutls": "gnu:gnutls",
    "krb5": "mit:kerberos_5", "libabseil": "abseil:common_libraries", "libgrpc": "grpc:grpc", "libhiredis": "redis:hiredis",
    "libidn2": "gnu:libidn2", "libmicrohttpd": "gnu:libmicrohttpd", "libpq": "postgresql:postgresql",
    "libprotobuf": "google:protobuf", "libtasn1": "gnu:libtasn1", "libuv": "libuv:libuv", "libzlib": "zlib:zlib",
    "nettle": "nettle_project:nettle", "openldap": "openldap:openldap", "openssl": "openssl:openssl",
    "p11-kit": "p11-kit_project:p11-kit", "yaml-cpp": "yaml-cpp_project:yaml-cpp",
}


def component(package: Package, linkage: str) -> Component:
    """`linkage` is shared, static, or system for a package of the image."""
    entry: Component = {"type": "library", "name": package.name, "version": package.version, "purl": package.purl,
                        "properties": [{"name": "holdfast:linkage", "value": linkage}]}
    if not package.purl.startswith("pkg:conda/"):
        return entry | {"licenses": [{"license": {"name": package.licence}}]}
    if product := CPE_PRODUCTS.get(package.name):
        entry["cpe"] = f"cpe:2.3:a:{product}:{package.version}:*:*:*:*:*:*:*"
    return entry | {"licenses": [{"expression": package.licence}]}


def requirement(ecosystem: str, name: str, versions: str) -> Component:
    """A dependency that the user's package manager installs."""
    return {"type": "library", "name": name, "purl": f"pkg:{ecosystem}/{name.replace('@', '%40')}",
            "properties": [{"name": "holdfast:versions", "value": versions}]}


def write(path: Path, name: str, version: str, components: list[Component]) -> None:
    """The same arguments give the same bytes."""
    content = {
        "version": 1,
        "metadata": {"component": {"type": "application", "name": name, "version": version,
                                   "licenses": [{"expression": "Apache-2.0"}]}},
        "components": components,
    }
    serial = uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(content))
    path.write_text(json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.6", "serialNumber": serial.urn, **content}, indent=2) + "\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("root", type=Path, help="the image's file system")
    root = parser.parse_args().root
    path = root / "usr/share/doc/holdfast" / NAME
    programs = json.loads(path.read_text())
    system = [component(package, "system") for package in debian_packages(root)]
    write(path, "holdfast-image", programs["metadata"]["component"]["version"], programs["components"] + system)


if __name__ == "__main__":
    main()
