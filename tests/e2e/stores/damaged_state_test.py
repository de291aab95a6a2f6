# SPDX-License-Identifier: Apache-2.0
"""A damaged holds.lmdb is set aside, and a grace period covers the locks that it held."""

import mmap
import pathlib
import random

import pytest

from framework.daemon import Daemon
from framework.unary_client import UnaryClient


@pytest.mark.parametrize("intact_bytes", [0, 12, 16, 64])
def test_damaged_pages_do_not_crash_the_daemon(memory, folder, intact_bytes):
    with Daemon(memory) as daemon, UnaryClient(daemon.address) as client:
        for i in range(60):
            client.acquire(f"k{i}")
    path = pathlib.Path(folder, "state/holds.lmdb")
    data, page, noise = bytearray(path.read_bytes()), mmap.PAGESIZE, random.Random(1)
    for start in range(2 * page, len(data), page):
        data[start + intact_bytes : start + page] = noise.randbytes(page - intact_bytes)
    path.write_bytes(data)
    with Daemon(memory, ready=False) as daemon, UnaryClient(daemon.address) as client:
        daemon.log.wait_for("grace period")
        assert not client.is_granted("k0")
    assert path.with_suffix(".lmdb.damaged").read_bytes() == data
