# SPDX-License-Identifier: Apache-2.0
"""A client with very many streams or connections: it is refused what is beyond its part, and others are served again."""

import socket

import pytest
from holdfast.v1 import lock_pb2_grpc

from framework.channels import channel_to
from framework.daemon import BIN, Daemon
from framework.process import Program
from framework.raw_session import RawSession
from framework.requests import acquire_request, outcome
from framework.unary_client import UnaryClient
from framework.waiting import stays

FILES = 128


def connect(address):
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), timeout=5)


def is_refused(connection):
    """Whether the daemon closed it at once: else its first frame comes."""
    try:
        return connection.recv(1) == b""
    except ConnectionResetError:
        return True


@pytest.fixture
def daemon_of_few_files(memory):
    limited = Program(["bash", "-c", f"ulimit -n {FILES}; exec {BIN}/holdfastd --listen=127.0.0.1:0 --store={memory}"])
    with limited:
        yield limited.out.wait_for("serving: ")[len("serving: "):]


def test_a_flood_of_connections_is_refused_and_forgotten_when_it_is_gone(daemon_of_few_files):
    flood = [connect(daemon_of_few_files) for _ in range(2 * FILES)]
    assert is_refused(flood[-1])
    assert not is_refused(flood[0])
    for connection in flood:
        connection.close()
    with UnaryClient(daemon_of_few_files) as client:
        assert outcome(client.try_acquire("k")) == "ACQUIRED"


def test_a_connection_has_so_many_calls_and_the_next_waits_for_the_end_of_one(memory):
    with Daemon(memory, "--max-calls-per-connection=3") as daemon, channel_to(daemon.address) as shared:
        sessions = [RawSession(daemon.address, channel=shared) for _ in range(3)]
        with UnaryClient(daemon.address) as other:
            other.acquire("k")  # another connection has its own
        waiting = lock_pb2_grpc.LockServiceStub(shared).Acquire.future(acquire_request("free"), timeout=30)
        stays(lambda: not waiting.done(), 0.2, "it waits for the end of a session")
        sessions.pop().close()
        assert outcome(waiting.result(10)) == "ACQUIRED"
        for session in sessions:
            session.close()
