# SPDX-License-Identifier: Apache-2.0
"""The server versions under test. The fixtures start whichever `redis-server` or `etcd` comes first in PATH."""

import os
import pathlib
import re
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]

# By name: the program, and what its --version must print.
SERVERS = {
    "redis-7": ("redis-server", r"Redis server v=7\."),
    "redis-8": ("redis-server", r"Redis server v=8\."),
    "valkey-9": ("redis-server", r"erver v=9\."),
    "etcd-3.4": ("etcd", r"Version: 3\.4\."),
    "etcd-3.5": ("etcd", r"Version: 3\.5\."),
}


def use(name, monkeypatch):
    """Makes `name` the server that this test starts, and downloads it unless the system has that version."""
    program, pattern = SERVERS[name]

    def is_selected():
        return re.search(pattern, subprocess.check_output([program, "--version"], text=True))

    if not is_selected():
        folder = subprocess.check_output([ROOT / "scripts/install-tool", name], text=True).strip()
        monkeypatch.setenv("PATH", folder, prepend=os.pathsep)
    assert is_selected(), f"{program} is not {name}"
