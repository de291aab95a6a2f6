# SPDX-License-Identifier: Apache-2.0
"""Policy files, and clients that present a token or a certificate."""

import hashlib
import json
import os
import pathlib
import signal

import grpc
from holdfast.v1 import admin_pb2_grpc, lock_pb2, lock_pb2_grpc

from framework.channels import channel_to
from framework.raw_session import RawSession
from framework.requests import Refused, refusal_of
from framework.unary_client import UnaryClient

DENIED = ("PERMISSION_DENIED", "PERMISSION_DENIED")
UNAUTHENTICATED = ("UNAUTHENTICATED", "UNAUTHENTICATED")


def token_of(name):
    return f"secret-token-of-{name}"


def by_token(*names, **quotas):
    """An identity that has the tokens of these names."""
    return {"token-sha256": [hashlib.sha256(token_of(name).encode()).hexdigest() for name in names],
            "quotas": {name.replace("_", "-"): limit for name, limit in quotas.items()}}


def rule(identity, *allow, prefix="", namespace="default"):
    return {"identity": identity, "namespace": namespace, "prefix": prefix, "allow": allow}


class PolicyFile:
    def __init__(self, folder, identities, rules, name="policy.yaml"):
        self.path = pathlib.Path(folder, name)
        self.option = f"--policy={self.path}"
        self.identities, self.rules = identities, rules
        self.write()

    def write(self, text=None):
        new = self.path.with_suffix(".new")
        new.write_text(json.dumps({"identities": self.identities, "rules": self.rules}) if text is None else text)
        os.replace(new, self.path)

    def reload(self, daemon, text=None, says="the policy was reloaded"):
        seen = len(daemon.log.all())
        self.write(text)
        daemon.program.signal(signal.SIGHUP)
        return daemon.log.wait_for(says, after=seen)


class _Bearer(grpc.UnaryUnaryClientInterceptor, grpc.UnaryStreamClientInterceptor, grpc.StreamStreamClientInterceptor):
    def __init__(self, token):
        self._metadata = [("authorization", f"Bearer {token}")]

    def _add(self, proceed, details, request):
        return proceed(details._replace(metadata=self._metadata), request)

    intercept_unary_unary = intercept_unary_stream = intercept_stream_stream = _add


class Caller(UnaryClient):
    """Has the token of `name`. With `ca` it uses TLS; `certificate` is the paths of a certificate and its key."""

    def __init__(self, address, name=None, ca=None, certificate=None):
        if ca is None:
            self.channel = channel_to(address)
        else:
            chain, key = (pathlib.Path(path).read_bytes() for path in certificate) if certificate else (None, None)
            credentials = grpc.ssl_channel_credentials(pathlib.Path(ca).read_bytes(), key, chain)
            self.channel = grpc.secure_channel(
                address, credentials, [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)])
        if name is not None:
            self.channel = grpc.intercept_channel(self.channel, _Bearer(token_of(name)))
        self.stub = lock_pb2_grpc.LockServiceStub(self.channel)
        self.admin = admin_pb2_grpc.AdminServiceStub(self.channel)
        self._sessions = []

    def session(self, **fields):
        self._sessions.append(RawSession(None, channel=self.channel, **fields))
        return self._sessions[-1]

    def watch(self, prefix="", exact=False):
        """The stream, once the watch has begun."""
        stream = self.stub.Watch(lock_pb2.WatchRequest(prefix=prefix, exact=exact), timeout=60)
        next(stream)
        return stream

    def whoami(self):
        return self.call("WhoAmI", lock_pb2.WhoAmIRequest())

    def close(self):
        for session in self._sessions:
            session.close()
        super().close()


def refusal(action, *arguments, **fields):
    """Why the action fails; None if it succeeds."""
    try:
        action(*arguments, **fields)
    except Refused as refused:
        return refused
    except grpc.RpcError as error:
        return refusal_of(error)
    return None


def audit_lines(daemon):
    return [json.loads(line) for line in daemon.log.all() if line.startswith("{") and '"outcome"' in line]
