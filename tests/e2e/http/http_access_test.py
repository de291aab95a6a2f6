# SPDX-License-Identifier: Apache-2.0
"""The HTTP API keeps web pages out, and applies TLS and the policy as gRPC does."""

import json
import os
import signal
import ssl
from contextlib import ExitStack

import pytest

from framework.access import Caller, PolicyFile, audit_lines, by_token, rule, token_of
from framework.certificates import Authority, put
from framework.http_api import Api, Json, is_asleep
from framework.waiting import TIMEOUT, readable, until

OK = (200, None)
DENIED = (403, "PERMISSION_DENIED")
UNAUTHENTICATED = (401, "UNAUTHENTICATED")


def bearer(name: str) -> Json:
    return {"Authorization": f"Bearer {token_of(name)}"}


def over_tls(stack: ExitStack, api: Api, authority: Authority, certificate: tuple[str, str] | None = None) -> Api:
    context = ssl.create_default_context(cafile=authority.file)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
    if certificate:
        context.load_cert_chain(*certificate)
    return Api(stack, api.daemon, context)


def test_a_web_page_cannot_take_a_lock(stack: ExitStack, memory: str) -> None:
    api = Api.start(stack, memory)
    rebound = {"Host": "site.example", "Origin": "http://site.example"}
    for headers in (rebound, {"Origin": "http://site.example"}, {"Origin": "null"}, {"Sec-Fetch-Site": "cross-site"},
                    {"Host": "127.0.0.1.site.example"}, {"Host": "site.example", **bearer("no policy")}):
        assert api.post("acquire", headers, key="k").outcome == api.send("lock?key=k", None, headers).wait().outcome == DENIED
    for kind in (None, "text/plain", "text/plain; application/json", "application/x-www-form-urlencoded"):
        assert api.post("acquire", {"Content-Type": kind}, key="k").outcome[0] == 415
    assert api.post("acquire", {"Content-Type": "Application/JSON; charset=utf-8"}, key="k").outcome == OK
    proxied = Api.start(stack, f"{memory}2", "--behind-proxy")
    assert [proxied.post("acquire", headers, key="k").outcome for headers in (rebound, {"Host": "locks.example"})] == [DENIED, OK]


def test_the_policy_applies_and_is_audited(stack: ExitStack, memory: str, folder: str) -> None:
    policy = PolicyFile(folder, {"a": by_token("a", holds=1), "b": by_token("b")}, [rule(name, "acquire", prefix="k") for name in "ab"])
    api = Api.start(stack, memory, policy.option)
    retry = {"Idempotency-Key": "the same value for both identities"}
    hold = api.post("hold", bearer("a") | retry, key="k")
    for name in ("acquire", "hold"):
        assert api.post(name, key="k").outcome == api.post(name, bearer("c"), key="k").outcome == UNAUTHENTICATED
        assert api.post(name, bearer("b"), key=name).outcome == DENIED
        assert api.post(name, bearer("a"), key="k2").outcome == (429, "LIMIT_REACHED")
        assert api.post(name, bearer("b") | retry, key="k").body.items() >= {"holders": [], "holders_hidden": True}.items()
    assert api.release(hold, bearer("b")) == api.send("lock?key=k", None, bearer("a")).wait().outcome == DENIED
    until(lambda: any(line["principal"] == "b" for line in audit_lines(api.daemon)), TIMEOUT, "the denial is audited")
    policy.rules.pop(0)
    policy.reload(api.daemon)
    assert hold.event()["reason"] == "FORCED"


def test_a_force_release_needs_its_right_and_is_audited(stack: ExitStack, memory: str, folder: str) -> None:
    policy = PolicyFile(folder, {name: by_token(name) for name in ("app", "operator")}, [rule("app", "acquire"), rule("operator", "force-release", prefix="k")])
    api = Api.start(stack, memory, policy.option)
    hold = api.post("hold", bearer("app"), key="k")
    assert api.post("force-release", key="k").outcome == UNAUTHENTICATED
    assert api.post("force-release", bearer("app"), key="k").outcome == api.post("force-release", bearer("operator"), key="other").outcome == DENIED
    assert api.post("force-release", bearer("operator"), key="k", hold_id="another").body["ended"] == 0
    forced = api.post("force-release", bearer("operator"), key="k", note="stuck").body
    assert (forced["ended"], forced["overlap_possible"], forced["holders"]) == (1, False, []), "only the right to inspect shows holders"
    assert hold.event()["reason"] == "FORCED" and api.post("acquire", bearer("app"), key="k").outcome == (409, "BUSY")
    assert api.post("force-release", bearer("operator"), key="k", immediate=True).body["overlap_possible"]
    assert api.post("acquire", bearer("app"), key="k").outcome == OK
    record = json.loads(api.daemon.log.wait_for('"reason":"stuck"'))
    assert record.items() >= {"level": "audit", "action": "force_release", "principal": "operator", "outcome": "ok", "key": "k", "holds_ended": "1"}.items()
    assert [line["outcome"] for line in audit_lines(api.daemon) if line["principal"] == "app"] == ["denied"]


def test_the_health_check_needs_no_token(stack: ExitStack, memory: str, folder: str) -> None:
    api = Api.start(stack, memory, PolicyFile(folder, {"a": by_token("a")}, [rule("a", "acquire")]).option)
    assert api.send("health", None, {"Host": "locks.example"}).wait().body == {"healthy": True}


@pytest.mark.timed
def test_an_unfinished_handshake_takes_no_cpu_and_can_go_on(stack: ExitStack, memory: str, folder: str) -> None:
    authority = Authority(folder)
    chain, key = authority.issue("daemon", "DNS:localhost")
    api = Api.start(stack, memory, f"--tls-cert={chain}", f"--tls-key={key}", listen=f"unix://{folder}/grpc")
    connection = over_tls(stack, api, authority).connect(handshake=False)
    connection.setblocking(False)
    api.daemon.program.stop()  # so that the handshake cannot end in one call
    with pytest.raises(ssl.SSLWantReadError):
        connection.do_handshake()
    api.daemon.program.go_on()
    assert readable([connection], TIMEOUT)
    until(lambda: all(is_asleep(api.daemon) for _ in range(20)), 4, "no thread spins")
    connection.settimeout(TIMEOUT)
    connection.do_handshake()
    assert api.post("acquire", over=connection, key="k").outcome == OK


def test_tls_responses_end_with_close_notify(stack: ExitStack, memory: str, folder: str) -> None:
    authority = Authority(folder)
    chain, key = authority.issue("daemon", "DNS:localhost")
    api = over_tls(stack, Api.start(stack, memory, f"--tls-cert={chain}", f"--tls-key={key}", listen=f"unix://{folder}/grpc"), authority)
    for headers in ({"Connection": "close"}, {}):
        hold = api.post("hold", headers, key="k")
        assert api.release(hold) == OK and hold.event() == {"event": "released"}
        assert hold.response.read() == hold.socket.recv(1) == b""
    refused = api.send("acquire", b"", {"Content-Length": 10**6}).wait()
    assert (refused.outcome[0], refused.socket.recv(1)) == (413, b"")


def test_a_unix_socket_identifies_its_user(stack: ExitStack, memory: str, folder: str) -> None:
    policy = PolicyFile(folder, {"me": {"unix-user": os.getuid()}}, [rule("me", "acquire", "inspect")])
    api = Api.start(stack, memory, policy.option, f"--http=unix://{folder}/http")
    assert api.post("hold", {"Host": "holdfast"}, key="k").outcome == OK
    assert api.lock("k")["holders"][0]["client"].items() >= {"principal": "me", "pid": os.getpid()}.items()


def test_certificates_give_the_same_identity_as_over_grpc(stack: ExitStack, memory: str, folder: str) -> None:
    authority = Authority(folder)
    chain, key = authority.issue("daemon", "DNS:localhost,IP:127.0.0.1")
    api = Api.start(stack, memory, f"--tls-cert={chain}", f"--tls-key={key}", f"--tls-client-ca={authority.file}",
                    listen=[f"unix://{folder}/grpc", "127.0.0.1:0"])
    for name, alternative in [("Shop, Inc", ""), ("a\\\\b", ""), ("u", "URI:spiffe://example.org/a"), ("d", "DNS:a.example"), ("i", "IP:127.0.0.2")]:
        certificate = authority.issue(name, alternative)
        client = over_tls(stack, api, authority, certificate)
        assert client.post("hold", key=name).outcome == OK
        with Caller(api.daemon.addresses[1], ca=authority.file, certificate=certificate) as grpc:
            assert client.lock(name)["holders"][0]["client"]["principal"] == grpc.whoami().principal
    assert client.send("acquire", b" " * 20_000).wait().outcome[0] == 413
    for untrusted in (None, Authority(folder, "other").issue("u")):
        assert over_tls(stack, api, authority, untrusted).post("acquire", key="k").outcome == UNAUTHENTICATED


def test_a_new_certificate_is_served_without_dropping_holds(stack: ExitStack, memory: str, folder: str) -> None:
    old, new = Authority(folder, "old"), Authority(folder, "new")
    files = old.issue("daemon", "DNS:localhost")
    api = Api.start(stack, memory, f"--tls-cert={files[0]}", f"--tls-key={files[1]}", listen=f"unix://{folder}/grpc")
    hold = over_tls(stack, api, old).post("hold", key="k")
    for source, target in zip(new.issue("daemon", "DNS:localhost"), files, strict=True):
        put(source, target)
    api.daemon.program.signal(signal.SIGHUP)
    client = over_tls(stack, api, new)

    def has_reloaded() -> bool:
        try:
            return not client.lock("k")["free"]
        except ssl.SSLCertVerificationError:
            return False

    until(has_reloaded, TIMEOUT, "the new certificate is served")
    waiter = client.begin("hold", key="k", wait="1m")
    client.wait_queue("k", 1)
    waiter.close()
    client.wait_queue("k", 0)
    assert client.release(hold) == OK and hold.event() == {"event": "released"}
