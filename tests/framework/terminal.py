# SPDX-License-Identifier: Apache-2.0
"""A program on a pseudo-terminal, and the screen that an emulator draws of its output."""

import fcntl
import os
import struct
import subprocess
import termios

import pyte

from framework.waiting import TIMEOUT, boot_now, readable


class Terminal:
    def __init__(self, command, columns=100, rows=24, env=None, cwd=None):
        self._master, self._slave = os.openpty()
        self._screen = pyte.Screen(columns, rows)
        self._stream = pyte.ByteStream(self._screen)
        self.output = b""
        self.resize(columns, rows)
        self.settings_at_start = self.settings()
        self.process = subprocess.Popen(
            ["setsid", "--ctty", "setpriv", "--pdeathsig", "KILL", "--", *command], cwd=cwd,
            stdin=self._slave, stdout=self._slave, stderr=self._slave, env={**os.environ, "TERM": "xterm", **(env or {})})

    def settings(self):
        return termios.tcgetattr(self._slave)

    def resize(self, columns, rows):
        self._screen.resize(rows, columns)
        fcntl.ioctl(self._master, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def type(self, keys):
        os.write(self._master, keys.encode())

    def wait_until(self, is_there, within=TIMEOUT):
        """Reads until `is_there` accepts the text of the screen, and returns that."""
        deadline = boot_now() + within
        while not is_there(text := "\n".join(line.rstrip() for line in self._screen.display)):
            assert boot_now() < deadline, f"the screen stays:\n{text}"
            while readable([self._master], 0.02) and boot_now() < deadline:
                data = os.read(self._master, 65536)
                self.output += data
                self._stream.feed(data)
        return text

    def wait_for(self, text):
        return self.wait_until(lambda screen: text in screen)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        os.close(self._master)
        os.close(self._slave)
