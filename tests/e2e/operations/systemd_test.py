# SPDX-License-Identifier: Apache-2.0
"""What systemd hands over and is told, by its own protocols, without systemd."""

import os
import pathlib
import signal
import socket
import sys

import pytest

from framework import health
from framework.daemon import BIN, Daemon
from framework.process import Program
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import until

TESTS = str(pathlib.Path(__file__).resolve().parents[2])


class Manager:
    """The socket to which the daemon tells how it is."""

    def __init__(self, folder):
        self.path = f"{folder}/notify"
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind(self.path)

    def next(self, within=10):
        self._socket.settimeout(within)
        return dict(line.split("=", 1) for line in self._socket.recv(4096).decode().splitlines())

    def next_but_alive(self):
        while (told := self.next()) == {"WATCHDOG": "1"}:
            pass
        return told

    def close(self):
        self._socket.close()


@pytest.fixture
def manager(folder):
    made = Manager(folder)
    yield made
    made.close()


def test_it_tells_that_it_is_ready_reloads_lives_and_stops(memory, manager):
    told = {"NOTIFY_SOCKET": manager.path, "WATCHDOG_USEC": "200000"}
    with Daemon(memory, env=told) as daemon:
        assert manager.next_but_alive() == {"READY": "1"}
        assert [manager.next() for _ in range(3)] == [{"WATCHDOG": "1"}] * 3
        daemon.program.signal(signal.SIGHUP)
        reloading = manager.next_but_alive()
        assert reloading["RELOADING"] == "1" and int(reloading["MONOTONIC_USEC"]) > 0
        assert manager.next_but_alive() == {"READY": "1"}
        daemon.program.signal(signal.SIGTERM)
        assert manager.next_but_alive() == {"STOPPING": "1"}
        assert daemon.program.wait() == 0


def test_it_serves_on_the_sockets_that_it_is_handed_and_leaves_their_files(memory, folder):
    path = f"{folder}/handed.sock"
    command = [sys.executable, "-m", "framework.handing_over", path, "127.0.0.1:0", "--",
               f"{BIN}/holdfastd", f"--store={memory}"]
    with Program(command, env={"PYTHONPATH": TESTS}) as daemon:
        lines = [daemon.out.wait_for(f"serving: {begin}") for begin in ("unix://", "127.0.0.1:")]
        addresses = [line[len("serving: "):] for line in lines]
        assert addresses[0] == f"unix://{path}" and not addresses[1].endswith((":0", ":7420"))
        daemon.err.wait_for("--listen is ignored")
        until(lambda: health.check(addresses[1], "holdfast.v1.LockService") == "SERVING", 10, "it grants")
        clients = [UnaryClient(address) for address in addresses]
        clients[0].acquire("k")
        assert outcome(clients[1].try_acquire("k")) == "BUSY"
        for client in clients:
            client.close()
        daemon.signal(signal.SIGTERM)
        assert daemon.wait() == 0
        assert os.path.exists(path)  # systemd's, which starts the next one with it
