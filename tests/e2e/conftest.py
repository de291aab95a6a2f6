# SPDX-License-Identifier: Apache-2.0
"""Fixtures: every test has servers of its own, in a folder of its own, and none is left behind."""

import pytest

from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.raw_session import RawSession
from framework.stores import running_store
from framework.unary_client import UnaryClient


@pytest.fixture
def memory(folder):
    """An embedded store's URL, with a state folder that a restart finds again."""
    return f"memory:{folder}/state"


@pytest.fixture(params=["memory", "redis"])
def store(request):
    """The URL of a store; each test that uses it runs once a store."""
    if request.param == "memory":
        return request.getfixturevalue("memory")
    return request.getfixturevalue("redis_server").url


@pytest.fixture(params=["redis", "zookeeper", "etcd", "postgres"])
def shared_store(request, folder):
    """The URL of a store that several daemons can use."""
    if request.param == "redis":
        yield request.getfixturevalue("redis_server").url
        return
    with running_store(request.param, folder) as url:
        yield url


@pytest.fixture
def daemon(store):
    with Daemon(store, "--no-grace") as running:
        yield running


@pytest.fixture
def client(daemon):
    with UnaryClient(daemon.address) as connected:
        yield connected


@pytest.fixture
def jobs(tmp_path, daemon):
    with Jobs(tmp_path, daemon.address) as made:
        yield made


@pytest.fixture
def open_session(daemon):
    """Opens sessions on the daemon, which end with the test."""
    sessions = []

    def open_one(**fields):
        sessions.append(RawSession(daemon.address, **fields))
        return sessions[-1]

    yield open_one
    for session in sessions:
        session.close()
