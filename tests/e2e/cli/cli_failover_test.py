# SPDX-License-Identifier: Apache-2.0
"""Commands with several daemons go on to one that can serve them."""

import json
import signal
from contextlib import closing

import pytest

from framework.cli import HOLDFAST, holdfast, start_holdfast
from framework.daemon import Daemon
from framework.preload import preload
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, until


class Fleet:
    """Two daemons on one store. The first can fail in several ways."""

    def __init__(self, stack, folder, redis_server, by_name):
        self._stack = stack
        self.link = stack.enter_context(closing(Relay(f"{folder}/link.sock", redis_server.socket)))
        self.first = stack.enter_context(Daemon(f"redis+unix://{self.link.path}", "--no-grace", "--drain-limit=5m"))
        port = self.first.address.rpartition(":")[2]
        self.second = stack.enter_context(Daemon(redis_server.url, "--no-grace", listen=f"127.0.0.2:{port}"))
        self.client = stack.enter_context(UnaryClient(self.second.address))
        self.address = f"localhost:{port}" if by_name else f"{self.first.address},{self.second.address}"
        self._env = {**preload(folder, "two_addresses_shim"), "GRPC_DNS_RESOLVER": "native"} if by_name else {}

    def fail(self, fault):
        if fault == "frozen":
            self.first.program.stop()
            return
        if fault == "draining":
            session = self._stack.enter_context(closing(RawSession(self.first.address, ttl=300)))
            session.acquire("delays-the-exit")
            self.first.program.signal(signal.SIGTERM)
        else:
            self.link.refusing = True
            self.link.cut()
        until(lambda: self.first.health() == "NOT_SERVING", TIMEOUT, "the first daemon stops serving")

    def start(self, *arguments):
        return self._stack.enter_context(start_holdfast(self.address, *arguments, env=self._env))

    def run(self, *arguments):
        """Returns the output of a command that must succeed."""
        ran = holdfast(self.address, *arguments, env=self._env)
        assert ran.returncode == 0, (arguments, ran.stderr)
        return ran.stdout


@pytest.fixture(params=["list", "host name"])
def fleet(request, stack, folder, redis_server):
    return Fleet(stack, folder, redis_server, by_name=request.param == "host name")


each_fault = pytest.mark.parametrize("fault", ["no store", "draining", "frozen"])


@each_fault
def test_sessionless_locks_are_served_by_the_next_daemon(fleet, folder, fault):
    fleet.fail(fault)
    grant = json.loads(fleet.run("acquire", "k", "--lease=60s", "--json"))
    hold = ["k", f"--owner={grant['owner']}", f"--hold-id={grant['hold_id']}"]
    fleet.run("renew", *hold)
    fleet.run("release", *hold)
    state = f"--state-file={folder}/state"
    fleet.run("hold", "k", state, "--max-hold=2m", "--wait=0")
    fleet.run("check", state)
    fleet.run("release", state)
    assert fleet.client.inspect("k").free


@each_fault
def test_operators_are_served_by_the_next_daemon(fleet, fault):
    token = fleet.client.acquire("k", lease=60).fencing_token
    fleet.fail(fault)
    commands = [("inspect", "k"), ("ls", "k"), ("top", "k", "--once"), ("check-token", "k", str(token))]
    for command in [fleet.start(*arguments, "--json") for arguments in commands]:
        assert command.wait() == 0, command.err.text()
        assert json.loads(command.out.wait_end())["key"] == "k"
    fleet.run("daemons")
    fleet.run("force-release", "k", "--immediate")
    assert fleet.client.inspect("k").free


@each_fault
def test_run_is_served_by_the_next_daemon(fleet, fault):
    fleet.fail(fault)
    nested = [HOLDFAST, f"--address={fleet.address}", "run", "nested", "--wait=0", "--"]
    runs = [fleet.start("run", *arguments, "echo", "ran") for arguments in (
        ["default", "--"], ["try", "--wait=0", "--"], ["plain", "--release-on-disconnect", "--"], ["nested", "--", *nested])]
    for run in runs:
        assert run.wait() == 0 and run.out.wait_end() == "ran", run.err.text()


@each_fault
def test_waiters_and_watchers_leave_a_daemon_that_fails(fleet, fault):
    held = {key: fleet.client.acquire(key, lease=60) for key in ("a", "b")}
    watch = fleet.start("watch")
    watch.err.wait_for("watching")
    waiters = [fleet.start("acquire", "a", "--wait=10m"), fleet.start("run", "b", "--wait=10m", "--", "true")]
    with UnaryClient(fleet.first.address) as first:
        for key in held:
            first.wait_queue(key, 1)
    fleet.fail(fault)
    for grant in held.values():
        fleet.client.release(grant)
    assert [waiter.wait() for waiter in waiters] == [0, 0], [waiter.err.text() for waiter in waiters]
    watch.out.wait_for("gap")

    def sees_a_new_grant():
        fleet.client.release(fleet.client.acquire("later"))
        return "later" in watch.out.text()

    until(sees_a_new_grant, TIMEOUT, "the watch goes on")


def test_ping_fails_only_if_no_daemon_serves(fleet):
    fleet.fail("no store")
    assert json.loads(fleet.run("ping", "--json"))["serving"]
    fleet.second.kill()
    ping = fleet.start("ping", "--json")
    assert ping.wait() == 69 and json.loads(ping.out.wait_end())["reason"] == "STORE_UNREACHABLE"


def test_a_grant_whose_response_was_lost_is_no_rival(fleet):
    fleet.link.lose_answers()
    job = fleet.start("run", "k", "--wait=0", "--", "true")
    until(lambda: fleet.client.inspect("k").holders or job.process.poll() is not None, TIMEOUT, "the store has granted")
    fleet.fail("no store")
    assert job.wait() == 0, job.err.text()


def test_a_refusal_is_reported_in_preference_to_a_daemon_that_is_down(fleet):
    fleet.fail("no store")
    fleet.second.kill()
    inspect = fleet.start("inspect", "k", "--json")
    assert inspect.wait() == 69 and json.loads(inspect.err.wait_end())["error"]["reason"] == "STORE_UNREACHABLE"


def test_the_only_daemon_gets_ten_seconds_to_respond(stack, folder):
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state"))
    daemon.program.stop()
    began = boot_now()
    ran = holdfast(daemon.address, "--json", "inspect", "k")
    daemon.program.go_on()
    assert boot_now() - began >= 10
    assert ran.returncode == 69 and json.loads(ran.stderr)["error"]["code"] == "DEADLINE_EXCEEDED"
