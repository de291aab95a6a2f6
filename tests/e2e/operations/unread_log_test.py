# SPDX-License-Identifier: Apache-2.0
"""Nobody reads the daemon's log: it serves on, and says what is missing when somebody does."""

import os

from holdfast.v1 import admin_pb2, admin_pb2_grpc

from framework.daemon import BIN
from framework.process import Lines, Program
from framework.unary_client import UnaryClient

LINES = 5000  # more than the daemon keeps
AT_ONCE = 500


def write_lines(channel, count):
    """Each call is worth a line."""
    request = admin_pb2.ForceReleaseRequest(key="k", hold_id="nobody", note="x" * 1000)
    stub = admin_pb2_grpc.AdminServiceStub(channel)
    for _ in range(0, count, AT_ONCE):
        for call in [stub.ForceRelease.future(request, timeout=10) for _ in range(AT_ONCE)]:
            call.exception()


def test_a_log_that_nobody_reads_holds_up_nobody(memory, folder):
    log = f"{folder}/log"
    os.mkfifo(log)
    unread = os.open(log, os.O_RDONLY | os.O_NONBLOCK)
    with Program(["bash", "-c", f"exec {BIN}/holdfastd --listen=127.0.0.1:0 --store={memory} 2>{log}"]) as program:
        with UnaryClient(program.out.wait_for("serving: ")[len("serving: "):]) as client:
            write_lines(client.channel, LINES)
            client.release(client.acquire("k"))
        os.set_blocking(unread, True)
        Lines(os.fdopen(unread, errors="replace")).wait_for("lines were dropped")
