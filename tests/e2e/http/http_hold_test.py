# SPDX-License-Identifier: Apache-2.0
"""POST /v1/hold: the daemon renews, and frees the key only when the client cannot rely on it."""

import http.client
import itertools
import json
import os
import random
import signal
import socket
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest

from framework.admin_http import ADMIN, Metrics, fetch
from framework.cli import holdfast
from framework.http_api import Api, Call, process
from framework.process import Program
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.waiting import TIMEOUT, boot_now, until

OK = (200, None)


def read_renewal(hold: Call) -> None:
    before = hold.valid_until
    until(lambda: hold.line() and hold.valid_until > before + 0.2, 20, "the validity grows")


def assert_granted_only_after(api: Api, hold: Call) -> None:
    assert api.post("acquire", key="k", wait="15s").body["fencing_token"] > hold.body["fencing_token"]
    assert boot_now() > hold.valid_until


def test_a_hold_outlasts_its_lease_unread_and_ends_with_its_release(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory, ADMIN, "--default-max-hold=0")
    hold = api.post("hold", key="k", lease="2s")
    assert (hold.body["event"], hold.body["direct"]) == ("granted", False) and hold.body["max_hold_remaining_ms"] <= 180_000
    assert api.post("hold", key="k", wait="2500ms").outcome == (409, "WAIT_EXPIRED")
    assert api.post("renew", handle=hold.body["handle"]).outcome == (400, "INVALID_FIELD")
    assert api.release(hold) == OK and api.lock("k")["free"]
    assert hold.event() == {"event": "released"} and hold.response.read() == b""
    assert hold.sent + 2.5 < hold.valid_until < boot_now() + 2
    api.post("acquire", key="k")
    assert api.release(hold) == (410, "NOT_OWNER") and not api.lock("k")["free"]
    until(lambda: Metrics(api.daemon)("holdfast_sessions") == 0, 20, "no session is left")
    assert Metrics(api.daemon)("holdfast_losses_total") == 0


@pytest.mark.parametrize("drop", ["close", "proxy"])
def test_a_live_client_keeps_its_validity_after_a_drop(stack: ExitStack, memory: str, folder: str, drop: str) -> None:
    api = Api.start(stack, memory, f"--http=unix://{folder}/http")
    proxy = stack.enter_context(closing(Relay(f"{folder}/proxy", f"{folder}/http")))
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(proxy.path if drop == "proxy" else f"{folder}/http")
    hold = api.post("hold", over=connection, key="k", lease="2s", process=process(os.getppid() if drop == "proxy" else os.getpid()))
    assert hold.body["direct"] == (drop == "close")
    read_renewal(hold)
    (proxy.cut if drop == "proxy" else hold.close)()
    assert_granted_only_after(api, hold)


@pytest.mark.parametrize("inherited", [False, True])
def test_the_end_of_a_direct_process_frees_the_key(stack: ExitStack, memory: str, inherited: bool) -> None:
    api = Api.start(stack, memory)
    with Program(["sleep", "60"]) as worker:
        hold = api.post("hold", key="k", lease="3s" if inherited else "60s", process=process(worker.pid))
    assert hold.body["direct"]
    if not inherited:
        hold.close()
    api.wait_free("k")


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


def test_nothing_is_direct_behind_a_proxy(stack: ExitStack, memory: str) -> None:
    assert not Api.start(stack, memory, "--behind-proxy").post("hold", key="k", process=process(os.getpid())).body["direct"]


def test_a_loss_is_streamed_and_a_release_acknowledges_it(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory)
    frozen, forced = api.post("hold", key="frozen", max_hold="1s"), api.post("hold", key="k")
    assert holdfast(api.daemon.address, "force-release", "k").returncode == 0
    assert (frozen.event()["reason"], forced.event()["reason"]) == ("MAX_HOLD", "FORCED")
    assert frozen.valid_until < frozen.sent + frozen.body["elapsed_ms"] / 1000 + 1
    assert not api.lock("k")["free"]
    assert api.release(forced) == (410, "LEASE_EXPIRED")
    api.wait_free("k")
    api.wait_free("frozen")


def test_validity_does_not_grow_during_an_outage(stack: ExitStack, redis_server: RedisServer) -> None:
    hold = Api.start(stack, redis_server.url).post("hold", key="k", lease="2s")
    redis_server.kill()
    killed = boot_now()
    assert hold.event()["reason"] == "LEASE_EXPIRED" and hold.valid_until < killed + 2


def test_a_retried_hold_is_one_lock_with_one_release(stack: ExitStack, store: str) -> None:
    api, retry = Api.start(stack, store), {"Idempotency-Key": uuid.uuid4()}
    dropped = api.post("hold", retry, key="k")
    dropped.close()
    still_open, last = api.post("hold", retry, key="k"), api.post("hold", retry, key="k")
    assert dropped.body["fencing_token"] == last.body["fencing_token"]
    assert api.release(last) == OK and still_open.event() == {"event": "released"}
    api.wait_free("k")


def test_another_daemon_names_and_releases_a_hold(stack: ExitStack, shared_store: str) -> None:
    one, other = (Api.start(stack, shared_store) for _ in range(2))
    for mode, limit in (("exclusive", 0), ("shared", 0), ("permit", 3)):
        hold = one.post("hold", {"Holdfast-Client-Name": "shop"}, key="k", mode=mode, limit=limit)
        until(lambda: other.lock("k")["holders"][0]["client_name"] == "shop", TIMEOUT, "the holder has a name")
        assert other.release(hold) == OK and other.lock("k")["free"]
        assert other.release(hold)[0] == 410
    assert other.post("acquire", key="k").outcome == OK


def test_a_release_at_another_daemon_is_no_loss_once_the_response_is_closed(stack: ExitStack, redis_server: RedisServer) -> None:
    one, other = Api.start(stack, redis_server.url, ADMIN), Api.start(stack, redis_server.url)
    closed = one.post("hold", key="k", lease="4s")
    closed.close()
    assert other.release(closed) == OK
    until(lambda: Metrics(one.daemon)("holdfast_holds") == 0, 20, "the first daemon has noticed")
    assert Metrics(one.daemon)("holdfast_losses_total") == 0
    still_open = one.post("hold", key="k", lease="2s")
    assert other.release(still_open) == OK and "released through another daemon" in still_open.event()["detail"]


def test_a_drain_refuses_waiters_and_waits_for_the_release(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory, "--drain-limit=1m")
    hold = api.post("hold", key="k")
    waiters = [api.begin(name, key="k", wait="1m") for name in ("acquire", "hold")]
    api.wait_queue("k", 2)
    api.daemon.program.signal(signal.SIGTERM)
    assert hold.event() == {"event": "draining", "limit_ms": 60_000}
    assert {call.wait().outcome for call in [*waiters, api.begin("hold", key="new")]} == {(503, "DRAINING")}
    assert api.release(hold) == OK and hold.event() == {"event": "released"}
    assert api.daemon.program.wait() == 0


@pytest.mark.parametrize("graceful", [False, True])
def test_a_restart_keeps_the_last_validity_and_allows_the_release(stack: ExitStack, memory: str, graceful: bool) -> None:
    api = Api.start(stack, memory, "--drain-limit=100ms")
    released, hold = api.post("hold", key="released"), api.post("hold", key="k", lease="2s")
    if graceful:
        api.daemon.program.signal(signal.SIGTERM)
        assert [hold.event()["event"] for _ in range(2)] == ["draining", "ended"]
        assert api.daemon.program.wait() == 0
    api.daemon.restart()
    assert api.release(released) == OK and api.lock("released")["free"]
    assert_granted_only_after(api, hold)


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


def test_validities_never_overlap_under_random_drops_and_crashes(stack: ExitStack, redis_server: RedisServer, folder: str) -> None:
    apis = [Api.start(stack, redis_server.url, f"--http=unix://{folder}/{name}", "--drain-limit=100ms") for name in "ab"]
    relied_on: list[tuple[float, float, int]] = []  # from, until, token
    done = threading.Event()

    def use(call: Call, chance: random.Random) -> None:
        began, stopped = boot_now(), float("inf")
        try:
            if "event" in call.body and chance.random() < 0.2:
                call.line()
            if chance.random() < 0.9:  # otherwise the work goes on without a connection
                stopped = boot_now()
                chance.choice(apis).post("release", handle=call.body["handle"]).close()
        finally:
            relied_on.append((began, min(stopped, call.valid_until), call.body["fencing_token"]))

    def contend(chance: random.Random) -> None:
        while not done.wait(0.01):
            name, retry = chance.choice(["acquire", "hold", "hold"]), {"Idempotency-Key": uuid.uuid4()}
            for is_abandoned in (True, False) if chance.random() < 0.3 else (False,):
                with (suppress(OSError, http.client.HTTPException, json.JSONDecodeError),
                      closing(chance.choice(apis).begin(name, retry, key="k", lease="300ms", wait="2s")) as call):
                    if is_abandoned:
                        done.wait(chance.random() / 200)
                    elif call.wait().outcome == OK:
                        use(call, chance)

    with ThreadPoolExecutor(4) as pool, ExitStack() as stop:
        stop.callback(done.set)
        workers = [pool.submit(contend, random.Random(seed)) for seed in range(4)]
        for api, number in itertools.product(apis, (signal.SIGKILL, signal.SIGTERM)):
            api.daemon.program.signal(number)
            assert api.daemon.program.wait() in (0, -signal.SIGKILL)
            api.daemon.start()
            enough = len(relied_on) + 15
            until(lambda count=enough: len(relied_on) > count, 60, "the workers make progress")
    assert [worker.exception() for worker in workers] == [None] * 4
    spans = sorted(span for span in relied_on if span[0] < span[1])
    assert spans and [(a, b) for a, b in itertools.pairwise(spans) if a[1] > b[0] or a[2] >= b[2]] == []
