# SPDX-License-Identifier: Apache-2.0
"""A client's settings."""

import os
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import TypedDict

from ._arguments import Seconds, check_flag, check_names, check_path, check_seconds, check_text
from ._request import LockOptions
from ._validity import DEFAULT_TTL
from .errors import InvalidArgumentError

File = str | os.PathLike[str]


class ClientOptions(TypedDict, total=False):
    """The keyword arguments of a client. A missing one takes the variable or default shown."""

    namespace: str  #: HOLDFAST_NAMESPACE, or the daemon's default.
    name: str  #: Appears in `holdfast sessions`. Default: the program's name.
    #: How long the daemon keeps the locks of a silent client. Default: 10 s. With 0, on a direct connection, a stalled
    #: process keeps its keys until their max hold; that excludes the next two options.
    ttl: Seconds
    #: A broken connection loses the locks and frees their keys at once, so a killed remote client's keys do not wait
    #: for its TTL. In exchange, another owner can start before this one has stopped. Default: off.
    release_on_disconnect: bool
    #: Locks survive a broken connection for this long if it exceeds the TTL. They stay held as long if the process is
    #: killed, even on a direct connection. 0 means `release_on_disconnect`. Default: unset.
    reconnect_grace: Seconds
    #: How long to try to reach a daemon. Once the client has connected, an acquire keeps trying for its
    #: whole wait if that is longer. Default: 5 s.
    connect_timeout: Seconds
    #: A release checks the lock's validity and returns, without waiting for the daemon. This client's later calls
    #: follow it, but another process can find the key busy for one more round trip. Default: off.
    background_release: bool
    max_hold: Seconds  #: The default of a lock's `max_hold`; 0: no limit. Default: the daemon's, 3 minutes.
    #: The default of a lock's `reentrant`. With False, a nested acquire waits unless it names the owner. Default: True.
    reentrant: bool
    tls_ca: File  #: Enables TLS for TCP addresses and verifies the daemon. HOLDFAST_TLS_CA.
    tls_cert: File  #: For mutual TLS, read for each connection. HOLDFAST_TLS_CERT.
    tls_key: File  #: HOLDFAST_TLS_KEY.
    tls_server_name: str  #: The name in the daemon's certificate. HOLDFAST_TLS_SERVER_NAME, or the host.
    token: str  #: A bearer token. Requires TLS, loopback or a Unix socket. HOLDFAST_AUTH_TOKEN.
    token_file: File  #: Overrides `token`, and is read for each stream. HOLDFAST_AUTH_TOKEN_FILE.


def _setting(options: ClientOptions, name: str, default: str) -> object:
    return options.get(name) or default


def _addresses(address: object, default: str) -> list[str]:
    address = address or default or "127.0.0.1:7420"
    listed = address.split(",") if isinstance(address, str) else address
    if isinstance(listed, Iterable) and not isinstance(listed, (bytes, Mapping)):
        addresses = [one.strip() if isinstance(one, str) else "" for one in listed]
        if addresses and all(addresses):
            return addresses
    raise InvalidArgumentError("address must be HOST:PORT or unix:///path, or a list of those")


class Config:
    def __init__(self, address: str | Sequence[str] | None, options: ClientOptions, *, use_env: bool = True) -> None:
        def env(name: str) -> str:
            return os.environ.get(f"HOLDFAST_{name}", "") if use_env else ""

        check_names(options, ClientOptions.__annotations__, "address")
        self.addresses = _addresses(address, env("ADDRESS"))
        self.namespace = check_text("namespace", _setting(options, "namespace", env("NAMESPACE")), 64)
        program = os.path.basename("".join(sys.argv[:1])).encode(errors="replace").decode()
        self.name = check_text("name", _setting(options, "name", f"{program:.29} (Python)"), 128)
        self.ttl = check_seconds("ttl", options.get("ttl", DEFAULT_TTL), 2, 600, or_zero=True)
        self.reconnect_grace = check_seconds("reconnect_grace", options.get("reconnect_grace", 0), 2, 600, or_zero=True)
        self.release_on_disconnect = check_flag("release_on_disconnect", options.get("release_on_disconnect"))
        if self.release_on_disconnect and self.reconnect_grace:
            raise InvalidArgumentError("release_on_disconnect cannot be combined with reconnect_grace")
        self.release_on_disconnect |= "reconnect_grace" in options and not self.reconnect_grace
        if not self.ttl and (self.release_on_disconnect or self.reconnect_grace):
            raise InvalidArgumentError("ttl=0 cannot be combined with release_on_disconnect or reconnect_grace")
        self.connect_timeout = check_seconds("connect_timeout", options.get("connect_timeout", 5))
        if not self.connect_timeout:
            raise InvalidArgumentError("connect_timeout must be positive")
        self.background_release = check_flag("background_release", options.get("background_release"))
        self.lock_defaults = LockOptions(reentrant=check_flag("reentrant", options.get("reentrant", True)))
        if (max_hold := options.get("max_hold")) is not None:
            self.lock_defaults["max_hold"] = check_seconds("max_hold", max_hold)
        self.tls_ca, self.tls_cert, self.tls_key = (
            check_path(name, _setting(options, name, env(name.upper()))) for name in ("tls_ca", "tls_cert", "tls_key")
        )
        server_name = _setting(options, "tls_server_name", env("TLS_SERVER_NAME"))
        self.tls_server_name = check_text("tls_server_name", server_name, 260)
        self.token = check_text("token", _setting(options, "token", ""), 65536)
        self.token_file = check_path("token_file", _setting(options, "token_file", ""))
        if not self.token and not self.token_file:
            self.token, self.token_file = env("AUTH_TOKEN"), env("AUTH_TOKEN_FILE")
