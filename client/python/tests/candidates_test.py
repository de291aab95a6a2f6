# SPDX-License-Identifier: Apache-2.0
"""Each IP address of a host name is a candidate."""

import _socket
import contextlib
import os
import socket
import subprocess
import threading

import pytest
from helpers import daemon

import holdfast
from holdfast._candidates import Candidate, Candidates

A, B, C = (("192.0.2.1", 1), ("192.0.2.2", 1), ("192.0.2.3", 1))


def resolve_to(monkeypatch: pytest.MonkeyPatch, *addresses: str) -> None:
    peers = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
    monkeypatch.setattr(_socket, "getaddrinfo", lambda *_: [(socket.AF_INET, 0, 0, "", peer) for peer in peers])


def test_the_cycle_visits_each_ip_address_although_the_name_server_rotates_them() -> None:
    candidates, visited = Candidates(["name:1", "other:1"]), []
    for records in ([A, B, C], [B, C, A], [C, A, B], [A, B, C], [B, C, A]):
        candidates.resolved("name:1", records)
        visited.append(candidates.peers_from(candidates.preferred)[:1])
        candidates.avoid(candidates.preferred)
    assert visited == [[A], [B], [C], [], [A]] and len(candidates) == 4


def test_two_failures_at_one_candidate_skip_no_other() -> None:
    candidates = Candidates(["name:1"])
    candidates.resolved("name:1", [A, B, C])
    candidates.reached(candidates.preferred, B)
    for _ in range(2):
        candidates.avoid(Candidate("name:1", B))
    assert candidates.preferred == Candidate("name:1", C)


@pytest.mark.parametrize("call", ["acquire", "acquire_sessionless", "inspect", "observe"])
@pytest.mark.parametrize("first", ["silent", "without a store"])
def test_a_name_moves_on_from_an_ip_address(monkeypatch, tmp_path, key: str, first: str, call: str) -> None:
    with contextlib.ExitStack() as stack:
        if first == "silent":
            address = f"127.0.0.1:{stack.enter_context(socket.create_server(('127.0.0.1', 0))).getsockname()[1]}"
        else:
            store = f"redis+unix://{tmp_path}/missing"
            address = stack.enter_context(daemon(tmp_path, "--listen=127.0.0.1:0", store=store))
        resolve_to(monkeypatch, address, os.environ["HOLDFAST_ADDRESS"])
        client = stack.enter_context(holdfast.Client("locks.test:1"))
        if call == "observe":
            assert next(stack.enter_context(contextlib.closing(client.observe(key)))) is None
        elif call == "acquire_sessionless":  # with a wait, the daemon would queue it until the store returns
            assert client.acquire_sessionless(key, wait=0).held
        else:
            assert getattr(client, call)(key).key == key


def test_attempts_share_a_lookup_that_hangs_and_use_the_last_result(monkeypatch, key: str) -> None:
    resolve_to(monkeypatch, os.environ["HOLDFAST_ADDRESS"])
    lookups, done = [], threading.Event()

    def hang(*_: object) -> None:
        lookups.append(1)
        done.wait()
        raise socket.gaierror

    with holdfast.Client("locks.test:1", connect_timeout=30) as client, contextlib.ExitStack() as stack:
        stack.callback(done.set)
        client.inspect(key)
        monkeypatch.setattr(_socket, "getaddrinfo", hang)
        for _ in range(3):  # each has a connection of its own
            assert next(stack.enter_context(contextlib.closing(client.observe(key)))) is None
        assert lookups == [1]


def test_tls_verifies_the_name_at_each_of_its_ip_addresses(monkeypatch, tmp_path) -> None:
    cert, key = tmp_path / "cert", tmp_path / "key"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=test"
    names = "subjectAltName=DNS:locks.test,IP:127.0.0.1"
    subprocess.run([*request.split(), "-addext", names, "-keyout", key, "-out", cert], check=True)
    with daemon(tmp_path, "--listen=127.0.0.1:0", f"--tls-cert={cert}", f"--tls-key={key}") as address:
        resolve_to(monkeypatch, os.environ["HOLDFAST_ADDRESS"], address)  # the first has no TLS
        with holdfast.Client("locks.test:1", tls_ca=cert, connect_timeout=30) as client:
            assert client.acquire("k").held
        resolve_to(monkeypatch, address)
        with pytest.raises(holdfast.UnavailableError, match="not valid for 'other.test'"):
            holdfast.Client("other.test:1", tls_ca=cert, connect_timeout=4).acquire("k")


def test_a_refusal_is_reported_in_preference_to_an_absence(tmp_path) -> None:
    with daemon(tmp_path, "--listen=127.0.0.1:0", store=f"redis+unix://{tmp_path}/missing") as address:
        absent = [f"unix://{tmp_path}/absent{number}" for number in range(2)]
        client = holdfast.Client([address, *absent], connect_timeout=60)
        client._dialer.retry_period = lambda _: 0  # one round, which ends at an absent daemon
        with client, pytest.raises(holdfast.UnavailableError, match="the store is unreachable"):
            client.inspect("k")
