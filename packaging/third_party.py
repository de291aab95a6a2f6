# SPDX-License-Identifier: Apache-2.0
"""Finds the conda-forge or Debian package that a library came from, and copies its licence."""

import email
import json
import re
import shutil
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, urlencode

NOTICE = """# Third-party software

The programs include or link the packages below. Their licences are in the folders of the same names.
`common-licenses` has the full texts that those only refer to.
Each conda-forge package holds the recipe and patches that built it from the source given here. Paths of the build
machine were replaced in the libraries, and their symbols stripped. You may replace any library with a compatible
build, and debug the programs for that purpose. To replace a statically linked one, build Holdfast from its source.

| Package | Version | Licence | Source |
| --- | --- | --- | --- |
"""


@dataclass(frozen=True, order=True)
class Package:
    name: str
    version: str
    purl: str
    licence: str  # an SPDX expression from conda-forge, or the names in Debian's copyright file
    source: str
    licence_texts: Path  # a file or a folder


def conda_package(record: dict[str, str], by_name: dict[str, dict[str, str]]) -> Package:
    folder = Path(record["extracted_package_dir"])
    # The licence of GCC's static libraries, such as libgcc-devel_linux-64, comes with the shared ones.
    licensed = Path(by_name.get(record["name"].partition("-devel_")[0], record)["extracted_package_dir"])
    texts = [path for kind in ("info", "share") if (path := licensed / kind / "licenses").exists()]
    if not texts:
        sys.exit(f"{licensed} has no licence. If conda's cache was cleaned, delete .deps/conda and try again.")
    recipe = next(path for name in ("rendered_recipe.yaml", "meta.yaml") if (path := folder / "info/recipe" / name).exists())
    url = re.search(r"\burl:[\s-]+(\w+://\S+)", recipe.read_text())
    qualifiers = urlencode({"build": record["build"], "channel": "conda-forge", "subdir": record["subdir"]})
    return Package(record["name"], record["version"], f"pkg:conda/{record['name']}@{record['version']}?{qualifiers}",
                   record["license"], url[1] if url else "see the recipe", texts[0])


def debian_package(root: Path, fields: dict[str, str]) -> Package:
    name, version = fields["Package"], fields["Version"]
    source = fields.get("Source", name).split()[0]
    qualifiers = {"arch": fields["Architecture"], "upstream": source}
    if (release := root / "etc/debian_version").exists():
        qualifiers["distro"] = "debian-" + release.read_text().strip().split(".")[0]
    purl = f"pkg:deb/debian/{quote(name)}@{quote(version, safe=':')}?{urlencode(sorted(qualifiers.items()))}"
    text = root / "usr/share/doc" / name / "copyright"
    names = re.findall(r"^License: *(\S.*)", text.read_text(errors="replace"), re.MULTILINE)
    return Package(name, version, purl, names[0] if names else "see its copyright file", f"Debian's source package {source}", text)


def dpkg_records(root: Path) -> Iterator[dict[str, str]]:
    if (status := root / "var/lib/dpkg/status").exists():
        for stanza in status.read_text().strip().split("\n\n"):
            if (fields := dict(email.message_from_string(stanza)))["Status"].endswith(" installed"):
                yield fields


def debian_packages(root: Path) -> list[Package]:
    return sorted(debian_package(root, fields) for fields in dpkg_records(root))


def packages_of(files: Iterable[Path], root: Path) -> list[Package]:
    """`root` is a conda environment, a Debian system, or both. Fails if a file belongs to no package."""
    unclaimed = {file.resolve() for file in files}
    names = {file.name for file in unclaimed}

    def claims(paths: Iterable[str]) -> bool:
        own = unclaimed.intersection((root / path.lstrip("/")).resolve() for path in paths if path.rpartition("/")[2] in names)
        unclaimed.difference_update(own)
        return bool(own)

    records = [json.loads(path.read_text()) for path in sorted(root.glob("conda-meta/*.json"))]
    by_name = {record["name"]: record for record in records}
    found = [conda_package(record, by_name) for record in records if claims(record["files"])]
    for fields in dpkg_records(root):
        lists = (root / f"var/lib/dpkg/info/{fields['Package']}{suffix}.list" for suffix in ("", f":{fields['Architecture']}"))
        if claims(line for path in lists if path.exists() for line in path.read_text().splitlines()):
            found.append(debian_package(root, fields))
    if unclaimed and root != Path("/"):  # such as a cross-compiler's
        found += packages_of(unclaimed, Path("/"))
    elif unclaimed:
        sys.exit(f"no package has {', '.join(map(str, sorted(unclaimed)))}")
    return sorted(found)


def copy_licences(packages: list[Package], target: Path) -> None:
    for package in packages:
        if package.licence_texts.is_dir():
            shutil.copytree(package.licence_texts, target / package.name)
        else:
            (target / package.name).mkdir(parents=True)
            shutil.copy(package.licence_texts, target / package.name)
    (target / "common-licenses").mkdir()
    for name in ("Apache-2.0", "GPL-2", "GPL-3", "LGPL-2", "LGPL-2.1", "LGPL-3"):
        shutil.copy(Path("/usr/share/common-licenses", name), target / "common-licenses")
    rows = (f"| {package.name} | {package.version} | {package.licence} | {package.source} |\n" for package in packages)
    (target / "README.md").write_text(NOTICE + "".join(rows))
