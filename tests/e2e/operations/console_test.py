# SPDX-License-Identifier: Apache-2.0
"""Who may use the console's API, and what it does. tests/console drives the page."""

import base64
import json
import pathlib
import re
import ssl
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

import pytest

from framework.access import Caller, PolicyFile, audit_lines, by_token, rule, token_of
from framework.admin_http import ADMIN, audit_record, fetch
from framework.certificates import Authority, put
from framework.daemon import Daemon
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

JSON = {"Content-Type": "application/json"}
PATHS = ("", "main.js", "api/status", "api/locks", "api/key?key=k", "api/sessions", "api/doctor")


@pytest.fixture
def daemon(memory):
    with Daemon(memory, ADMIN) as running:
        yield running


@pytest.fixture
def policy(folder):
    return PolicyFile(folder, {"root": by_token("root"), "team": by_token("team")},
                      [rule("root", "acquire", "inspect", "force-release"), {"identity": "root", "allow": ["admin"]},
                       rule("team", "inspect", prefix="team/"), rule("team", "force-release", prefix="team/own")])


@pytest.fixture
def own_address():
    """An address of this machine that is not on the loopback interface."""
    routes = pathlib.Path("/proc/net/fib_trie").read_text()
    addresses = [address for address in re.findall(r"([\d.]+)\n\s+/32 host LOCAL", routes) if not address.startswith("127.")]
    return addresses[0] if addresses else pytest.skip("this machine has only loopback addresses")


def bearer(name):
    return {"Authorization": f"Bearer {token_of(name)}"}


def api(daemon, path, headers=None):
    response = fetch(f"{daemon.admin}/api/{path}", headers=headers)
    assert response.status == 200, response.text
    return json.loads(response.text)


def force(daemon, key, headers=None, **fields):
    body = json.dumps({"key": key, "note": "a reason", "immediate": True, **fields})
    return fetch(f"{daemon.admin}/api/force-release", "POST", body, {**JSON, **(headers or {})})


def statuses(url, headers=None):
    return {fetch(f"{url}/{path}", headers=headers).status for path in PATHS}


def test_it_lists_and_releases_the_locks_of_other_daemons(shared_store):
    with Daemon(shared_store, ADMIN, "--no-grace") as daemon, Daemon(shared_store, "--no-grace") as other, \
            UnaryClient(other.address) as client:
        grant = client.acquire("k", note="elsewhere", traceparent="a-trace")
        [lock] = api(daemon, "locks")["locks"]
        assert (lock["key"], lock["holders"][0]["note"], lock["holders"][0]["traceparent"]) == ("k", "elsewhere", "a-trace")
        assert grant.owner not in json.dumps([lock, api(daemon, "key?key=k")])
        assert api(daemon, "locks?search=NOWHERE")["locks"] == []
        assert force(daemon, "k").status == 200
        assert client.inspect("k").free
        assert audit_record(daemon, "force_release")["peer"].startswith("console:127.0.0.1:")


@pytest.mark.parametrize("headers", [
    {"Host": "rebound.example"},
    {"Host": "127.0.0.1.example"},
    {"Host": "localhost.example:7421"},
    {"Origin": "https://other.example"},
    {"Origin": "http://127.0.0.1:1"},
    {"Origin": "null"},
    {"Sec-Fetch-Site": "cross-site"},
    {"X-Forwarded-For": "192.0.2.1"},
    {"X-Forwarded-For": "192.0.2.1", "Authorization": "Bearer there-is-no-policy"},
], ids=str)
def test_other_hosts_origins_and_proxies_are_refused(daemon, client, headers):
    client.acquire("k")
    assert statuses(daemon.admin, headers) == {403}
    assert force(daemon, "k", headers).status == 403
    assert not client.inspect("k").free
    assert fetch(f"{daemon.admin}/metrics", headers=headers).status == 200


def test_a_tunnel_and_a_link_from_another_site_work(daemon):
    assert statuses(daemon.admin, {"Host": "localhost:8080", "Origin": "http://localhost:8080"}) == {200}
    page = fetch(f"{daemon.admin}/", headers={"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"})
    assert page.status == 200 and "frame-ancestors 'none'" in page.headers["Content-Security-Policy"]


def test_bad_input_is_named_and_changes_nothing(daemon, client):
    client.acquire("k")
    for response, named in [
        (force(daemon, "k", note=" "), "reason"),
        (force(daemon, "k", note="n" * 2000), "note"),
        (force(daemon, "k", unknown=1), "JSON"),
        (force(daemon, "k", {"Content-Type": "text/plain"}), "application/json"),
        (force(daemon, ""), "key"),
        (fetch(f"{daemon.admin}/api/force-release", "POST", "[" * 10_000, JSON), "JSON"),
        (fetch(f"{daemon.admin}/api/key?key=k%00%ff"), "key"),
        (fetch(f"{daemon.admin}/api/locks?namespace=UPPER"), "namespace"),
    ]:
        assert response.status == 400 and named in response.text
    assert fetch(f"{daemon.admin}/api/force-release?key=k&note=n").status == 404
    assert not client.inspect("k").free


def test_each_action_is_authorized_like_its_rpc(memory, policy):
    with Daemon(memory, ADMIN, policy.option) as daemon, Caller(daemon.address, "root") as root:
        for key in ("team/own", "team/other", "private", "private-too"):
            root.acquire(key)
        assert statuses(daemon.admin, bearer("root")) == {200}
        assert force(daemon, "private-too", bearer("root")).status == 200
        team = bearer("team")
        assert sorted(lock["key"] for lock in api(daemon, "locks", team)["locks"]) == ["team/other", "team/own"]
        for caller in (team, {}):
            for path in ("key?key=private", "sessions", "doctor", "locks?namespace=other"):
                assert fetch(f"{daemon.admin}/api/{path}", headers=caller).status == 403
            assert force(daemon, "team/other", caller).status == 403
            assert "private" not in json.dumps(api(daemon, "status", caller))
        assert force(daemon, "team/own", team).status == 200
        assert [incident["key"] for incident in api(daemon, "status", team)["incidents"]] == ["team/own"]
        assert [root.inspect(key).free for key in ("team/own", "team/other")] == [True, False]
        assert statuses(daemon.admin, bearer("nobody")) == {401}
        until(lambda: {("team", "ok"), ("team", "denied")} <= {(line["principal"], line["outcome"]) for line in audit_lines(daemon)},
              10, "both are audited")


def test_behind_a_local_proxy_a_token_is_needed(memory, policy):
    with Daemon(memory, ADMIN, policy.option) as daemon:
        proxied = {"Host": "locks.example", "Origin": "https://locks.example", "X-Forwarded-For": "192.0.2.1"}
        assert statuses(daemon.admin, proxied) == {401}
        password = base64.b64encode(f"anyone:{token_of('root')}".encode()).decode()
        assert statuses(daemon.admin, {**proxied, "Authorization": f"Basic {password}"}) == {200}


def test_off_loopback_plain_http_serves_only_metrics_and_probes(memory, policy, own_address):
    for options in ([], [policy.option]):
        with Daemon(memory, f"--admin={own_address}:0", *options) as daemon:
            assert {fetch(f"{daemon.admin}/{path}").status for path in ("metrics", "livez", "startupz", "readyz")} == {200}
            for headers in ({}, {"Host": "localhost"}, bearer("root")):
                assert statuses(daemon.admin, headers) == {403}


def test_https_with_a_token_opens_the_console_and_follows_the_certificate(memory, folder, policy, own_address):
    old, new = Authority(folder, "old"), Authority(folder, "new")
    files = old.issue("daemon", f"IP:{own_address}")

    def status(authority, headers):
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=ssl.create_default_context(cafile=authority.file)))
        try:
            with opener.open(Request(f"{daemon.admin}/api/sessions".replace("http:", "https:"), headers=headers), timeout=20) as response:
                return response.status
        except OSError as error:
            return getattr(error, "code", None)

    options = [f"--admin={own_address}:0", policy.option, f"--tls-cert={files[0]}", f"--tls-key={files[1]}"]
    with Daemon(memory, *options, ready=False) as daemon:
        assert [status(old, headers) for headers in (bearer("root"), bearer("team"), {})] == [200, 403, 401]
        assert fetch(f"{daemon.admin}/livez").status == 200
        for source, target in zip(new.issue("daemon", f"IP:{own_address}"), files, strict=True):
            put(source, target)
        until(lambda: status(new, bearer("root")) == 200, TIMEOUT, "the new certificate is served")
    with Daemon(memory, *options, f"--tls-client-ca={new.file}", ready=False) as daemon:
        assert status(new, bearer("root")) is None
