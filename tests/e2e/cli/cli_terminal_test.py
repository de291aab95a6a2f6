# SPDX-License-Identifier: Apache-2.0
"""holdfast run in a script that somebody runs at a terminal."""

import os
import signal

import pytest

from framework.cli import HOLDFAST
from framework.daemon import Daemon
from framework.process import Program
from framework.unary_client import UnaryClient
from framework.waiting import until

CTRL_C, CTRL_Z = b"\x03", b"\x1a"


@pytest.fixture
def keyboard():
    """Of a terminal, and the end that a program reads."""
    ours, programs = os.openpty()
    yield ours, programs
    os.close(ours)
    os.close(programs)


def test_ctrl_c_ends_the_script_around_it(memory, keyboard):
    ours, programs = keyboard
    with Daemon(memory) as daemon:
        script = f"{HOLDFAST} --address={daemon.address} run k --retry=3 -- bash -c 'echo begun; sleep 60'; echo went on"
        with Program(["setsid", "--ctty", "bash", "-c", script], stdin=programs) as shell:
            shell.out.wait_for("begun")
            os.write(ours, CTRL_C)
            assert shell.wait(10) == -signal.SIGINT
            assert shell.out.wait_end() == "begun"


@pytest.fixture
def gate(tmp_path):
    """A named pipe at which a command waits for a line: its path, and our end."""
    path = tmp_path / "gate"
    os.mkfifo(path)
    ours = os.open(path, os.O_RDWR)
    yield path, ours
    os.close(ours)


@pytest.mark.parametrize("order", ["bg", "kill %1", "kill -HUP %1"])
def test_a_stopped_command_does_not_keep_the_lock(memory, keyboard, gate, order):
    """After Ctrl-Z it goes on in the background, or ends."""
    ours, programs = keyboard
    gate_path, gate_end = gate
    # Builtins only: Linux can leave a child stopped if both the stop and `bg` arrive during its fork.
    command = f"echo begun; read < {gate_path}; echo went on"
    with Daemon(memory) as daemon, UnaryClient(daemon.address) as client:
        with Program(["setsid", "--ctty", "bash", "--norc", "-i"], stdin=programs) as shell:
            os.write(ours, f"{HOLDFAST} --address={daemon.address} run k -- bash -c '{command}'\n".encode())
            shell.out.wait_for("begun")
            os.write(ours, CTRL_Z)
            shell.err.wait_for("stopped; the lock is lost unless")
            os.write(ours, f"{order}\n".encode())
            if order == "bg":
                os.write(gate_end, b"\n")
            until(lambda: client.inspect("k").free, 5, "the lock is given back")
            os.write(ours, b"echo still ours\n")  # the shell has kept its terminal
            shell.out.wait_for("still ours")
            assert ("went on" in shell.out.text()) == (order == "bg")
