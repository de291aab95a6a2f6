# SPDX-License-Identifier: Apache-2.0
"""The store conformance suite on every supported server version."""

import re
import subprocess

import pytest

import servers
from framework.daemon import BIN

REDIS_STORES = ["Redis", "RedisBehindSentinel", "RedisCluster", "RedisClusterWhileSlotsMove", "Redlock"]
CASES = [(name, store) for name, (program, _) in servers.SERVERS.items()
         for store in (["Etcd"] if program == "etcd" else REDIS_STORES)]


@pytest.mark.parametrize(("server", "store"), CASES)
def test_conformance(server, store, monkeypatch):
    servers.use(server, monkeypatch)
    run = subprocess.run([f"{BIN}/tests/conformance", "--gtest_brief=1", f"--gtest_filter=*/{store}"],
                         stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900, check=False)
    assert run.returncode == 0, run.stdout
    passed = int(re.search(r"PASSED +\] (\d+) test", run.stdout)[1])
    assert passed >= 100, run.stdout  # a filter that matches nothing also exits with 0
