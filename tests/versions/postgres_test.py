# SPDX-License-Identifier: Apache-2.0
"""The newest PostgreSQL, and the store's suites behind PgBouncer."""

import os
import re
import subprocess
import sys

import pytest

import servers
from framework.daemon import BIN
from framework.postgres_server import PgBouncer, PostgresServer, program


@pytest.fixture
def newest(monkeypatch):
    folder = subprocess.check_output([servers.ROOT / "scripts/install-tool", "postgres-18"], text=True).strip()
    monkeypatch.setenv("PATH", folder, prepend=os.pathsep)
    assert "(PostgreSQL) 18." in subprocess.check_output([program("postgres"), "--version"], text=True)


def passed(*command):
    run = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900, check=False)
    assert run.returncode == 0, run.stdout
    return int(re.search(r"(\d+) (tests?\.|passed)", run.stdout.partition("PASSED")[2] or run.stdout)[1])


def run_suites():
    # A filter that matches nothing also exits with 0.
    assert passed(f"{BIN}/tests/services", "--gtest_brief=1", "--gtest_filter=*Postgres*") >= 10
    assert passed(f"{BIN}/tests/conformance", "--gtest_brief=1", "--gtest_filter=*/Postgres") >= 100


def test_conformance(newest):
    run_suites()


@pytest.mark.parametrize("name", ["postgres", "postgres_fencing", "postgres_failover", "postgres_schema"])
def test_end_to_end(newest, name):
    assert passed(sys.executable, "-B", "-m", "pytest", "-q", servers.ROOT / f"tests/e2e/stores/{name}_test.py") >= 10


def test_conformance_behind_pgbouncer(monkeypatch):
    with PostgresServer() as server, PgBouncer(server) as pooler:
        monkeypatch.setenv("HOLDFAST_TEST_POSTGRES_PORT", str(pooler.port))
        run_suites()
        assert server.value("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'test%'") >= 100
