# SPDX-License-Identifier: Apache-2.0
"""SIGHUP: the log's level as the file has it now, and nothing else; and the end of a terminal."""

import os
import signal

from framework.daemon import BIN, Daemon
from framework.process import Program


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def test_the_logs_level_follows_the_file_and_a_wrong_file_changes_nothing(memory, folder):
    config = f"{folder}/holdfast.yaml"
    write(config, "log-level: error\n")
    with Daemon(memory, f"--config={config}") as daemon:
        write(config, "log-level: info\nmax-lease: 20s\n")
        daemon.program.signal(signal.SIGHUP)
        daemon.log.wait_for("the configuration was reloaded")
        assert "options=max-lease" in daemon.log.wait_for("only after a restart")
        write(config, "log-level: error\nmax-lease: long\n")
        daemon.program.signal(signal.SIGHUP)
        assert f"{config}:2: max-lease" in daemon.log.wait_for("the new configuration is refused")
        daemon.program.signal(signal.SIGTERM)
        daemon.log.wait_for(" info  draining")


def test_the_end_of_its_terminal_ends_it(memory):
    ours, programs = os.openpty()
    command = ["setsid", "--ctty", f"{BIN}/holdfastd", "--listen=127.0.0.1:0", f"--store={memory}"]
    with Program(command, stdin=programs) as daemon:
        os.close(programs)
        daemon.out.wait_for("serving: ")
        os.close(ours)
        assert daemon.wait(10) == 0
