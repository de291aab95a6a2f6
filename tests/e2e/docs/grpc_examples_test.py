# SPDX-License-Identifier: Apache-2.0
"""The examples of docs/grpc.md run, and keep one holder through faults.

Those that need Rust or grpcurl run only under `make test-grpc-examples`.
"""

import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import uuid
from contextlib import closing

import pytest
from holdfast.v1 import lock_pb2_grpc, requests_pb2

from framework.channels import channel_to
from framework.daemon import Daemon
from framework.ports import free_ports
from framework.process import Program
from framework.relay import Relay
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

ROOT = pathlib.Path(__file__).resolve().parents[3]
RUST = os.environ.get("HOLDFAST_RUST_EXAMPLE")
DEFAULT_ADDRESS = "127.0.0.1:7420"
ENDLESS = 10_000  # steps of a job


def block(language, containing):
    blocks = re.findall(rf"^```{language}\n(.*?)^```", (ROOT / "docs/grpc.md").read_text(), re.MULTILINE | re.DOTALL)
    (found,) = (code for code in blocks if containing in code)
    return found


@pytest.fixture(scope="module")
def ruby_stubs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("ruby")
    (folder / "proto").symlink_to(ROOT / "proto")
    subprocess.run(["sh", "-ec", block("sh", "protoc")], cwd=folder, check=True)
    return folder / "stubs"


class Jobs:
    """Runs the example. All jobs append to one file, which shows the order of their writes."""

    def __init__(self, stack, folder, command):
        self._stack, self._command, self._file = stack, command, pathlib.Path(folder, "writes")
        self._file.touch()

    def start(self, address, steps):
        arguments = ["sh", "-c", 'exec "$@" >>"$0"', self._file, *self._command, steps]
        return self._stack.enter_context(Program(arguments, env={"HOLDFAST_ADDRESS": address, "no_proxy": "*"}))

    def tokens(self):
        return [int(token) for token in re.findall(r"token (\d+)\n", self._file.read_text())]

    def start_holder_and_waiter(self, holder_address, waiter_daemon):
        holder = self.start(holder_address, ENDLESS)
        until(self.tokens, TIMEOUT, "the holder works")
        waiter = self.start(waiter_daemon.address, 3)
        self._stack.enter_context(UnaryClient(waiter_daemon.address)).wait_queue("report", 1)
        return holder, waiter

    def assert_one_holder_at_a_time(self):
        tokens = self.tokens()
        assert tokens == sorted(tokens) and len(set(tokens)) == 2


@pytest.fixture(params=["ruby", "rust"] if RUST else ["ruby"])
def jobs(request, stack, folder, ruby_stubs):
    return Jobs(stack, folder, [RUST] if request.param == "rust" else ["ruby", "-I", ruby_stubs, ROOT / "examples/ruby/grpc_report.rb"])


def two_daemons(stack, store, *options):
    return [stack.enter_context(Daemon(store, "--no-grace", *options)) for _ in range(2)]


def accepts(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start_nginx(stack, folder, upstream):
    (port,) = free_ports(1)
    servers = re.sub(r"holdfastd-\d:7420", upstream, block("nginx", "grpc_pass").replace(DEFAULT_ADDRESS, f"127.0.0.1:{port}"))
    paths = "".join(f"{use}_temp_path .;" for use in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    file = pathlib.Path(folder, "nginx.conf")
    file.write_text(f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths}\n{servers} }}")
    stack.enter_context(Program(["/usr/sbin/nginx", "-e", "stderr", "-p", folder, "-c", file]))
    until(lambda: accepts(port), TIMEOUT, "nginx listens")
    return port


def test_the_page_shows_the_ruby_example():
    assert (ROOT / "examples/ruby/grpc_lock.rb").read_text().endswith(block("ruby", "def with_lock"))


def test_a_job_outlasts_its_lease_and_releases(stack, jobs, memory):
    daemon = stack.enter_context(Daemon(memory, "--session-lease=2s"))
    job = jobs.start(daemon.address, 25)
    assert (job.wait(), job.err.wait_end(), len(jobs.tokens())) == (0, "", 25)
    assert stack.enter_context(UnaryClient(daemon.address)).inspect("report").free


def test_a_killed_client_frees_the_key_at_once(stack, jobs, memory):
    daemon = stack.enter_context(Daemon(memory, "--session-lease=60s"))  # longer than the example's wait
    holder, waiter = jobs.start_holder_and_waiter(daemon.address, daemon)
    holder.kill()
    assert waiter.wait() == 0
    jobs.assert_one_holder_at_a_time()


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM], ids=["kill", "drain"])
def test_the_holder_stops_in_time_when_its_daemon_ends(stack, jobs, redis_server, number):
    ending, other = two_daemons(stack, redis_server.url, "--session-lease=3s", "--drain-limit=500ms")
    holder, waiter = jobs.start_holder_and_waiter(ending.address, other)
    ending.program.signal(number)
    assert (holder.wait(), waiter.wait()) == (1, 0) and "the lock was lost" in holder.err.wait_end()
    jobs.assert_one_holder_at_a_time()


def test_the_holder_stops_in_time_after_a_cut_behind_nginx(stack, jobs, memory, folder):
    """The daemon sees its connection close, and the client hears nothing."""
    daemon = stack.enter_context(Daemon(memory, "--session-lease=3s", "--behind-proxy"))
    back = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", int(daemon.address.rpartition(":")[2])))))
    front = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", start_nginx(stack, folder, f"127.0.0.1:{back.port}")))))
    holder, waiter = jobs.start_holder_and_waiter(f"127.0.0.1:{front.port}", daemon)
    front.drop()
    back.cut()
    assert waiter.wait() == 0
    front.cut()
    assert holder.wait() == 1 and "the lock was lost" in holder.err.wait_end()
    jobs.assert_one_holder_at_a_time()


def test_the_service_config_avoids_a_daemon_without_a_store(stack, memory, folder):
    healthy = stack.enter_context(Daemon(memory))
    storeless = stack.enter_context(Daemon(f"redis+unix://{folder}/none", ready=False))
    config = json.loads(block("json", "healthCheckConfig"))
    for settings in (config, {**config, "methodConfig": []}):
        channel = stack.enter_context(channel_to(f"ipv4:{storeless.address},{healthy.address}", ("grpc.service_config", json.dumps(settings))))
        for _ in range(4):
            request = requests_pb2.AcquireRequest(key=str(uuid.uuid4()), command_id=str(uuid.uuid4()))
            assert lock_pb2_grpc.LockServiceStub(channel).Acquire(request, timeout=TIMEOUT).HasField("grant")


if RUST:
    def test_the_grpcurl_commands_hold_and_release(stack, memory):
        daemon = stack.enter_context(Daemon(memory))

        def run(containing, **env):
            return stack.enter_context(Program(["sh", "-ec", block("sh", containing).replace(DEFAULT_ADDRESS, daemon.address)], env=env))

        holder = run("LockService/Hold")
        handle = holder.out.wait_for('"handle"').split('"')[3]
        rival = run("LockService/Hold")
        assert rival.wait() != 0 and "Aborted" in rival.err.wait_end() and "BUSY" in rival.err.text()
        assert (run("ReleaseHold", HANDLE=handle).wait(), holder.wait()) == (0, 0)
        assert run("call Acquire").wait() == 0
        assert stack.enter_context(Program(["grpcurl", "-plaintext", daemon.address, "describe"])).wait() == 0
        assert stack.enter_context(UnaryClient(daemon.address)).inspect("report").free
