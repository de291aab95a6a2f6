# SPDX-License-Identifier: Apache-2.0
"""Under a policy, one identity neither sees nor uses what belongs to another."""

import contextlib
import fcntl
import json
import os
import socket
import subprocess

import pytest
from holdfast.v1 import admin_pb2, lock_pb2

from framework.access import (
    DENIED,
    UNAUTHENTICATED,
    Caller,
    PolicyFile,
    audit_lines,
    by_token,
    refusal,
    rule,
    token_of,
)
from framework.cli import HOLDFAST, holdfast
from framework.daemon import BIN, Daemon
from framework.requests import outcome
from framework.waiting import TIMEOUT, until


@pytest.fixture
def policy(folder):
    return PolicyFile(folder, {name: by_token(name) for name in ("ann", "bob")}, [
        rule("ann", "acquire", "inspect", "watch"),
        rule("bob", "acquire", "force-release", prefix="blind/"),
        rule("bob", "acquire", "inspect", "watch", prefix="bob/")])


@pytest.fixture
def daemon(memory, policy):
    with Daemon(memory, policy.option) as running:
        yield running


@pytest.fixture
def ann(daemon):
    with Caller(daemon.address, "ann") as caller:
        yield caller


@pytest.fixture
def bob(daemon):
    with Caller(daemon.address, "bob") as caller:
        yield caller


def test_list_and_watch_show_only_permitted_keys(ann, bob):
    events = bob.watch()
    for key in ("a", "blind/k", "bob", "bob/k"):
        ann.acquire(key)
    assert [state.key for state in bob.list()] == ["bob/k"]
    assert [event.key for event in next(events).events] == ["bob/k"]
    assert len(ann.list()) == 4


def test_history_and_top_show_only_permitted_keys(daemon, ann, bob):
    for key in ("blind/hidden", "bob/k"):
        ann.release(ann.acquire(key, note=f"note of {key}"))
        ann.session(client_name=f"client of {key}").acquire(key)
    history = bob.call("Inspect", lock_pb2.InspectRequest(key="bob/k", history=True))
    assert "note of bob/k" in str(history) and "hidden" not in str(history)
    assert refusal(bob.call, "Inspect", lock_pb2.InspectRequest(key="blind/hidden", history=True)) == DENIED
    top = holdfast(daemon.address, "--json", "top", "--interval=100ms", env={"HOLDFAST_AUTH_TOKEN": token_of("bob")})
    assert "bob/k" in top.stdout and "hidden" not in top.stdout + top.stderr


def test_holders_are_hidden_from_a_caller_that_may_not_inspect(ann, bob):
    for key in ("blind/k", "bob/k"):
        ann.acquire(key, note="private")
    for response in (bob.try_acquire("blind/k"), bob.try_acquire("blind/k", wait=0.05),
                     bob.try_acquire_all(["blind/k", "bob/free"]), bob.session().try_acquire("blind/k")):
        assert outcome(response) != "ACQUIRED" and response.holders_hidden and not response.holders
    assert bob.try_acquire("bob/k").holders[0].note == "private"
    forced = bob.admin.ForceRelease(admin_pb2.ForceReleaseRequest(key="blind/k"))
    assert forced.ended == 1 and not forced.holders


def test_a_deadlock_response_leaves_out_keys_that_the_caller_may_not_inspect(ann, bob):
    anns, bobs = ann.session(), bob.session()
    held_by_ann, held_by_bob = anns.acquire("bob/k"), bobs.acquire("blind/k")
    anns.begin_acquire("blind/k", owner=held_by_ann.owner, wait=30, note="private")
    ann.wait_queue("blind/k", 1)
    response = bobs.try_acquire("bob/k", owner=held_by_bob.owner, wait=30)
    assert outcome(response) == "DEADLOCK"
    assert response.cycle[0].key == "bob/k" and response.cycle[1].ByteSize() == 0


def test_another_identitys_session_and_holds_cannot_be_used(ann, bob):
    session = ann.session()
    hold = session.acquire("bob/k")
    session_id = session.opened.session_id
    assert refusal(bob.acquire, "bob/x", session_id=session_id) == DENIED
    assert refusal(bob.acquire_all, ["bob/x"], session_id=session_id) == DENIED
    assert refusal(bob.renew, hold) == DENIED
    assert refusal(bob.release, hold) == DENIED
    assert refusal(bob.session().release, hold) == DENIED
    assert ann.acquire("bob/x", session_id=session_id).session_id == session_id
    assert ann.release(hold) == 0


def test_a_repeated_command_id_does_not_return_another_identitys_grant(ann, bob):
    same = {"command_id": "one-command-id-for-both"}
    grant = ann.acquire("bob/k", **same)
    assert outcome(bob.try_acquire("bob/k", **same)) == "BUSY"
    assert ann.acquire("bob/k", **same).owner == grant.owner


def test_only_its_own_identity_resumes_a_session_at_any_daemon(redis_server, policy):
    with contextlib.ExitStack() as stack:
        daemons = [stack.enter_context(Daemon(redis_server.url, "--no-grace", policy.option)) for _ in range(2)]
        anns, bobs = ([stack.enter_context(Caller(d.address, name)) for d in daemons] for name in ("ann", "bob"))
        session = anns[0].session(reconnect_grace=30)
        hold = session.acquire("bob/k")
        session.break_off()
        session.ended.result(10)
        assert [refusal(thief.session, resumes=session) for thief in bobs] == [DENIED, DENIED]
        assert [grant.hold_id for grant in anns[1].session(resumes=session).opened.kept] == [hold.hold_id]


@pytest.mark.parametrize("first_has_policy", [False, True])
def test_a_session_moves_between_daemons_with_and_without_a_policy(redis_server, policy, first_has_policy):
    with contextlib.ExitStack() as stack:
        options = [[policy.option], []] if first_has_policy else [[], [policy.option]]
        daemons = [stack.enter_context(Daemon(redis_server.url, "--no-grace", *more)) for more in options]
        first, second = (stack.enter_context(Caller(daemon.address, "ann")) for daemon in daemons)
        session = first.session(reconnect_grace=30)
        session.acquire("k")
        session.break_off()
        session.ended.result(10)
        assert len(second.session(resumes=session).opened.kept) == 1


def own_address():
    """An IPv4 address of this machine that is not loopback."""
    get_interface_address = 0x8915
    with socket.socket() as probe:
        for _, interface in socket.if_nameindex():
            with contextlib.suppress(OSError):
                address = fcntl.ioctl(probe, get_interface_address, interface.encode().ljust(32, b"\0"))[20:24]
                if address[0] != 127:
                    return socket.inet_ntoa(address)
    return pytest.skip("this machine has only loopback")


def test_a_token_in_plaintext_is_refused_beyond_loopback(memory, policy):
    with Daemon(memory, policy.option, listen=f"{own_address()}:0") as daemon, Caller(daemon.address, "ann") as caller:
        refused = refusal(caller.whoami)
        assert refused == UNAUTHENTICATED and "plaintext" in refused.message
        assert "without authentication" not in daemon.log.text()


def test_only_an_open_listener_beyond_loopback_is_warned_of(memory):
    with Daemon(memory, listen=["127.0.0.1:0", f"{own_address()}:0"]) as daemon:
        assert daemon.addresses[1] in daemon.log.wait_for("without authentication")
        assert daemon.log.text().count("without authentication") == 1
        with Caller(daemon.address, "stranger") as caller:
            assert not caller.whoami().has_policy and caller.acquire("k")


@pytest.mark.skipif(os.getuid() != 0, reason="needs root to run as other users")
def test_unix_peers_that_share_a_socket_are_told_apart(memory, folder):
    policy = PolicyFile(folder, {"user": {"unix-user": 4001}, "group": {"unix-group": 5001}}, [])
    os.chmod(folder, 0o755)
    with Daemon(memory, policy.option, listen=f"unix://{folder}/socket") as daemon, open(HOLDFAST, "rb") as program:
        os.chmod(f"{folder}/socket", 0o666)

        def whoami(user, *groups):  # by descriptor, because these users may not be able to enter the build directory
            ran = subprocess.run([f"/proc/self/fd/{program.fileno()}", f"--address={daemon.address}", "whoami"], check=True,
                                 user=user, group=user, extra_groups=groups, pass_fds=[program.fileno()], capture_output=True)
            return ran.stdout.decode().splitlines()[0]

        with Caller(daemon.address) as root:
            assert root.whoami().credential == "uid:0"
            assert [whoami(4001, 5001), whoami(4002, 5001), whoami(4003)] == [
                "user (uid:4001)", "group (gid:5001)", "anonymous (uid:4003)"]
            assert root.whoami().credential == "uid:0"


def test_denials_are_audited_at_a_bounded_rate_and_without_secrets(daemon, ann, bob):
    session = bob.session()
    with session.batched():
        futures = [session.begin_acquire("forbidden") for _ in range(500)]
    assert all(refusal(future.result, 30) == DENIED for future in futures)
    assert all(refusal(bob.admin.ForceRelease, admin_pb2.ForceReleaseRequest(key="k")) == DENIED for _ in range(100))
    assert refusal(ann.acquire, "k", namespace="other") == DENIED
    with Caller(daemon.address, "stranger") as stranger:
        assert refusal(stranger.whoami) == UNAUTHENTICATED

    def of(principal):
        return [line for line in audit_lines(daemon) if line["principal"] == principal]

    until(lambda: sum(int(line.get("count", 1)) for line in of("bob")) == 600, TIMEOUT, "every denial is counted")
    assert len(of("bob")) < 100
    assert {"action": "acquire", "outcome": "denied", "key": "forbidden"}.items() <= of("bob")[0].items()
    until(lambda: len(of("ann")) == len(of("anonymous")) == 1, 10, "the flood hides no other caller")
    assert "127.0.0.1" in of("ann")[0]["peer"] and "secret-token" not in daemon.log.text()


def test_the_cli_takes_tokens_and_explains_denials(daemon, ann, folder):
    with open(f"{folder}/token", "w") as file:
        print(token_of("bob"), file=file)
    as_bob = f"--auth-token-file={folder}/token"
    assert holdfast(daemon.address, as_bob, "run", "bob/k", "--", "true").returncode == 0
    assert "default:bob/*  acquire, inspect, watch" in holdfast(daemon.address, "whoami", as_bob).stdout
    from_variable = holdfast(daemon.address, "--json", "whoami", env={"HOLDFAST_AUTH_TOKEN": token_of("ann")})
    assert json.loads(from_variable.stdout)["rights"] == [
        {"namespace": "default", "prefix": "", "actions": ["acquire", "inspect", "watch"]}]
    explicit = holdfast(daemon.address, "whoami", "--auth-token", token_of("ann"),
                        env={"HOLDFAST_AUTH_TOKEN_FILE": f"{folder}/token"})
    assert "ann" in explicit.stdout and "bob" not in explicit.stdout

    denied = holdfast(daemon.address, as_bob, "run", "k", "--", "echo", "ran")
    assert (denied.returncode, denied.stdout) == (77, "") and "'acquire' on default:k" in denied.stderr
    anonymous = holdfast(daemon.address, "run", "k", "--", "true")
    assert anonymous.returncode == 77 and "--auth-token-file" in anonymous.stderr
    assert holdfast(daemon.address, "ping").returncode == 0

    ann.acquire("blind/k")
    assert "does not let you see who holds it" in holdfast(daemon.address, as_bob, "acquire", "blind/k").stderr
    assert token_of("bob") not in holdfast(daemon.address, "--auth-token", token_of("bob"), "acquire", "bob/k").stdout


def test_an_invalid_policy_is_reported_with_its_line_and_stops_the_start(policy, memory):
    def run(*options):
        return subprocess.run([f"{BIN}/holdfastd", f"--store={memory}", "--listen=127.0.0.1:0", *options],
                              capture_output=True, text=True, timeout=TIMEOUT, check=False)

    assert "valid: 2 identities and 3 rules" in run(policy.option, "--check-policy").stdout
    assert run("--check-policy").returncode == 64
    policy.write("rules:\n  - identity: anonymous\n    namespace: a\n    allow: aquire\n")
    for options in (["--check-policy"], ["--check-config"], []):
        ran = run(policy.option, *options)
        assert ran.returncode == 64 and f"{policy.path}:4: unknown action 'aquire' (did you mean acquire?)" in ran.stderr
