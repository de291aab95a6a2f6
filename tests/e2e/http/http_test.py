# SPDX-License-Identifier: Apache-2.0
"""The HTTP API's requests and errors."""

import gzip
import http.client
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import uuid
from contextlib import ExitStack, closing, suppress
from urllib.parse import urlsplit

import grpc
import pytest
from holdfast.v1 import admin_pb2, admin_pb2_grpc

from framework.admin_http import ADMIN
from framework.daemon import BIN
from framework.http_api import DOCUMENT, Api, Call
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, boot_to, readable, until

ROOT = DOCUMENT.parents[2]
OK = (200, None)


def test_a_lock_is_acquired_renewed_and_released_on_one_connection(stack: ExitStack, store: str) -> None:
    api, key = Api.start(stack, store), "a b+c/é&=?"
    grant = api.post("acquire", {"User-Agent": "shop/1 (x)"}, key=key, namespace="n", lease="20s", max_hold="1m", note="job")
    assert 19_000 < grant.body["valid_for_ms"] <= 19_590 and 59_000 < grant.body["max_hold_remaining_ms"] <= 60_000
    with UnaryClient(api.daemon.address) as client:
        assert client.inspect(key, "n").fencing_token == grant.body["fencing_token"]
    until(lambda: api.lock(key, namespace="n")["holders"][0]["client_name"] == "shop/1", TIMEOUT, "the holder has a name")
    busy = api.post("acquire", key=key, namespace="n")
    assert (busy.outcome, busy.body["holders"][0]["note"]) == ((409, "BUSY"), "job")
    handle = grant.body["handle"]
    assert 38_000 < api.post("renew", over=grant.socket, handle=handle, lease="40s").body["valid_for_ms"] <= 39_190
    assert api.post("release", over=grant.socket, handle=handle).outcome == OK
    assert api.release(grant) == api.post("renew", handle=handle).outcome == (410, "LEASE_EXPIRED")


@pytest.mark.parametrize("name", ["acquire", "hold"])
def test_modes_and_waits_reach_the_engine(stack: ExitStack, memory: str, name: str) -> None:
    api = Api.start(stack, memory)
    assert [api.post(name, key="r", mode=mode).outcome for mode in ("shared", "shared", "exclusive")] == [OK, OK, (409, "BUSY")]
    permit = api.post(name, key="p", mode="permit", limit=1)
    assert api.post(name, key="p", mode="permit", limit=2).outcome == (409, "LIMIT_MISMATCH")
    waiter = api.begin(name, key="p", mode="permit", limit=1, wait="1m", ordering="fifo")
    api.wait_queue("p", 1)
    assert api.lock("p")["waiters"][0]["ordering"] == "fifo"
    assert api.post(name, key="r", wait="500ms").outcome == (409, "WAIT_EXPIRED")
    assert api.release(permit) == OK
    assert 490 < waiter.wait().body["elapsed_ms"] < (boot_now() - waiter.sent) * 1000


@pytest.mark.parametrize("name", ["acquire", "hold"])
def test_a_disconnect_cancels_the_wait_and_a_grant_in_flight(stack: ExitStack, redis_server: RedisServer, name: str) -> None:
    api = Api.start(stack, redis_server.url)
    api.post("acquire", key="k")
    waiter = api.begin(name, key="k", wait="1m")
    api.wait_queue("k", 1)
    waiter.close()
    api.wait_queue("k", 0)
    redis_server.stop()
    call = api.begin(name, key="other", min_hold="1m")
    assert api.post("acquire", key="").outcome[0] == 400  # a round trip through the engine
    call.close()
    redis_server.go_on()
    assert api.post("acquire", key="other", wait="10s").outcome == OK


@pytest.mark.parametrize("name", ["acquire", "hold"])
def test_a_grant_that_arrives_with_the_disconnect_is_undone(stack: ExitStack, redis_server: RedisServer, name: str) -> None:
    api = Api.start(stack, redis_server.url)
    for key in map(str, range(20)):  # either thread of the daemon may wake first
        redis_server.stop()
        call = api.begin(name, key=key, min_hold="1m")
        for _ in range(2):
            assert api.post("acquire", key="").outcome[0] == 400
        api.daemon.program.stop()
        redis_server.go_on()
        redis_server.client.ping()
        call.close()
        api.daemon.program.go_on()
        assert api.post("acquire", key=key, wait="10s").outcome == OK
    admin = admin_pb2_grpc.AdminServiceStub(stack.enter_context(grpc.insecure_channel(api.daemon.address)))
    until(lambda: not any(page.sessions for page in admin.ListSessions(admin_pb2.ListSessionsRequest())), 20, "no session is left")


def test_a_retry_gets_the_same_lock_at_any_daemon(stack: ExitStack, shared_store: str) -> None:
    one, other = (Api.start(stack, shared_store) for _ in range(2))
    retry = {"Idempotency-Key": f'"{uuid.uuid4()}"'}
    grants = [api.post("acquire", retry, key="k") for api in (one, one, other)]
    assert len({grant.body["handle"] for grant in grants}) == 1
    assert one.post("acquire", retry, key="k", lease="5s").outcome == (422, "COMMAND_MISMATCH")
    assert one.post("acquire", {"Idempotency-Key": uuid.uuid4()}, key="k").outcome == (409, "BUSY")
    assert one.release(grants[0], retry) == OK and one.lock("k")["free"]
    assert one.release(grants[0], retry) == OK
    assert one.post("acquire", retry, key="k").outcome == (410, "LEASE_EXPIRED")


def test_an_abandoned_attempt_does_not_undo_its_retry_at_another_daemon(stack: ExitStack, redis_server: RedisServer, folder: str) -> None:
    proxy = stack.enter_context(closing(Relay(f"{folder}/proxy", redis_server.socket)))
    slow, other = Api.start(stack, redis_server.url.replace(redis_server.socket, proxy.path)), Api.start(stack, redis_server.url)
    retry = {"Idempotency-Key": uuid.uuid4()}
    slow.post("acquire", key="loads the script")
    with proxy.delaying_answers():
        first = slow.begin("acquire", retry, key="k")
        until(lambda: not other.lock("k")["free"], TIMEOUT, "the store has granted the first attempt")
        first.close()
        second = other.post("acquire", retry, key="k")
    assert slow.post("acquire", key="k", wait="500ms").outcome == (409, "WAIT_EXPIRED")
    assert other.release(second) == OK


def test_an_outage_is_not_reported_as_busy(stack: ExitStack, redis_server: RedisServer) -> None:
    api = Api.start(stack, redis_server.url)
    redis_server.kill()
    for name in ("acquire", "hold"):
        call = api.post(name, key="k")
        assert call.outcome == (503, "STORE_UNREACHABLE") and int(call.response.headers["Retry-After"]) >= 1


def test_handles_pass_to_and_from_a_library(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory)
    grant, hold = api.post("acquire", key="ü?>", namespace="n"), api.post("hold", key="held")
    code = """if True:
        import sys, holdfast, pytest
        with holdfast.Client() as client:
            lock = client.restore(sys.argv[1])
            lock.renew()
            lock.release()
            with pytest.raises(ValueError):
                client.restore(sys.argv[2])
            print(lock.token, client.acquire_sessionless("é.~", wait=0, lease=60).serialize())"""
    token, handle = subprocess.check_output([sys.executable, "-B", "-c", code, grant.body["handle"], hold.body["handle"]], text=True, timeout=60,
                                            env={"HOLDFAST_ADDRESS": api.daemon.address, "PYTHONPATH": f"{ROOT}/client/python/src"}).split()
    assert int(token) == grant.body["fencing_token"] and api.lock("ü?>", namespace="n")["free"]
    assert api.post("renew", handle=handle).outcome == OK and not api.lock("é.~")["free"]
    assert api.post("release", handle=handle).outcome == OK and api.lock("é.~")["free"]
    invalid = json.loads((ROOT / "tests/clients/handles.json").read_text())["invalid"]
    assert {api.post("release", handle=text).outcome for text in invalid.values()} == {(400, "INVALID_FIELD")}


def test_an_invalid_request_names_its_field(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory)
    for name, body, field in [
        ("acquire", b"", "body"), ("acquire", b"[]", "body"), ("acquire", b'{"key": "\xff"}', "body"),
        ("acquire", b'{"key": "k"}\0x', "body"), ("acquire", b"[" * 8000 + b"]" * 8000, "body"), ("acquire", b'{"limit": 1e999}', "body"),
        ("acquire", b"{}", "key"), ("hold", b"{}", "key"), ("acquire", b'{"key": 1}', "key"), ("acquire", b'{"key": "a", "key": "b"}', "key"),
        ("acquire", b'{"key": "k", "owner": "x"}', "owner"), ("acquire", b'{"key": "k", "wait": 5}', "wait"),
        ("acquire", b'{"key": "k", "lease": "1h"}', "lease"), ("acquire", b'{"key": "k", "mode": "read"}', "mode"),
        ("acquire", b'{"key": "k", "mode": "permit", "limit": 4294967297}', "limit"), ("acquire?wait=5s", b'{"key": "k"}', "query"),
        ("hold", b'{"key": "k", "max_hold": "0s"}', "max_hold"), ("hold", b'{"key": "k", "process": {"pid": -1}}', "process.pid"),
        ("hold", b'{"key": "k", "process": {"pid": 1}}', "process.pid_namespace"),
        ("force-release", b"{}", "key"), ("force-release", b'{"key": "k", "immediate": "yes"}', "immediate"),
        ("renew", b"{}", "handle"), ("lock", None, "key"), ("lock?key=%ff", None, "key"), ("lock?key=k&%ff=1", None, "\ufffd"),
    ]:
        call = api.send(name, body).wait()
        assert (call.outcome, call.body["field"]) == ((400, "INVALID_FIELD"), field), (name, body)
    assert api.post("acquire", {"Idempotency-Key": "1"}, key="k").body["field"] == "Idempotency-Key"
    assert api.post("steal").outcome[0] == 404
    assert api.send("acquire", None).wait().response.headers["Allow"] == "POST"
    assert api.lock("k")["free"]


def test_oversized_and_trickling_requests_are_refused_before_their_end(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory)
    holder = api.post("acquire", key="k")
    waiter = api.begin("acquire", key="k", wait="1m")
    assert api.send("acquire", b" " * 200_000).wait().outcome[0] == 413
    assert api.send("acquire", b"", {"Content-Length": 10**9, "Expect": "100-continue"}).wait().outcome[0] == 413
    assert api.send("acquire", b"ffff\r\n" + b" " * 20_000, {"Content-Length": None, "Transfer-Encoding": "chunked"}).wait().outcome[0] == 413
    headers = Call(api.connect(), "/v1/acquire", b"POST /v1/acquire HTTP/1.1\r\nHo")
    body = api.send("acquire", b"{", {"Content-Length": 100})
    while not readable([body.socket], 0.2):
        body.socket.send(b" ")
    assert (body.wait().outcome[0], headers.wait().outcome[0]) == (408, 408)
    assert "body" in body.body["detail"] and "headers" in headers.body["detail"]
    assert api.release(holder) == waiter.wait().outcome == OK


@pytest.mark.parametrize(("header", "sizes"), [("X-Long", range(13_000, 16_400, 50)), ("Cookie", range(6000, 8400, 25))])
def test_long_headers_never_take_a_lock_without_a_response(stack: ExitStack, memory: str, header: str, sizes: range) -> None:
    api, statuses = Api.start(stack, memory), []
    for size in sizes:
        response = api.begin("acquire", {header: "a=" + "x" * size}, key=str(size)).response
        with suppress(OSError, http.client.HTTPException):
            response.begin()
        statuses.append(response.status)
        assert api.lock(str(size))["free"] == (response.status != 200)
    assert statuses[0] == 200 and 431 in statuses


def test_a_pause_of_the_daemon_is_not_charged_to_the_client(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory, ADMIN)
    grant, probe = api.post("acquire", key="k"), stack.enter_context(closing(http.client.HTTPConnection(urlsplit(api.daemon.admin).netloc, timeout=TIMEOUT)))
    connection = api.connect()
    probe.connect()
    api.lock("k")  # both are accepted by now
    api.daemon.program.stop()
    release = api.begin("release", over=connection, handle=grant.body["handle"])
    boot_to(boot_now() + 10.5)  # beyond both ports' timeouts
    api.daemon.program.go_on()
    assert release.wait().outcome == OK
    api.post("acquire", key="k")
    assert api.post("acquire", key="k", wait="1s").outcome == (409, "WAIT_EXPIRED")  # the timeouts have been checked since
    probe.request("GET", "/startupz")
    assert probe.getresponse().status == 200


def test_unusual_requests_work_or_are_told_the_cause(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory)
    for host, status in (("localhost", 200), ("site.example", 403)):
        request = f"GET http://{host}/v1/lock?key=k HTTP/1.1\r\nHost: localhost\r\n\r\n"
        assert Call(api.connect(), "/v1/lock", request.encode()).wait().outcome[0] == status
    packed = api.send("acquire", gzip.compress(b'{"key": "k"}'), {"Content-Encoding": "gzip"}).wait()
    assert (packed.outcome[0], packed.body["field"], packed.response.headers["Accept-Encoding"]) == (415, "Content-Encoding", "identity")
    assert "UTF-16" in api.send("acquire", '{"key": "k"}'.encode("utf-16")).wait().body["detail"]
    unknown = api.send("acquire", b"", {"Content-Length": None, "Transfer-Encoding": "gzip, chunked"}).response
    unknown.begin()  # the release's libmicrohttpd sends its own page
    assert unknown.status == 501 and b"Transfer-Encoding" in unknown.read()
    assert api.post("acquire", {"Content-Encoding": "utf-8"}, key="k", mode="permit", limit=1.0).outcome == OK
    for name in ("acquire", "hold"):
        waiter = api.begin(name, key="k", mode="permit", limit=1, wait="1m")
        waiter.socket.shutdown(socket.SHUT_WR)
        assert waiter.wait().outcome == (400, "CANCELLED")


def test_the_admin_port_takes_unusual_requests_too(stack: ExitStack, memory: str) -> None:
    url = urlsplit(Api.start(stack, memory, ADMIN).daemon.admin)
    for request, status in ((b"GET http://localhost/livez HTTP/1.1\r\n", b"200"), (b"POST /livez HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n", b"501")):
        with socket.create_connection((url.hostname, url.port), TIMEOUT) as connection:
            connection.sendall(request + b"Host: localhost\r\n\r\n")
            assert connection.recv(12) == b"HTTP/1.1 " + status


def test_health_follows_the_store_and_the_drain(stack: ExitStack, redis_server: RedisServer) -> None:
    api = Api.start(stack, redis_server.url)

    def health_becomes(api: Api, outcome: tuple[int, str | None]) -> None:
        until(lambda: api.send("health", None).wait().outcome == outcome, TIMEOUT, f"the health is {outcome}")

    health_becomes(api, OK)
    draining = Api.start(stack, f"memory:{redis_server.socket}.state", "--drain-limit=1m")
    redis_server.kill()
    health_becomes(api, (503, "STORE_UNREACHABLE"))
    draining.post("hold", key="k")
    draining.daemon.program.signal(signal.SIGTERM)
    health_becomes(draining, (503, "DRAINING"))


def test_the_openapi_document_is_served(stack: ExitStack, memory: str) -> None:
    assert Api.start(stack, memory).send("openapi.json", None).wait().body == json.loads(DOCUMENT.read_text())


def test_an_unrelated_variable_is_not_taken_for_a_misspelt_option(memory: str) -> None:
    run = subprocess.run([f"{BIN}/holdfastd", f"--store={memory}", "--check-config"], env={"HOLDFAST_TTL": "5s", "HOLDFAST_HTP": ":0"},
                         capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert "HOLDFAST_HTP" in run.stderr and "HOLDFAST_TTL" not in run.stderr


def test_an_address_in_use_stops_the_start(stack: ExitStack, memory: str) -> None:
    option = f"--http={Api.start(stack, memory).url.removeprefix('http://')}"
    run = subprocess.run([f"{BIN}/holdfastd", "--listen=127.0.0.1:0", f"--store={memory}2", option],
                         capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert run.returncode == 69 and option in run.stderr


@pytest.mark.parametrize(("built", "settings", "addresses"), [
    (1, [], "127.0.0.1:7421,127.0.0.1:7422"), (0, [], ","), (1, ["HOLDFAST_HTTP="], "127.0.0.1:7421,"), (0, ["HOLDFAST_HTTP=:1"], ",:1")])
def test_make_run_turns_on_only_what_was_built(tmp_path: pathlib.Path, built: int, settings: list[str], addresses: str) -> None:
    features, daemon = tmp_path / "build/generated/build_features.h", tmp_path / "build/bin/holdfastd"
    for path in (features, daemon):
        path.parent.mkdir(parents=True)
    features.write_text(re.sub(r"@\w+@", str(built), (ROOT / "cmake/build_features.h.in").read_text()))
    daemon.write_text('#!/bin/sh\necho "$HOLDFAST_ADMIN,$HOLDFAST_HTTP"')
    daemon.chmod(0o755)
    command = ["make", f"--file={ROOT}/Makefile", "--assume-old=build", "run", *settings]
    assert subprocess.check_output(command, cwd=tmp_path, env={"PATH": os.environ["PATH"]}, text=True, timeout=TIMEOUT).strip() == addresses
