# SPDX-License-Identifier: Apache-2.0
"""The artifacts under test. `make test-arm64` sets the two variables."""

import os
import pathlib
import platform

ROOT = pathlib.Path(__file__).resolve().parents[2]
VERSION = (ROOT / "VERSION").read_text().strip()
DIST = ROOT / os.environ.get("HOLDFAST_DIST", "build-dist")
SYSROOT = os.environ.get("HOLDFAST_SYSROOT")  # of a cross-build, which needs its glibc
MACHINE = "aarch64" if SYSROOT else platform.machine()
ARCHIVE = f"holdfast-{VERSION}-linux-{MACHINE}"
STATIC_ARCHIVE = f"holdfast-static-{VERSION}-{MACHINE}"

_ENTER = 'mount --rbind /proc "$0/proc" && mount --rbind /dev "$0/dev" && exec chroot "$0" "$@"'


def in_root(root, *command):
    """The command line that runs `command` with `root` as its file system, and without our environment."""
    user = ["--map-root-user"] if os.geteuid() else []
    return ["env", "-i", "PATH=/usr/sbin:/usr/bin:/bin", "unshare", "--mount", *user, "sh", "-c", _ENTER, root, *command]
