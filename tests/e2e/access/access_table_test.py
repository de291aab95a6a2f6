# SPDX-License-Identifier: Apache-2.0
"""Every identity against every operation, over TLS and a Unix socket. A new RPC or command needs a row."""

import base64
import contextlib
import os
import tempfile
import types

import pytest
from holdfast.v1 import admin_pb2, lock_pb2, requests_pb2, session_pb2

from framework.access import (
    DENIED,
    UNAUTHENTICATED,
    Caller,
    PolicyFile,
    by_token,
    refusal,
    rule,
)
from framework.certificates import Authority
from framework.daemon import Daemon
from framework.requests import duration
from framework.waiting import TIMEOUT

NOBODYS = {"owner": "an-owner-that-holds-nothing", "hold_id": "none"}
ANYONE = None


def handle_of(key):
    """Of a lock that nobody holds."""
    fields = ("default", key, *NOBODYS.values())
    return ".".join(["hf1", "1", *(base64.urlsafe_b64encode(field.encode()).decode().rstrip("=") for field in fields)])


# The right that each needs, and a call of it for a key. An admitted call may still fail for another reason.
RPCS = {
    "Hold": ("acquire", lambda c, key: next(c.stub.Hold(lock_pb2.HoldRequest(key=key), timeout=TIMEOUT))),
    "ReleaseHold": ("acquire", lambda c, key: c.call("ReleaseHold", lock_pb2.ReleaseHoldRequest(handle=handle_of(key)))),
    "Acquire": ("acquire", lambda c, key: c.try_acquire(key, lease=30)),
    "AcquireAll": ("acquire", lambda c, key: c.try_acquire_all(["team/first", key], lease=30)),
    "Renew": ("acquire", lambda c, key: c.call("Renew", requests_pb2.RenewRequest(key=key, **NOBODYS))),
    "Release": ("acquire", lambda c, key: c.call("Release", requests_pb2.ReleaseRequest(key=key, **NOBODYS))),
    "Session": ("acquire", lambda c, key: c.session().try_acquire(key)),
    "Inspect": ("inspect", lambda c, key: c.inspect(key)),
    "CheckToken": ("inspect", lambda c, key: c.call("CheckToken", lock_pb2.CheckTokenRequest(key=key, fencing_token=1))),
    "List": ("inspect", lambda c, key: c.list(key)),
    "Watch": ("watch", lambda c, key: c.watch(key).cancel()),
    "WhoAmI": (ANYONE, lambda c, _: c.whoami()),
    "ForceRelease": ("force-release", lambda c, key: c.admin.ForceRelease(admin_pb2.ForceReleaseRequest(key=key))),
    "ListSessions": ("admin", lambda c, _: list(c.admin.ListSessions(admin_pb2.ListSessionsRequest()))),
    "ListDaemons": ("admin", lambda c, _: c.admin.ListDaemons(admin_pb2.ListDaemonsRequest())),
    "CloseSession": ("admin", lambda c, _: c.admin.CloseSession(admin_pb2.CloseSessionRequest(session_id="none"))),
    # An invalid limit, so that the daemon survives being allowed to drain.
    "Drain": ("admin", lambda c, _: c.admin.Drain(admin_pb2.DrainRequest(limit=duration(-1)))),
    "EndGrace": ("admin", lambda c, _: c.admin.EndGrace(admin_pb2.EndGraceRequest())),
    "Diagnose": ("admin", lambda c, _: c.admin.Diagnose(admin_pb2.DiagnoseRequest())),
}

# The commands of a session's stream that name a key. The others affect only the stream's own session.
COMMANDS = {
    "acquire": lambda s, key: s.try_acquire(key),
    "acquire_all": lambda s, key: s.begin_acquire_all(["team/first", key]).result(TIMEOUT),
    "renew": lambda s, key: s.begin(renew=requests_pb2.RenewRequest(key=key, **NOBODYS)).result(TIMEOUT),
    "release": lambda s, key: s.begin(release=requests_pb2.ReleaseRequest(key=key, **NOBODYS)).result(TIMEOUT),
}
KEYLESS_COMMANDS = {"feed", "cancel", "lost_ack", "ping", "detach"}

RIGHTS = {
    "locker": {"acquire"},
    "reader": {"inspect"},
    "watcher": {"watch"},
    "forcer": {"force-release"},
    "operator": {"admin"},
    "idle": set(),
    "workload": {"acquire", "inspect"},
    "named": {"acquire", "watch"},
    "legacy": {"inspect", "force-release"},
    "local": {"acquire", "admin"},
    "anonymous": set(),
}

# How each caller connects, the identity that it gets, and the error of a denial.
CALLERS = {
    **{f"{name} token over {transport}": ({"transport": transport, "name": name}, name, DENIED)
       for name in ("locker", "reader", "watcher", "forcer", "operator", "idle") for transport in ("tls", "unix")},
    "SPIFFE id": ({"issue": ("w", "URI:spiffe://example.org/ns/team/sa/worker")}, "workload", DENIED),
    "second DNS name": ({"issue": ("n", "DNS:first.example,DNS:named.example")}, "named", DENIED),
    "common name": ({"issue": ("legacy",)}, "legacy", DENIED),
    "token and certificate": ({"issue": ("legacy",), "name": "watcher"}, "watcher", DENIED),
    "peer credentials": ({"transport": "unix"}, "local", DENIED),
    "unlisted SPIFFE id": ({"issue": ("u", "URI:spiffe://example.org/ns/team2/sa/worker")}, "anonymous", DENIED),
    "DNS name that looks like a SPIFFE id": ({"issue": ("d", "DNS:spiffe://example.org/ns/team/x")}, "anonymous", DENIED),
    "common name next to an alternative name": ({"issue": ("named.example", "DNS:x.example")}, "anonymous", DENIED),
    "no credentials": ({}, "anonymous", UNAUTHENTICATED),
    "unknown token over tls": ({"name": "stranger"}, None, UNAUTHENTICATED),
    "unknown token over unix": ({"transport": "unix", "name": "stranger"}, None, UNAUTHENTICATED),
}


@pytest.fixture(scope="module")
def site():
    with tempfile.TemporaryDirectory(prefix="holdfast-") as folder:
        authority = Authority(folder)
        certificate, key = authority.issue("daemon", "IP:127.0.0.1")
        identities = {name: by_token(name) for name in ("locker", "reader", "watcher", "forcer", "operator", "idle")}
        identities |= {"workload": {"certificate": "spiffe://example.org/ns/team/*"},
                       "named": {"certificate": "named.example"}, "legacy": {"certificate": "CN=legacy"},
                       "local": {"unix-user": os.getuid()}}
        rules = [{"identity": name, "allow": right} if right == "admin" else rule(name, right, prefix="team/")
                 for name, rights in RIGHTS.items() for right in rights]
        options = [PolicyFile(folder, identities, rules).option, f"--tls-cert={certificate}", f"--tls-key={key}",
                   f"--tls-client-ca={authority.file}", "--tls-client-auth=optional"]
        with Daemon(f"memory:{folder}/state", *options, listen=[f"unix://{folder}/socket", "127.0.0.1:0"]) as daemon:
            yield types.SimpleNamespace(authority=authority, unix=daemon.addresses[0], tls=daemon.addresses[1])


def connect(site, transport="tls", name=None, issue=None):
    if transport == "unix":
        return Caller(site.unix, name)
    return Caller(site.tls, name, site.authority.file, issue and site.authority.issue(*issue))


def denial(action, *arguments):
    refused = refusal(action, *arguments)
    assert refused is None or refused.code not in ("UNAVAILABLE", "UNKNOWN", "INTERNAL"), refused
    return (refused.code, refused.reason) if refused in (DENIED, UNAUTHENTICATED) else None


def test_every_rpc_and_command_has_a_row():
    services = [*lock_pb2.DESCRIPTOR.services_by_name.values(), *admin_pb2.DESCRIPTOR.services_by_name.values()]
    assert {method.name for service in services for method in service.methods} == set(RPCS)
    commands = session_pb2.SessionCommand.DESCRIPTOR.oneofs_by_name["command"].fields
    assert {field.name for field in commands} == set(COMMANDS) | KEYLESS_COMMANDS


@pytest.mark.parametrize("who", CALLERS)
def test_a_caller_can_do_exactly_what_its_identity_may(site, who):
    how, identity, error = CALLERS[who]
    seen, expected = {}, {}
    with contextlib.closing(connect(site, **how)) as caller:
        if identity is not None:
            assert caller.whoami().principal == identity
        for key in ("team/k", "other/k"):
            for rpc, (right, call) in RPCS.items():
                has_right = right in RIGHTS.get(identity, ()) and (right == "admin" or key == "team/k")
                allowed = identity is not None and (right is ANYONE or has_right)
                seen[rpc, key], expected[rpc, key] = denial(call, caller, key), None if allowed else error
            if "acquire" in RIGHTS.get(identity, ()):
                session = caller.session()
                for command, send in COMMANDS.items():
                    seen[command, key], expected[command, key] = denial(send, session, key), None if key == "team/k" else error
    assert seen == expected


def test_a_right_ends_at_its_namespace(site):
    with connect(site, name="locker") as caller:
        refused = refusal(caller.acquire, "team/k", namespace="other")
    assert (refused, refused.field) == (DENIED, "acquire")
    assert "other:team/k" in refused.message and "locker" in refused.message


def test_a_certificate_of_another_authority_is_refused_even_if_certificates_are_optional(site, folder):
    forged = Authority(folder).issue("legacy")
    with Caller(site.tls, ca=site.authority.file, certificate=forged) as caller:
        assert refusal(caller.inspect, "team/k").code == "UNAVAILABLE"
