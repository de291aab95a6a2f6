# SPDX-License-Identifier: Apache-2.0
"""The previous release (in HOLDFAST_PREVIOUS_BIN) and today's code work together. The fixtures are those of tests/e2e."""
import json
import os
import pathlib
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from framework.daemon import BIN, Daemon
from framework.etcd_group import EtcdGroup
from framework.postgres_server import PostgresServer
from framework.process import Program
from framework.raw_session import RawSession
from framework.redis_cluster import RedisCluster
from framework.redis_server import RedisServer
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import stays, until
from framework.watcher import Watcher
from framework.zookeeper_group import ZooKeeperGroup

PREVIOUS = os.environ["HOLDFAST_PREVIOUS_BIN"]
SERVERS = {"redis": RedisServer, "zookeeper": ZooKeeperGroup, "etcd": EtcdGroup, "postgres": lambda _: PostgresServer()}
RELEASED_STORES = ["redis", "zookeeper", "etcd", "postgres"]
MODES = {"exclusive": {}, "shared": {"mode": "MODE_SHARED"}, "permit": {"mode": "MODE_PERMIT", "limit": 2}}
both_ways = pytest.mark.parametrize("releases", [(PREVIOUS, BIN), (BIN, PREVIOUS)], ids=["upgrade", "rollback"])


@pytest.fixture(params=["embedded", *SERVERS])
def url(request, folder):
    if request.param == "embedded":
        yield f"memory:{folder}/state"
        return
    with SERVERS[request.param](folder) as server:
        yield server.url


def previous_cli(daemon, *arguments):
    return [f"{PREVIOUS}/holdfast", f"--address={daemon.address}", *arguments]


def test_the_previous_cli_works_with_todays_daemon(url):
    with Daemon(url, "--no-grace") as daemon:
        def run(*arguments):
            return subprocess.run(previous_cli(daemon, *arguments), capture_output=True, text=True, timeout=30, check=False)

        grant = json.loads(run("--json", "acquire", "k", "--lease=40s").stdout)
        grant = grant.get("grant", grant)
        claim = ["k", f"--owner={grant['owner']}", f"--hold-id={grant['hold_id']}"]
        assert run("run", "k", "--wait=0s", "--", "true").returncode == 124
        for command in (["ping"], ["inspect", "k"], ["ls"], ["sessions"], ["renew", *claim], ["release", *claim]):
            done = run(*command)
            assert done.returncode == 0, done.stderr
        assert run("run", "k", "--", "sh", "-c", "exit 7").returncode == 7


@pytest.mark.parametrize("writer", [PREVIOUS, BIN], ids=["previous file", "today's file"])
@pytest.mark.parametrize("daemon_programs", [PREVIOUS, BIN], ids=["previous daemon", "today's daemon"])
def test_a_state_file_can_be_checked_and_released(folder, writer, daemon_programs):
    with Daemon(f"memory:{folder}/state", programs=daemon_programs) as daemon:
        def run(programs, *arguments):
            return subprocess.run([f"{programs}/holdfast", f"--address={daemon.address}", *arguments], timeout=30, check=False).returncode

        state = f"--state-file={folder}/deploy.lock"
        assert run(writer, "hold", "k", "--key=second", "--max-hold=5m", state) == 0
        assert run(BIN, "hold", "k", "--max-hold=5m", f"{state}2", "--wait=0") == 124
        assert [run(BIN, "check", state), run(BIN, "release", state)] == [0, 0]
        assert run(BIN, "run", "k", "--key=second", "--wait=0", "--", "true") == 0 and not os.path.exists(f"{folder}/deploy.lock")


@both_ways
def test_locks_and_a_running_job_survive_a_change_of_release(url, folder, releases):
    listen = f"unix://{folder}/daemon.sock"
    with ExitStack() as stack:
        before = stack.enter_context(Daemon(url, "--no-grace", listen=listen, programs=releases[0]))
        with UnaryClient(listen) as client:
            grants = {key: client.acquire(key, lease=50, note=key, **mode) for key, mode in MODES.items()}
        job = stack.enter_context(Program(previous_cli(
            before, "run", "job", "--lease=6s", "--reconnect-grace=20s", "--", "sh", "-c", "echo started; sleep 8")))
        job.out.wait_for("started", 10)
        before.program.signal(signal.SIGTERM)
        assert before.program.wait() == 0
        stack.enter_context(Daemon(url, listen=listen, programs=releases[1]))
        client = stack.enter_context(UnaryClient(listen))
        for key, grant in grants.items():
            assert [holder.note for holder in client.try_acquire(key).holders] == [key]
            client.renew(grant)
            assert client.release(grant) == 0
            assert client.acquire(key).fencing_token > grant.fencing_token
        assert job.wait(30) == 0, job.err.text()


@both_ways
@pytest.mark.parametrize("shared_store", RELEASED_STORES, indirect=True)
def test_a_mixed_pair_shares_locks_and_sessions(shared_store, folder, releases):
    with ExitStack() as stack:
        pair = [stack.enter_context(Daemon(shared_store, "--no-grace", programs=programs)) for programs in releases]
        counter = pathlib.Path(folder, "counter")
        counter.write_text("0")
        increment = ["run", "n", "--wait=60s", "--", "sh", "-c", 'n=$(cat "$0"); sleep 0.02; echo $((n + 1)) >"$0"', counter]
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda daemon: subprocess.run(previous_cli(daemon, *increment), check=True), pair * 10))
        assert int(counter.read_text()) == 20

        session = stack.enter_context(RawSession(pair[0].address, lease=3, reconnect_grace=10))
        holds = [session.acquire(key, **mode) for key, mode in MODES.items()]
        for daemon, other in (reversed(pair), pair):
            session.break_off()
            session = stack.enter_context(RawSession(daemon.address, resumes=session))
            assert len(session.opened.kept) == len(holds)
            stays(session.holds[holds[0].hold_id].is_valid, 3.5, "the lock is renewed")
            with UnaryClient(other.address) as client:
                assert all(outcome(client.try_acquire(key)) != "ACQUIRED" for key in MODES)
        assert [session.release(session.holds[hold.hold_id]) for hold in holds] == [0, 0, 0]


@both_ways
@pytest.mark.parametrize("shared_store", RELEASED_STORES, indirect=True)
def test_a_mixed_pair_reads_and_renews_the_others_sessionless_lock(shared_store, releases):
    with ExitStack() as stack:
        daemons = [stack.enter_context(Daemon(shared_store, "--no-grace", programs=programs)) for programs in releases]
        first, second = (stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons)
        grant = first.acquire("k", lease=50, note="job 7")
        assert [(holder.hold_id, holder.note) for state in second.list() for holder in state.holders] == [(grant.hold_id, "job 7")]
        assert second.try_acquire("k").holders[0].note == "job 7"
        assert second.renew(grant).lease.seconds >= 49
        second.release(grant)
        assert first.inspect("k").free


def test_on_a_cluster_the_previous_release_frees_a_key_at_once(folder):
    with closing(RedisCluster(folder)) as cluster, Daemon(cluster.url, "--no-grace", programs=PREVIOUS) as old, \
            Daemon(cluster.url, "--no-grace") as new, UnaryClient(old.address) as at_old, UnaryClient(new.address) as at_new:
        for _ in range(2):
            at_old.release(at_new.acquire("k", lease=50, wait=0))


@both_ways
@pytest.mark.parametrize("kind", [*SERVERS, "cluster"])
def test_watchers_of_each_release_get_the_events_of_both(kind, folder, stack, releases):
    server = stack.enter_context(closing({**SERVERS, "cluster": RedisCluster}[kind](folder)))
    daemons = [stack.enter_context(Daemon(server.url, "--no-grace", programs=programs)) for programs in releases]
    clients = [stack.enter_context(UnaryClient(daemon.address)) for daemon in daemons]

    def check(watcher, client, key):
        def has_begun():
            client.release(client.acquire(f"{key}/probe"))
            return f"released {key}/probe" in watcher.heard()

        until(has_begun, 10, "the daemon knows of the watch")
        grant = client.acquire(key)
        waiting = client.begin_acquire(key, wait=20)
        until(lambda: f"waiting {key}" in watcher.heard(), 10, "the wait is reported")
        client.release(grant)
        waiting.result(10)
        expected = [f"{event} {key}" for event in ("granted", "waiting", "released", "granted")]
        until(lambda: [event for event in watcher.heard() if event.endswith(key)] == expected, 10, "each event comes once")

    watchers = {}
    for prefix, daemon in zip("ab", daemons, strict=True):
        watchers[prefix] = stack.enter_context(closing(Watcher(daemon.address, prefix)))
        for watched, watcher in watchers.items():
            for number, client in enumerate(clients):
                check(watcher, client, f"{watched}/{len(watchers)}/{number}")
