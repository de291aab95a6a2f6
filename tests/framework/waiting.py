# SPDX-License-Identifier: Apache-2.0
"""The boot clock, and waits for a condition that nobody announces: polls that end at a deadline."""

import ctypes
import os
import select
import threading
import time

# Seconds to wait for something that should happen. Only a hang reaches it, and no load does.
TIMEOUT = 60
# For a daemon's start, which must not wait for a grace period of the default length.
START_TIMEOUT = 45
# With default settings, the first daemon on a new Redis waits for such a grace period.
FIRST_START_TIMEOUT = 60 + TIMEOUT

_POLL = 0.005
_never = threading.Event()


def boot_now():
    """Seconds on the clock that the contract names: monotonic, counting a suspended machine's sleep."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def boot_to(moment):
    """Waits for a moment on the boot clock: for tests about what happens at a time, or not before it."""
    while (left := moment - boot_now()) > 0:
        _never.wait(left)


def until(condition, within, what):
    """Polls until the condition's result is true, and returns that; fails if it is false after `within` seconds."""
    limit = boot_now() + within
    while True:
        is_last = boot_now() >= limit  # read first: a slow poll may report a state from before the limit
        result = condition()
        if result:
            return result
        if is_last:
            raise AssertionError(f"not within {within} s: {what}")
        _never.wait(_POLL)


def stays(condition, during, what):
    """Fails as soon as the condition is false within `during` seconds."""
    limit = boot_now() + during
    while boot_now() < limit:
        assert condition(), f"within {during} s it was over: {what}"
        _never.wait(_POLL)


def readable(files, within):
    """How many of them can be read, once any can. Unlike select(), it works in a process with many open files."""
    poll = select.poll()
    for file in files:
        poll.register(file, select.POLLIN)
    return len(poll.poll(1000 * within))


def _pidfd_open(pid):
    """conda-forge's Python has no os.pidfd_open. The call has the same number on every architecture."""
    fd = ctypes.CDLL(None, use_errno=True).syscall(434, pid, 0)
    if fd < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return fd


def process_ends(pid, within):
    """Waits for a process that need not be a child of ours; returns whether it ended in time."""
    try:
        fd = _pidfd_open(pid)
    except ProcessLookupError:
        return True
    try:
        return bool(readable([fd], within))
    finally:
        os.close(fd)
