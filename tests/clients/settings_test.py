# SPDX-License-Identifier: Apache-2.0
"""Settings that a library must accept, refuse or warn about."""

import pathlib

import pytest

from daemon_calls import state
from drivers import Client
from framework.access import PolicyFile, by_token, rule, token_of
from framework.certificates import Authority
from framework.daemon import Daemon
from framework.ports import has_ipv6
from framework.waiting import TIMEOUT, stays, until


def test_release_on_disconnect_excludes_a_reconnect_grace(driver, daemon):
    options = {"release_on_disconnect": True, "reconnect_grace_ms": 5000}
    assert Client(driver).error("connect", addresses=[daemon.address], **options) == "invalid_argument"


@pytest.mark.windows
def test_a_tls_name_may_end_with_a_dot(connect, stack, folder):
    authority = Authority(folder)
    cert, key = authority.issue("daemon", "DNS:locks.test")
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", f"--tls-cert={cert}", f"--tls-key={key}", ready=False))
    assert connect(daemon.address, tls_ca=authority.file, tls_server_name="locks.test.").error("acquire", "k") is None


@pytest.mark.windows
@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]"])
def test_a_certificate_may_name_only_an_ip_address(connect, stack, folder, host):
    if host == "[::1]" and not has_ipv6():
        pytest.skip("no IPv6")
    authority, ip = Authority(folder), host.strip("[]")

    def serve(name, certified):
        cert, key = authority.issue(name, f"IP:{certified}")
        options = (f"memory:{folder}/{name}", f"--tls-cert={cert}", f"--tls-key={key}")
        return stack.enter_context(Daemon(*options, listen=f"{host}:0", ready=False)).address

    own, other = serve("own", ip), serve("other", "127.0.0.2")
    assert connect(own, tls_ca=authority.file).error("acquire", "k") is None
    assert connect(other, tls_ca=authority.file, tls_server_name="127.0.0.2").error("acquire", "k") is None
    assert connect(other, tls_ca=authority.file, connect_timeout_ms=500).error("acquire", "j") == "unavailable"
    assert connect(own, tls_ca=authority.file, tls_server_name="127.0.0.2", connect_timeout_ms=500).error("acquire", "j") == "unavailable"


def test_a_leader_loop_and_its_term_outlast_an_empty_token_file(connect, stack, folder):
    policy = PolicyFile(folder, {"ann": by_token("ann")}, [rule("ann", "acquire", prefix="e")])
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", policy.option))
    token = pathlib.Path(folder, "token")
    token.write_text(token_of("ann"))
    client = connect(daemon.address, token_file=str(token), connect_timeout_ms=1000)
    token.write_text("")
    daemon.restart()  # the client may have connected already
    loop = client.start("lead", "e", value="a")
    stays(lambda: not loop.done() and not client.call("term", "e")["started"], 2, "the loop waits for a token")
    token.write_text(token_of("ann"))
    until(lambda: client.call("term", "e")["running"], TIMEOUT, "the term begins")
    token.write_text("")
    daemon.restart()
    stays(lambda: not client.call("term", "e")["stopping"], 1, "the resume waits for a token")
    token.write_text(token_of("ann"))
    client.call("acquire", "e/resumed", wait_ms=20_000)
    client.call("finish", "e")
    assert "error" not in loop.result(TIMEOUT) and client.call("term", "e")["started"] == 1


def max_hold_warnings(driver):
    return [line for line in driver.log.read_text().splitlines() if "max hold" in line]


def test_a_lease_above_the_default_max_hold_gets_one_warning(own_driver, stack, folder):
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", "--default-max-hold=20s"))
    client = own_driver.connect(daemon.address)
    client.call("acquire", "default-lease")
    client.call("acquire", "unlimited", lease_ms=60_000, max_hold_ms=0)
    for key in ("first-key", "second-key"):
        client.call("acquire", key, lease_ms=60_000)
    assert "first-key" in until(lambda: max_hold_warnings(own_driver), TIMEOUT, "the warning")[0]
    stays(lambda: len(max_hold_warnings(own_driver)) == 1, 0.5, "there is one warning")


def test_four_fifths_of_the_default_max_hold_get_one_warning(own_driver, stack, folder):
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", "--default-max-hold=15s"))
    client = own_driver.connect(daemon.address)
    client.call("acquire", "released")  # first, because a new process is slow
    client.call("release", "released")
    client.call("acquire", "chosen", max_hold_ms=15000)
    for key in ("surprised-1", "surprised-2"):
        client.call("acquire", key)
    until(lambda: max_hold_warnings(own_driver), TIMEOUT, "the warning")
    assert state(daemon, "surprised-1").holders[0].held_for.seconds >= 10
    for key in ("chosen", "surprised-1", "surprised-2"):
        client.call("release", key)  # there was still time
    (warning,) = max_hold_warnings(own_driver)
    assert "surprised-" in warning


@pytest.mark.rows("Max hold")
@pytest.mark.parametrize("max_hold_s", [7, 0])
def test_a_clients_max_hold_is_the_default_of_its_locks(connect, fake, max_hold_s):
    daemon = fake()
    client = connect(daemon.address, max_hold_ms=max_hold_s * 1000)
    client.call("acquire", "default")
    client.call("acquire", "own", max_hold_ms=9000)
    client.call("campaign", "election", value="a")
    client.call("acquire_sessionless", "sessionless")
    requests = [*(one for call in daemon.called("Session") for one in call.commands("acquire")), *daemon.called("Acquire")[0].requests]
    assert {request.key: request.max_hold.seconds for request in requests if request.HasField("max_hold")} == {
        "default": max_hold_s, "own": 9, "election": 0, "sessionless": max_hold_s}


def test_a_session_that_is_too_large_to_move_gets_one_warning(own_driver, fake):
    def warnings():
        return [line for line in own_driver.log.read_text().splitlines() if "4,096" in line]

    client = own_driver.connect(fake().address, ttl_ms=60_000)
    for lock in range(256):
        client.call("acquire", *(f"{lock}/{key}" for key in range(16)))
    stays(lambda: not warnings(), 0.3, "4,096 holds can move")
    for key in ("one more", "another"):
        client.call("acquire", key)
    until(warnings, TIMEOUT, "the warning")
    stays(lambda: len(warnings()) == 1, 0.3, "there is one warning")


@pytest.mark.rows("Address")
def test_a_unix_address_may_have_a_single_slash(connect, fake, folder):
    daemon = fake(f"unix://{folder}/socket")
    client = connect(f"unix:{folder}/socket")
    client.call("acquire", "k")
    assert not client.call("inspect", "k")["locked"]
    assert daemon.stream_of("k").open.process.socket_inode == pathlib.Path(folder, "socket").stat().st_ino
