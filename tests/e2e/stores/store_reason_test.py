# SPDX-License-Identifier: Apache-2.0
"""Why the store cannot be reached: what a client and the command line are told, by class and without secrets."""

import socket
import subprocess

import pytest

from framework.daemon import BIN, Daemon
from framework.redis_server import RedisServer
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT

SECRET = "s3cret-word"


def told(url):
    """What `Acquire` and `holdfast acquire` say while the daemon has such a store."""
    with Daemon(url, ready=False) as daemon, UnaryClient(daemon.address) as client:
        daemon.log.wait_for("is unreachable")
        with pytest.raises(Refused) as refused:
            client.try_acquire("k")
        assert refused.value == ("UNAVAILABLE", "STORE_UNREACHABLE")
        shown = subprocess.run([f"{BIN}/holdfast", f"--address={daemon.address}", "acquire", "k"], capture_output=True,
                               text=True, timeout=TIMEOUT)
        assert shown.returncode == 69
        assert SECRET not in str(refused.value) + shown.stdout + shown.stderr + daemon.log.text()
        return str(refused.value), shown.stderr


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    with RedisServer(str(tmp_path_factory.mktemp("r"))) as server:
        server.client.execute_command("ACL", "SETUSER", "alice", "on", f">{SECRET}", "~*", "&*", "+@all", "-script")
        yield server


@pytest.mark.parametrize("user, query, said", [
    (f"alice:{SECRET}-wrong@", "", "rejected the password"),
    (f"alice:{SECRET}@", "", "may not run SCRIPT LOAD"),
    ("", "?db=4711", "no database 4711")])
def test_what_the_store_refuses_is_told_to_the_client_by_its_class(guarded, user, query, said):
    client, command_line = told(f"redis+unix://{user}{guarded.socket}{query}")
    assert said in client and said in command_line


def test_a_replica_is_told_to_be_none_to_ask(folder):
    with RedisServer(folder, "--replicaof", "127.0.0.1", "1") as server:
        client, command_line = told(server.url)
    assert "not a primary" in client and "not a primary" in command_line


def test_a_way_there_that_does_not_exist_is_told_by_its_class():
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))  # bound, but nobody listens
        client, command_line = told(f"redis://:{SECRET}@127.0.0.1:{free.getsockname()[1]}")
    assert "connection refused" in client and "connection refused" in command_line
    client, command_line = told(f"redis://:{SECRET}@does-not-exist.invalid")
    assert "cannot resolve" in client and "cannot resolve" in command_line
