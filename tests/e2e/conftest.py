# SPDX-License-Identifier: Apache-2.0
"""Fixtures: every test has daemons and an empty store of its own, and none is left behind."""

import contextlib
import resource
import tempfile

import pytest

from e2e.schedule import pytest_collection_modifyitems, pytest_xdist_auto_num_workers  # noqa: F401
from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.postgres_server import reusing_initdb
from framework.raw_session import RawSession
from framework.stores import StorePool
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


@pytest.fixture(scope="session", autouse=True)
def many_files():
    """A worker runs hundreds of cases, and keeps ports reserved for them. The usual soft limit leaves too few for a crowd."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 8192)), hard))


@pytest.fixture(scope="session", autouse=True)
def quick_postgres():
    with reusing_initdb():
        yield


@pytest.fixture(scope="session")
def store_pool():
    with tempfile.TemporaryDirectory(prefix="holdfast-") as path, contextlib.ExitStack() as exits:
        yield StorePool(exits, path)


@pytest.fixture
def new_store(request, store_pool, folder):
    """Returns the URL of an empty store of the named kind, whose servers the test must leave alone."""
    with contextlib.ExitStack() as exits:
        yield lambda name: request.getfixturevalue("redis_server").url if name == "redis" else store_pool.new_url(name, exits, folder)


@pytest.fixture(params=["redis", "zookeeper", "etcd", "postgres"])
def shared_store(request, new_store):
    """The URL of a store that several daemons can use."""
    return new_store(request.param)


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
