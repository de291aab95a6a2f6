# SPDX-License-Identifier: Apache-2.0
"""Checks the table of docs/migrating.md against the real lock libraries."""

import concurrent.futures
import contextlib
import re
import subprocess
import tempfile

import pytest
from holdfast.v1 import types_pb2
from kazoo.client import KazooClient

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.ports import free_ports
from framework.process import Program
from framework.redis_server import RedisServer
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import until
from framework.zookeeper_group import ZooKeeperGroup
from servers import ROOT

HERE = ROOT / "tests/versions"
MODES = {"exclusive": {}, "shared": {"mode": types_pb2.MODE_SHARED}, "permit": {"mode": types_pb2.MODE_PERMIT, "limit": 2}}
# The table's rows about Redis: the fixture that drives each, and its kind of lock.
REDIS_LOCKS = {
    "Redisson `RLock`": ("redisson", "lock"),
    "Redisson `RFencedLock`": ("redisson", "fenced"),
    "Redisson write lock": ("redisson", "write"),
    "Redisson read lock": ("redisson", "read"),
    "Redisson fair lock": ("redisson", "fair"),
    "redis-py `Lock`, with a `timeout`": ("redis_py", "lock"),
    "redsync, on one server": ("redsync", "lock"),
}
KAZOO, ETCDCTL = "ZooKeeper's recipe (kazoo)", "`etcdctl lock`"


def documented():
    """By lock: whether it keeps Holdfast out, whether Holdfast keeps it out, and when its waiters notice a release."""
    page = (ROOT / "docs/migrating.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (.+?) \| (yes|no) \| (yes|no) \|(.*)\|$", page, re.MULTILINE)
    return {name: (theirs == "yes", ours == "yes", wakes.strip()) for name, theirs, ours, wakes in rows}


class Driver:
    def __init__(self, program):
        self._program = program

    def ask(self, operation, kind, key):
        seen = len(self._program.out.all())
        print(operation, kind, key, file=self._program.process.stdin, flush=True)
        return self._program.out.wait_for(lambda line: line in ("true", "false"), 120, after=seen) == "true"


class RedisPyDriver:
    def __init__(self, client):
        self._client = client
        self._locks = {}

    def ask(self, operation, _kind, key):
        lock = self._locks.setdefault(key, self._client.lock(key, timeout=60, thread_local=False))
        if operation == "release":
            return lock.release() is None
        return lock.acquire(blocking=operation == "wait", blocking_timeout=20)


@pytest.fixture(scope="module")
def server():
    (port,) = free_ports(1)
    with tempfile.TemporaryDirectory() as folder, RedisServer(folder, "--bind", "127.0.0.1", "--port", port) as running:
        running.address = f"127.0.0.1:{port}"
        yield running


@pytest.fixture(scope="module")
def client(server):
    with Daemon(server.url, "--no-grace", "--redis-prefix=") as daemon, UnaryClient(daemon.address) as connected:
        yield connected


@pytest.fixture(scope="module")
def redisson(server):
    jars = ROOT / ".deps/tools/redisson"
    subprocess.run(["mvn", "-q", "-B", "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies",
                    f"-DoutputDirectory={jars}"], cwd=HERE / "redisson", check=True)
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", HERE / "redisson/Driver.java", server.address]
    with Program(command, stdin=subprocess.PIPE) as program:
        yield Driver(program)


@pytest.fixture(scope="module")
def redsync(server):
    binary = ROOT / ".deps/tools/redsync"
    subprocess.run([ROOT / "scripts/go", "build", "-o", binary, "."], cwd=HERE / "redsync", check=True)
    with Program([binary, server.address], stdin=subprocess.PIPE) as program:
        yield Driver(program)


@pytest.fixture(scope="module")
def redis_py(server):
    return RedisPyDriver(server.client)


def test_every_row_is_tested():
    assert set(documented()) == {*REDIS_LOCKS, KAZOO, ETCDCTL}


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("name", REDIS_LOCKS)
def test_holdfast_waits_for_a_redis_lock(request, client, name, mode):
    library, kind = REDIS_LOCKS[name]
    driver, key = request.getfixturevalue(library), f"theirs-{library}-{kind}-{mode}"
    assert driver.ask("try", kind, key)
    assert (outcome(client.try_acquire(key, **MODES[mode])) == "BUSY") == documented()[name][0]
    waiter = client.begin_acquire(key, wait=20, **MODES[mode])
    client.wait_queue(key, 1)
    assert driver.ask("release", kind, key)
    assert outcome(waiter.result(5)) == "ACQUIRED"  # well before the foreign lease would have ended


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("name", REDIS_LOCKS)
def test_a_redis_lock_waits_for_holdfast(request, server, client, name, mode):
    library, kind = REDIS_LOCKS[name]
    driver, key = request.getfixturevalue(library), f"ours-{library}-{kind}-{mode}"
    _, is_excluded, wakes = documented()[name]
    # A lease that outlasts the driver's 20 s shows that the release woke it.
    grant = client.acquire(key, lease=60, **MODES[mode])
    assert driver.ask("try", kind, key) != is_excluded
    client.renew(grant)
    if wakes == "when the lease would have ended":
        client.release(grant)
        grant = client.acquire(key, lease=5, **MODES[mode])
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiter = pool.submit(driver.ask, "wait", kind, key)
        if library == "redisson":
            until(lambda: server.client.pubsub_channels(f"redisson_*{{{key}}}*"), 10, "Redisson has subscribed")
        assert not concurrent.futures.wait([waiter], 0.3).done
        client.release(grant)
        assert waiter.result(10)
    assert driver.ask("release", kind, key)
    assert not server.client.exists(key)


def test_the_zookeeper_recipe_is_independent(folder):
    with ZooKeeperGroup(folder) as group, Daemon(group.url) as daemon, UnaryClient(daemon.address) as client:
        with contextlib.closing(KazooClient(f"127.0.0.1:{group.wait_leader()}")) as kazoo:
            kazoo.start(15)
            assert kazoo.Lock("/holdfast/theirs").acquire(blocking=False)
            client.acquire("ours")
            excluded = not client.is_granted("theirs"), not kazoo.Lock("/holdfast/ours").acquire(blocking=False)
            kazoo.stop()
    assert excluded == documented()[KAZOO][:2]


def test_etcdctl_lock_is_independent(folder):
    with EtcdGroup(folder) as group, Daemon(group.url) as daemon, UnaryClient(daemon.address) as client:
        lock = ["etcdctl", f"--endpoints=127.0.0.1:{group.wait_leader()}", "lock"]
        with Program([*lock, "holdfast/default/theirs"]) as holder:
            holder.out.wait_for("holdfast/default/theirs/", 15)
            client.acquire("ours", lease=60)
            entered = subprocess.run([*lock, "holdfast/default/ours", "true"], timeout=20, check=False).returncode == 0
            assert (not client.is_granted("theirs"), not entered) == documented()[ETCDCTL][:2]
