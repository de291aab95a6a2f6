# SPDX-License-Identifier: Apache-2.0
"""What the tests share."""

import contextlib
import os
import pathlib
import queue
import subprocess
import sys
import textwrap
import time

import holdfast

ROOT = pathlib.Path(__file__).parents[3]


@contextlib.contextmanager
def daemon_process(folder, *options, store=None):
    """Yields the process and its address."""
    command = [f"{os.environ['HOLDFAST_BIN']}/holdfastd", f"--store={store or f'memory:{folder}/state'}", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process, process.stdout.readline().removeprefix("serving: ").strip()
        finally:
            process.kill()


@contextlib.contextmanager
def daemon(folder, *options, store=None):
    with daemon_process(folder, *options, store=store) as (_, address):
        yield address


def force(key, *options):
    subprocess.run([f"{os.environ['HOLDFAST_BIN']}/holdfast", "force-release", *options, key], check=True)


def lose(lock, *options):
    losses = queue.Queue()
    lock.on_lost(losses.put)
    force(lock.key, *options)
    assert losses.get(timeout=20).reason is holdfast.LossReason.FORCED


def python(*sources, **options):
    """Runs a program, which must succeed and print no traceback."""
    program = "\n".join(map(textwrap.dedent, sources))
    ran = subprocess.run(
        [sys.executable, "-c", program], check=False, timeout=60, capture_output=True, text=True, **options
    )
    assert ran.returncode == 0 and "Traceback" not in ran.stderr, ran.stderr
    return ran


def until(condition):
    deadline = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def is_free(key, wait=0):
    with holdfast.Client(connect_timeout=30) as client:
        try:
            return client.acquire(key, wait=wait).held
        except holdfast.LockBusyError:
            return False
