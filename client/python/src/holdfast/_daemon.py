# SPDX-License-Identifier: Apache-2.0
"""Finds and runs the `holdfastd` of a test server."""

import importlib
import os
import shutil
import socket
import subprocess
import tempfile
import threading
import weakref
from collections.abc import Sequence
from pathlib import Path

from ._config import File
from ._validity import clock
from .errors import UnavailableError

_START_TIMEOUT = 30
_STOP_TIMEOUT = 5
_POLL_INTERVAL = 0.002
_MAX_SOCKET_PATH = 100  # sun_path has 104 bytes on macOS, 108 on Linux
_SOCKET = "holdfast.sock"

_running: set[Daemon] = set()


def _after_fork() -> None:
    """A child's copy of the pipe would keep the daemon alive after the test process was killed."""
    while _running:
        _running.pop().disown()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


def _packaged_binary() -> File | None:
    try:
        package = importlib.import_module("holdfast_server")
    except ModuleNotFoundError:
        return None
    return Path(package.binary_path("holdfastd"))


def find_binary() -> File:
    if found := os.environ.get("HOLDFAST_TEST_BINARY") or _packaged_binary() or shutil.which("holdfastd"):
        return found
    raise UnavailableError(
        "holdfastd was not found: install the holdfast_server wheel from `make dist`, put holdfastd on PATH, "
        "set HOLDFAST_TEST_BINARY to its path, or set HOLDFAST_TEST_ADDRESS to a running daemon"
    )


def _make_folder() -> Path:
    longest = os.path.join(tempfile.gettempdir(), "holdfast-12345678", _SOCKET)
    # The path becomes part of an address, in which other characters have a meaning.
    usable = len(longest) <= _MAX_SOCKET_PATH and longest.isascii() and not set(longest) & set(",%?# ")
    return Path(tempfile.mkdtemp(prefix="holdfast-", dir=None if usable else "/tmp"))


def _stop(process: subprocess.Popen[bytes], folder: Path) -> None:
    try:
        process.communicate(timeout=_STOP_TIMEOUT)  # closes stdin
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
    finally:
        shutil.rmtree(folder, ignore_errors=True)


class Daemon:
    """A child process that exits when its stdin closes, which happens however this process ends."""

    def __init__(self, binary: File, args: Sequence[str]) -> None:
        self._folder = _make_folder()
        self.address = f"unix://{self._folder / _SOCKET}"
        store = (
            [] if any(arg.partition("=")[0] == "--store" for arg in args) else [f"--store=memory:{self._folder}/state"]
        )
        flags = [f"--listen={self.address}", *store, "--no-grace", "--exit-on-stdin-close", *args]
        hidden = ("HOLDFAST_", "NOTIFY_SOCKET", "LISTEN_")
        try:
            with (self._folder / "stderr").open("wb") as log:  # an unread pipe would fill up
                self._process = subprocess.Popen(
                    [binary, *flags],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    stderr=log,
                    env={name: value for name, value in os.environ.items() if not name.startswith(hidden)},
                    start_new_session=True,  # Ctrl-C must not drain it before the test's clean-up has run
                )
        except BaseException as error:
            shutil.rmtree(self._folder)
            if isinstance(error, OSError):
                raise UnavailableError(f"cannot run {binary}: {error.strerror}") from error
            raise
        self._finalizer = weakref.finalize(self, _stop, self._process, self._folder)  # also runs at exit
        _running.add(self)
        try:
            self._await_listening(binary)
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        _running.discard(self)
        self._finalizer()

    def disown(self) -> None:
        """Leaves the daemon to the parent of this forked process."""
        self._finalizer.detach()
        if self._process.stdin:
            self._process.stdin.close()
        self._process.returncode = 0  # it is no child of this process

    def _await_listening(self, binary: File) -> None:
        deadline = clock() + _START_TIMEOUT
        while (status := self._process.poll()) is None and clock() < deadline:
            with socket.socket(socket.AF_UNIX) as probe:
                if probe.connect_ex(str(self._folder / _SOCKET)) == 0:
                    return
            threading.Event().wait(_POLL_INTERVAL)  # tests of retry loops replace time.sleep
        outcome = f"did not listen within {_START_TIMEOUT} s" if status is None else f"exited with status {status}"
        log = (self._folder / "stderr").read_text(errors="replace")[-4096:]
        raise UnavailableError(f"{binary} {outcome}: {log.strip()}")
