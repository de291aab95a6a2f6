# SPDX-License-Identifier: Apache-2.0
"""What POST /v1/hold does with its connection. locks/hold_test.py has the rules that it shares with gRPC."""

import itertools
import json
import os
import socket
from contextlib import ExitStack, closing

import pytest

from framework.admin_http import ADMIN, fetch
from framework.cli import holdfast
from framework.http_api import Api, process
from framework.waiting import TIMEOUT, boot_now, until

OK = (200, None)


@pytest.mark.parametrize("connection", ["keep-alive", "close"])
def test_an_ended_hold_leaves_no_descriptor(stack: ExitStack, memory: str, connection: str) -> None:
    api = Api.start(stack, memory)
    api.post("acquire", key="an older connection stays idle")
    releaser, files = api.post("acquire", key="k"), f"/proc/{api.daemon.program.pid}/fd"
    before = len(os.listdir(files))
    for i in range(20):
        with closing(api.post("hold", {"Connection": connection}, key=str(i))) as hold:
            if i % 2:
                assert api.post("release", over=releaser.socket, handle=hold.body["handle"]).outcome == OK
                assert hold.event() == {"event": "released"} and hold.response.read() == b""
    until(lambda: len(os.listdir(files)) <= before, 20, "the connections are closed")


def test_a_client_that_never_reads_outlasts_the_tcp_timeout(stack: ExitStack, memory: str) -> None:
    api, connection = Api.start(stack, memory), socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)  # full within 10 s; the timeout is 20 s
    connection.settimeout(TIMEOUT)
    connection.connect(("127.0.0.1", int(api.url.rpartition(":")[2])))
    hold = api.post("hold", over=connection, key="k", lease="2s")
    assert {api.post("acquire", key="k", wait="10s").outcome for _ in range(4)} == {(409, "WAIT_EXPIRED")}
    elapsed = [0]
    while hold.valid_until < boot_now():
        elapsed.append(hold.line()["elapsed_ms"])
    assert max(b - a for a, b in itertools.pairwise(elapsed)) > 20_000, "lines are skipped, not queued"
    assert api.release(hold) == OK


def test_holds_leave_descriptors_for_releases_grpc_and_probes(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory, ADMIN, wrapper=("prlimit", "--nofile=512"))
    holds = [api.post("hold", key=str(i)) for i in range(400)]
    assert (holds[270].outcome, holds[-1].outcome) == (OK, (429, "LIMIT_REACHED"))
    assert api.release(holds[0]) == OK
    for _ in range(200):
        api.connect()
    assert fetch(f"{api.daemon.admin}/readyz").status == 200
    assert not json.loads(holdfast(api.daemon.address, "--json", "inspect", "270").stdout)["free"]


def test_a_burst_of_direct_holds_leaves_those_descriptors_too(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory, wrapper=("prlimit", "--nofile=256"))
    files = f"/proc/{api.daemon.program.pid}/fd"
    before = len(os.listdir(files))
    connections = [api.connect() for _ in range(130 - before)]
    until(lambda: len(os.listdir(files)) >= 125, 20, "all are accepted")
    api.daemon.program.stop()
    calls = [api.begin("hold", over=one, key=str(i), process=process(os.getpid())) for i, one in enumerate(connections)]
    api.daemon.program.go_on()
    assert {call.wait().outcome for call in calls} == {OK, (429, "LIMIT_REACHED")}
    granted = [call for call in calls if call.outcome == OK]
    assert all(call.body["direct"] for call in granted) and max(map(int, os.listdir(files))) < 150
    assert api.release(granted[0]) == OK


def test_a_proxy_that_asks_to_close_still_gets_chunks(stack: ExitStack, memory: str) -> None:
    hold = Api.start(stack, memory).post("hold", {"Connection": "close", "Accept-Encoding": "gzip"}, key="k")
    assert hold.response.headers["Transfer-Encoding"] == "chunked"
