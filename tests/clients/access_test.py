# SPDX-License-Identifier: Apache-2.0
"""Each library against a daemon with a policy."""

import pathlib

import pytest

from framework.access import PolicyFile, by_token, rule, token_of
from framework.daemon import Daemon


@pytest.fixture
def policy(folder):
    return PolicyFile(folder, {"ann": by_token("ann", holds=2), "viewer": by_token("viewer"), "none": by_token("none", sessions=0)},
                      [rule(["ann", "none"], "acquire", prefix="ann/"), rule("viewer", "inspect", "watch", prefix="ann/")])


@pytest.fixture
def daemon(stack, folder, policy):
    return stack.enter_context(Daemon(f"memory:{folder}/state", policy.option))


def test_denials_and_quotas_are_errors_of_their_own(connect, daemon):
    client = connect(daemon.address, token=token_of("ann"))
    client.call("acquire", "ann/a")
    denied = client.start("acquire", "other", wait_ms=60_000).result(20)
    assert denied["error"] == "permission_denied" and "default:other" in denied["message"]
    assert client.error("acquire", "ann/a", lock="again") == "busy"
    client.call("acquire", "ann/b")
    exhausted = client.start("acquire", "ann/c", wait_ms=60_000).result(20)
    assert exhausted["error"] == "resource_exhausted" and "'holds'" in exhausted["message"]
    assert client.call("check", "ann/a")["held"]
    client.call("release", "ann/a")
    client.call("acquire", "ann/c")


@pytest.mark.parametrize(("options", "error"), [
    ({}, "unauthenticated"), ({"token": "unknown"}, "unauthenticated"),
    ({"token": token_of("viewer")}, "permission_denied"), ({"token": token_of("none")}, "resource_exhausted")])
def test_a_refused_session_fails_the_acquire_at_once(connect, daemon, options, error):
    assert connect(daemon.address, **options).start("acquire", "ann/a", wait_ms=60_000).result(20)["error"] == error


def test_observing_needs_its_own_rights(connect, daemon):
    candidate = connect(daemon.address, token=token_of("ann"))
    candidate.call("campaign", "ann/e", value="a")
    assert connect(daemon.address, token=token_of("viewer")).call("observe", "ann/e", until="a")["values"] == ["a"]
    assert candidate.start("observe", "ann/e", until="a").result(20)["error"] == "permission_denied"


@pytest.mark.parametrize("options", [{}, {"release_on_disconnect": True}, {"reconnect_grace_ms": 30_000}],
                         ids=["default", "release on disconnect", "grace"])
def test_a_token_file_rotates(connect, daemon, policy, folder, options):
    survives = "release_on_disconnect" not in options
    token = pathlib.Path(folder, "token")
    token.write_text(token_of("ann") + "\n")
    client = connect(daemon.address, token_file=str(token), **options)
    client.call("acquire", "ann/a")
    token.write_text(token_of("new") + "\n")
    policy.identities["ann"] = by_token("new")
    policy.reload(daemon)
    if not survives:
        assert client.call("await_loss", "ann/a")["reason"] == "SESSION_CLOSED"
    client.call("acquire", "ann/b", wait_ms=20_000)
    assert client.call("check", "ann/a")["held"] == survives


def test_a_revoked_right_is_a_loss(connect, daemon, policy):
    client = connect(daemon.address, token=token_of("ann"))
    client.call("acquire", "ann/a")
    policy.rules = []
    policy.reload(daemon)
    assert client.call("await_loss", "ann/a")["reason"] == "FORCED"
