# SPDX-License-Identifier: Apache-2.0
"""Software bills of materials, in CycloneDX 1.6. Run as a program, it adds an image's Debian packages to its SBOM."""

import argparse
import json
import os
import re
import time
import uuid
from pathlib import Path
from typing import Any

from third_party import Package, debian_packages

NAME = "sbom.cdx.json"
Component = dict[str, Any]

# Scanners match these by CPE, because no distribution publishes advisories for our copies.
CPE_PRODUCTS = {
    "c-ares": "c-ares:c-ares", "cyrus-sasl": "cyrusimap:cyrus-sasl", "gmp": "gmplib:gmp", "gnutls": "gnu:gnutls",
    "krb5": "mit:kerberos_5", "libabseil": "abseil:common_libraries", "libgrpc": "grpc:grpc", "libhiredis": "redis:hiredis",
    "libidn2": "gnu:libidn2", "libmicrohttpd": "gnu:libmicrohttpd", "libpq": "postgresql:postgresql",
    "libprotobuf": "google:protobuf", "libtasn1": "gnu:libtasn1", "libuv": "libuv:libuv", "libzlib": "zlib:zlib",
    "nettle": "nettle_project:nettle", "openldap": "openldap:openldap", "openssl": "openssl:openssl",
    "p11-kit": "p11-kit_project:p11-kit", "yaml-cpp": "yaml-cpp_project:yaml-cpp",
    "libhiredis-dev": "redis:hiredis", "libzookeeper-st2": "apache:zookeeper",
}


def component(package: Package, linkage: str) -> Component:
    """`linkage` is shared, static, or system for a package of the image."""
    entry: Component = {"type": "library", "name": package.name, "version": package.version, "purl": package.purl,
                        "properties": [{"name": "holdfast:linkage", "value": linkage}]}
    if product := CPE_PRODUCTS.get(package.name):
        entry["cpe"] = f"cpe:2.3:a:{product}:{package.version.partition('-')[0]}:*:*:*:*:*:*:*"
    is_spdx = package.purl.startswith("pkg:conda/") and not re.search(r"\bexceptions\b", package.licence)
    return entry | {"licenses": [{"expression": package.licence} if is_spdx else {"license": {"name": package.licence}}]}


def requirement(ecosystem: str, name: str, versions: str) -> Component:
    """A dependency that the user's package manager installs."""
    return {"type": "library", "name": name, "purl": f"pkg:{ecosystem}/{name.replace('@', '%40')}",
            "properties": [{"name": "holdfast:versions", "value": versions}]}


def subject(name: str, version: str, commit: str) -> Component:
    return {"type": "application", "name": name, "version": version, "supplier": {"name": "The Holdfast developers"},
            "licenses": [{"expression": "Apache-2.0"}], "properties": [{"name": "holdfast:commit", "value": commit}]}


def commit_of(path: Path) -> str:
    properties = json.loads(path.read_text())["metadata"]["component"].get("properties")
    return properties[0]["value"] if properties else "unknown"


def write(path: Path, artifact: Component, components: list[Component], timestamp: str = "") -> None:
    """The same arguments and SOURCE_DATE_EPOCH give the same bytes."""
    timestamp = timestamp or time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"])))
    content = {
        "version": 1,
        "metadata": {"timestamp": timestamp, "component": artifact | {"bom-ref": "artifact"}},
        "components": [entry | {"bom-ref": entry["purl"]} for entry in components],
        "dependencies": [{"ref": "artifact", "dependsOn": [entry["purl"] for entry in components]}],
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
    metadata = programs["metadata"]
    write(path, metadata["component"] | {"type": "container"}, programs["components"] + system, metadata["timestamp"])


if __name__ == "__main__":
    main()
