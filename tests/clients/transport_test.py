# SPDX-License-Identifier: Apache-2.0
"""What a library connects to and sends: the variables of docs/libraries.md, and the transport rules of the contract."""

import contextlib
import pathlib
import socket
import subprocess
import threading

import grpc
import pytest
from holdfast.v1 import requests_pb2

from drivers import Client, Driver
from fake_daemon import NO_STORE, error
from framework.certificates import Authority
from framework.ports import free_ports, has_ipv6
from framework.relay import Relay
from framework.waiting import TIMEOUT, boot_now, until

WITH_HOSTS = ("unshare", "--user", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"')
DAY = 86_400


@pytest.mark.rows("`HOLDFAST_ADDRESS`", "`HOLDFAST_NAMESPACE`", "`HOLDFAST_TLS_CA`", "`HOLDFAST_AUTH_TOKEN`")
@pytest.mark.parametrize("variable", ["AUTH_TOKEN", "AUTH_TOKEN_FILE"])
@pytest.mark.windows
@pytest.mark.usefixtures("client_certificates")
def test_defaults_come_from_the_environment(driver, stack, folder, fake, variable):
    authority = Authority(folder)
    cert, key = (pathlib.Path(path).read_bytes() for path in authority.issue("daemon", "DNS:locks.test"))
    daemon = fake(credentials=grpc.ssl_server_credentials([(key, cert)], pathlib.Path(authority.file).read_bytes(), True))
    pathlib.Path(folder, "token").write_text("secret\n")
    cert, key = authority.issue("client")
    settings = {"ADDRESS": f"unix://{folder}/nothing,{daemon.address}", "NAMESPACE": "shop", "TLS_CA": authority.file, "TLS_CERT": cert,
                "TLS_KEY": key, "TLS_SERVER_NAME": "locks.test", variable: f"{folder}/token" if "FILE" in variable else "secret",
                "TOKEN": "7", "OWNER": "of holdfast run"}
    env = {f"HOLDFAST_{name}": value for name, value in settings.items()}
    client = Client(stack.enter_context(contextlib.closing(Driver(driver.language, env=env))))
    client.call("connect", connect_timeout_ms=30_000)
    client.call("acquire", "k")
    (request,) = daemon.stream_of("k").commands("acquire")
    assert (request.namespace, daemon.stream_of("k").metadata["authorization"]) == ("shop", "Bearer secret")
    assert request.owner != settings["OWNER"]


@pytest.mark.rows("`HOLDFAST_AUTH_TOKEN`")
def test_a_token_needs_tls_beyond_loopback(driver):
    assert Client(driver).error("connect", addresses=["locks.test:1"], token="secret") == "invalid_argument"


@pytest.mark.rows("`HOLDFAST_ADDRESS`", "gRPC")
def test_each_ip_address_of_a_name_is_a_candidate_and_no_proxy_is_used(driver, stack, folder, fake):
    ips, (port,) = ["127.0.0.2", "127.0.0.3"], free_ports(1)
    hosts = pathlib.Path(folder, "hosts")
    hosts.write_text(f"127.0.0.1 localhost {socket.gethostname()}\n" + "".join(f"{ip} locks.test\n" for ip in ips))
    if subprocess.run([*WITH_HOSTS, hosts, "true"], capture_output=True, check=False).returncode:
        pytest.skip("no user namespaces")
    proxy = stack.enter_context(contextlib.closing(Relay(("127.0.0.1", 0))))
    proxy.refusing = True
    env = {name: f"http://127.0.0.1:{proxy.port}" for name in ("grpc_proxy", "http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY")}
    own = stack.enter_context(contextlib.closing(Driver(driver.language, env=env, wrapper=(*WITH_HOSTS, hosts))))
    daemons = [fake(f"{ip}:{port}") for ip in ips]
    client = own.connect(f"locks.test:{port}", ttl_ms=60_000)
    client.call("acquire", "k")
    first, second = daemons if daemons[0].calls else daemons[::-1]
    second.probe_responses = ["PENDING", "SERVING"]
    first.report(first.stream_of("k"), "IMPAIRED")
    until(lambda: second.resumes, 20, "the session moves to the other address")
    for refusing, serving in (daemons, daemons[::-1]):
        refusing.failure, serving.failure = NO_STORE, None
        assert not client.call("inspect", "k")["locked"]


@pytest.mark.rows("Address")
def test_an_ipv6_address(connect, fake):
    if not has_ipv6():
        pytest.skip("no IPv6")
    assert connect(fake("[::1]:0").address).call("acquire", "k")["tokens"] == [1]


@pytest.mark.rows("Address")
def test_tls_does_not_apply_to_a_unix_socket(connect, fake, folder):
    assert connect(fake(f"unix://{folder}/fake").address, tls_ca=Authority(folder).file).call("acquire", "k")["tokens"] == [1]


@pytest.mark.rows("gRPC")
def test_clients_share_no_connection(connect, fake):
    daemon = fake()
    for key in "ab":
        connect(daemon.address).call("acquire", key)
    assert daemon.stream_of("a").peer != daemon.stream_of("b").peer


@pytest.mark.rows("gRPC")
def test_a_response_can_have_64_mib(connect, fake):
    daemon = fake()
    daemon.state = requests_pb2.KeyState(key="k" * (63 << 20), free=True)
    assert not connect(daemon.address).call("inspect", "k")["locked"]


@contextlib.contextmanager
def failing_proxy(status):
    """Responds to each HTTP/2 request with that status. Yields its address."""
    def frame(kind, flags, stream, payload=b""):
        return len(payload).to_bytes(3) + bytes([kind, flags]) + stream + payload

    def serve(connection):
        with contextlib.suppress(OSError), connection, connection.makefile("rb") as requests:
            requests.read(24)  # the preface
            connection.sendall(frame(4, 0, bytes(4)))  # SETTINGS
            while len(header := requests.read(9)) == 9:
                requests.read(int.from_bytes(header[:3]))
                if header[3:5] == b"\4\0":
                    connection.sendall(frame(4, 1, bytes(4)))
                elif header[3] == 1:  # HEADERS; the response has a literal :status and ends the stream
                    connection.sendall(frame(1, 5, header[5:], b"\x08\x03%d" % status))

    def accept():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.rows("Errors")
@pytest.mark.parametrize("status", ["INTERNAL", "UNKNOWN", 502, 503, 504])
def test_a_proxys_failure_is_an_outage(connect, stack, fake, status):
    if isinstance(status, int):
        address = stack.enter_context(failing_proxy(status))
    else:
        address = (failing := fake()).address
        failing.failure = grpc.StatusCode[status]
    healthy, ops = fake(), ("acquire", "acquire_sessionless", "inspect")
    alone = [connect(address, connect_timeout_ms=300).start(op, op) for op in ops]
    passed = [connect(address, healthy.address).start(op, op) for op in ops]
    assert [call.result(TIMEOUT).get("error") for call in alone + passed] == ["unavailable"] * 3 + [None] * 3


@pytest.mark.rows("Client name")
@pytest.mark.parametrize("name", ["billing 2", "büro"])
@pytest.mark.windows
def test_the_client_names_itself(connect, fake, name):
    daemon = fake()
    client = connect(daemon.address, name=name)
    client.call("acquire", "k")
    client.call("acquire_sessionless", "s")
    assert daemon.stream_of("k").open.client_name == name
    assert (daemon.called("Acquire")[0].metadata.get("holdfast-client-name") == name) == name.isascii()


@pytest.mark.rows("Replies", "any other")
def test_an_unanswered_request_gets_its_wait_and_ten_seconds(connect, fake):
    daemon = fake()
    client = connect(daemon.address, ttl_ms=60_000, connect_timeout_ms=5000)
    client.call("acquire", "connected")
    daemon.ignores |= {"acquire", "Inspect"}
    start, took = boot_now(), {}
    calls = {"inspect": client.start("inspect", "k"), "acquire": client.start("acquire", "k", wait_ms=1000)}
    for op, call in calls.items():
        assert call.result(TIMEOUT).get("error") == "unavailable"
        took[op] = boot_now() - start
    assert 9.9 <= took["inspect"] and 10.9 <= took["acquire"] < 20


@pytest.mark.rows("Replies")
def test_a_wait_over_a_day_is_split(connect, fake):
    daemon = fake()
    daemon.replies["acquire"] = [{"acquire": {"outcome": "OUTCOME_NOT_ACQUIRED", "reason": "NOT_ACQUIRED_REASON_WAIT_EXPIRED"}}]
    connect(daemon.address).call("acquire", "k", wait_ms=3 * DAY * 1000)
    assert [DAY - 60 < request.wait.seconds <= DAY for request in daemon.stream_of("k").commands("acquire")] == [True, True]


@pytest.mark.rows("A session's release")
def test_the_errors_of_a_release(connect, fake):
    daemon = fake()
    client = connect(daemon.address)
    gone = (error(grpc.StatusCode.FAILED_PRECONDITION, reason) for reason in ("NOT_OWNER", "LEASE_EXPIRED"))
    daemon.replies["release"] = [{"error": each} for each in (NO_STORE, *gone)]
    for key in "abc":
        client.call("acquire", key)
    client.call("release", "a")
    assert [client.start("release", key).result(TIMEOUT).get("reason") for key in "bc"] == ["STORE_LOST_IT"] * 2


@pytest.mark.rows("Observers")
def test_an_observer_probes_a_quiet_watch(connect, fake):
    daemon = fake()
    connect(daemon.address, ttl_ms=2000).start("observe", "e", until="never")
    until(lambda: daemon.called("Inspect"), TIMEOUT, "the observer has begun")
    calls = len(daemon.calls)
    until(lambda: len(daemon.calls) > calls, TIMEOUT, "it asks the daemon again")


@pytest.mark.rows("the default", "`release_on_disconnect`, or", "a reconnect grace")
@pytest.mark.parametrize(("options", "features", "grace"), [
    ({}, {"resume", "detach"}, 0), ({"release_on_disconnect": True}, {"detach"}, 0), ({"reconnect_grace_ms": 7000}, set(), 7)])
def test_the_options_choose_what_a_session_asks_for(connect, fake, options, features, grace):
    daemon = fake()
    connect(daemon.address, **options).call("acquire", "k")
    request = daemon.stream_of("k").open
    assert (set(request.features), request.reconnect_grace.seconds) == ({"health", *features}, grace)
    assert request.HasField("process") == ("resume" in features)
