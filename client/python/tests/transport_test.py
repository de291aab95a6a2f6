# SPDX-License-Identifier: Apache-2.0
"""The gRPC transport: address forms, TLS, flow control and peers that are not a daemon."""

import asyncio
import contextlib
import ctypes
import os
import select
import socket
import subprocess
import threading

import pytest
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import DataReceived, PingAckReceived, RemoteSettingsChanged, RequestReceived, StreamEnded
from h2.settings import SettingCodes
from helpers import daemon, python
from hyperframe.frame import GoAwayFrame

import holdfast
from holdfast._pb.lock_pb2 import InspectRequest, InspectResponse
from holdfast._pb.session_pb2 import SessionRequest, SessionResponse


@contextlib.contextmanager
def peer(serve):
    """Calls `serve` with each connection."""

    def accept():
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as connection, contextlib.suppress(ConnectionError):
                    serve(connection)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


def http2(react):
    def serve(connection):
        server = H2Connection(H2Configuration(client_side=False))
        server.initiate_connection()
        while data := connection.recv(65536):
            for event in server.receive_data(data):
                raw = react(server, event) or b""
                connection.sendall(server.data_to_send() + raw)

    return peer(serve)


def test_host_names_and_escaped_socket_paths(tmp_path, key):
    with holdfast.Client(os.environ["HOLDFAST_ADDRESS"].replace("127.0.0.1", "localhost")) as client:
        client.acquire(key)
    with daemon(tmp_path, f"--listen=unix://{tmp_path}/a+b"), holdfast.Client(f"unix://{tmp_path}/a%2Bb") as client:
        client.acquire(key, wait=20)


def test_an_ipv6_address(tmp_path):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("no IPv6 on loopback")
    with daemon(tmp_path, "--listen=[::1]:0") as address, holdfast.Client(address) as client:
        client.acquire("k", wait=20)


@pytest.mark.parametrize(
    "patch", ["", "import gevent.monkey; gevent.monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"]
)
@pytest.mark.parametrize("first", ["", "import holdfast"], ids=["patched first", "imported first"])
def test_tls_to_an_ip_address(tmp_path, first, patch):
    cert, key = tmp_path / "cert", tmp_path / "key"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=test"
    names = "subjectAltName=IP:127.0.0.1"
    subprocess.run([*request.split(), "-addext", names, "-keyout", key, "-out", cert], check=True)
    with daemon(tmp_path, "--listen=127.0.0.1:0", f"--tls-cert={cert}", f"--tls-key={key}") as address:
        python(first, patch, f"import holdfast; holdfast.Client({address!r}, tls_ca='{cert}').acquire('k', wait=20)")


def test_traffic_beyond_the_flow_control_windows(key):
    async def main():
        async with holdfast.aio.Client() as client:
            await client.acquire(key, note="n" * 1024)
            for _ in range(2):  # 6 MB each way, since a refusal has the holder's note
                calls = (client.try_acquire(key, note="n" * 1024) for _ in range(3000))
                assert not any(await asyncio.gather(*calls))

    asyncio.run(main())


def test_a_small_window_and_padded_data():
    """h2 ends the connection if the client exceeds a window."""
    received = bytearray()

    def react(server, event):
        if isinstance(event, RemoteSettingsChanged) and not server.highest_inbound_stream_id:
            server.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 16})
        if isinstance(event, DataReceived):
            received.extend(event.data)
            server.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
        if isinstance(event, StreamEnded):
            key = InspectRequest.FromString(bytes(received[5:])).key
            data = InspectResponse(state={"holders": [{"note": key}]}).SerializeToString()
            server.send_headers(1, [(":status", "200")])
            server.send_data(1, b"\0" + len(data).to_bytes(4) + data[:9])
            server.send_data(1, data[9:], pad_length=7)
            server.send_headers(1, [("grpc-status", "0")], end_stream=True)

    with http2(react) as address, holdfast.Client(address, connect_timeout=20) as client:
        assert client.inspect("k" * 512).holders[0].note == "k" * 512


def test_a_session_answers_keepalives_and_outlives_a_graceful_goaway():
    request = []

    def react(server, event):
        def send(**fields):
            data = SessionResponse(events=[fields]).SerializeToString()
            server.send_data(1, b"\0" + len(data).to_bytes(4) + data)

        if isinstance(event, RequestReceived):
            server.send_headers(1, [(":status", "200")])
            send(opened={"ttl": {"seconds": 60}})
            return GoAwayFrame(last_stream_id=1).serialize()
        if isinstance(event, DataReceived) and (commands := SessionRequest.FromString(event.data[5:]).commands):
            request.append(commands[0].request_id)
            server.ping(b"12345678")
        if isinstance(event, PingAckReceived):
            send(reply={"request_id": request[0], "acquire": {"holders": [{"note": "the peer"}]}})
        return None

    with (
        http2(react) as address,
        holdfast.Client(address) as client,
        pytest.raises(holdfast.LockBusyError, match="the peer"),
    ):
        client.acquire("k", wait=0)


@pytest.mark.parametrize(
    ("status", "error"),
    [
        ("503", holdfast.UnavailableError),
        ("401", holdfast.UnauthenticatedError),
        ("403", holdfast.PermissionDeniedError),
    ],
)
def test_a_proxys_status_is_reported(status, error):
    def react(server, event):
        if isinstance(event, RequestReceived):
            server.send_headers(1, [(":status", status)])
            server.send_data(1, b"<html>an error page</html>", end_stream=True)

    with http2(react) as address, pytest.raises(error, match=f"HTTP status {status}"):
        holdfast.Client(address, connect_timeout=2).acquire("k")


def test_a_stall_of_the_process_does_not_fail_the_first_connect(key):
    stalls = [3]

    def relay(connection):
        if stalls:
            ctypes.PyDLL(None).sleep(stalls.pop())  # keeps the GIL
            return
        with socket.create_connection(os.environ["HOLDFAST_ADDRESS"].split(":")) as upstream:
            other = {connection: upstream, upstream: connection}
            while data := (source := select.select(other, [], [])[0][0]).recv(65536):
                other[source].sendall(data)

    with peer(relay) as address, holdfast.Client(address, connect_timeout=2) as client:
        assert client.acquire(key).held


def test_a_server_that_is_silent_or_not_http2_is_named_and_skipped(key):
    def serve(reply):
        def respond(connection):
            connection.sendall(reply)
            while connection.recv(65536):
                pass

        return peer(respond)

    with serve(b"HTTP/1.1 400 Bad Request\r\n\r\n") as web, serve(b"") as silent:
        with pytest.raises(holdfast.UnavailableError, match="not HTTP/2"):
            holdfast.Client(web, connect_timeout=2).acquire(key)
        with holdfast.Client([silent, web, os.environ["HOLDFAST_ADDRESS"]]) as client:
            client.acquire(key)
