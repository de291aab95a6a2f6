# SPDX-License-Identifier: Apache-2.0
"""Shell jobs in a folder of their own, and a worker whose every step a test controls."""

import os
import signal
import sys
from contextlib import ExitStack, suppress

from framework.daemon import BIN
from framework.process import Program
from framework.terminal import Terminal
from framework.waiting import TIMEOUT, until

# Logs each signal that it does not ignore, and ends with its first argument once the file `finish` exists.
WORKER = f"""#!{sys.executable} -S
import os, signal, sys
def note(text):
    with open("log", "a") as file:
        print(text, file=file)
taken = [signal.Signals["SIG" + name] for name in "TERM INT HUP QUIT USR1 USR2 WINCH".split()]
taken = [number for number in taken if signal.getsignal(number) != signal.SIG_IGN]
signal.pthread_sigmask(signal.SIG_BLOCK, taken)
note(os.getpid())
while not os.path.exists("finish"):
    if (info := signal.sigtimedwait(taken, 0.05)) and info.si_signo in taken:
        note(signal.Signals(info.si_signo).name[3:])
sys.exit(int(sys.argv[1]) if sys.argv[1:] else 0)
"""


class Jobs(ExitStack):
    """In shell lines, $LOCK wraps a command in a lock, with `tool`: flock or holdfast."""

    def __init__(self, folder, address, tool="holdfast"):
        super().__init__()
        self.folder = folder
        lock = "flock -n -E 124 lock" if tool == "flock" else f"holdfast run {folder.name} --wait=0 --"
        self._env = {"PATH": f"{os.path.abspath(BIN)}:{os.environ['PATH']}", "HOLDFAST_ADDRESS": address,
                     "LOCK": lock, "KEY": folder.name, "HISTFILE": "", "CI": "", "PS1": "ready>"}
        self.script("worker", WORKER)
        self.callback(self.finish)

    def script(self, name, text):
        (self.folder / name).write_text(text)
        (self.folder / name).chmod(0o755)

    def start(self, line):
        """In a new session, with default signal dispositions."""
        program = Program(["setsid", "env", "--default-signal", "-C", self.folder, "bash", "-c", line], env=self._env)
        self.callback(self._end, program)
        return program

    @staticmethod
    def _end(program):
        with suppress(ProcessLookupError):
            os.killpg(program.pid, signal.SIGKILL)
        program.kill()

    def run(self, line):
        program = self.start(line)
        return program.wait(), program.out.wait_end(TIMEOUT), program.err.wait_end(TIMEOUT)

    def terminal(self, line, interactive=True):
        """Without `interactive`, there is no job control, as under `ssh -t`."""
        shell = ["env", "--default-signal", "bash", "--norc", *(["-i"] if interactive else ["-c", line])]
        terminal = self.enter_context(Terminal(shell, columns=200, env=self._env, cwd=self.folder))
        if interactive:
            terminal.wait_for("ready>")
            terminal.type(line + "\n")
        return terminal

    def _log(self):
        return (self.folder / "log").read_text().split() if (self.folder / "log").exists() else []

    def worker(self):
        """Waits for it, and returns its pid."""
        return int(until(self._log, TIMEOUT, "the worker starts")[0])

    def signals(self):
        return self._log()[1:]

    def finish(self):
        (self.folder / "finish").touch()

    def is_locked(self):
        code, _, errors = self.run("$LOCK true")
        assert code in (0, 124), errors
        return code == 124
