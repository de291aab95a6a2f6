# SPDX-License-Identifier: Apache-2.0
"""Connects to the configured daemons, staying with one until it fails."""

import _socket
import ipaddress
import os
import random
import re
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar
from urllib.parse import unquote, unquote_to_bytes

from . import _host
from ._config import Config
from ._grpc import Connection
from ._link import Link, Peer, Route, TlsLink, connect
from ._loop import Loop, Task
from ._validity import clock
from .errors import HoldfastError, InvalidArgumentError, UnavailableError

T = TypeVar("T")

_HOST_PORT = re.compile(r"([^\s/:]+|\[\S+\]):([0-9]{1,5})")
_UNIX = re.compile("unix://(/.+)")
_TOKEN = re.compile("[!-~]+")
_PRINTABLE = re.compile("[ -~]+")
_jitter = random.SystemRandom()


def backoff(attempt: int) -> float:
    return min(0.025 * (1 << min(attempt, 5)), 0.25) * _jitter.uniform(1, 2)


def _read(name: str, path: str) -> bytes:
    try:
        content = Path(path).read_bytes()
    except OSError as error:
        raise InvalidArgumentError(f"{name}: {error}") from None
    if name.startswith("tls") and b"-----BEGIN" not in content:
        raise InvalidArgumentError(f"{name}: {path} is not a PEM file")
    return content


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return host == "localhost"


def _host_name(name: str) -> bytes:
    """Drops a port and brackets."""
    name = match[1] if (match := _HOST_PORT.fullmatch(name)) else name
    name = unquote(name.strip("[]")) if "%25" in name else name.strip("[]")
    return name.encode("ascii" if name.isascii() else "idna")


def _in_thread(loop: Loop, function: Callable[[], T], deadline: float) -> Task[T]:
    """Keeps a slow name server or file system away from the heartbeats of other sessions."""
    outcome: list[T | Exception] = []

    def run() -> None:
        try:
            outcome.append(function())
        except Exception as error:  # noqa: BLE001
            outcome.append(error)
        loop.wake()

    _host.start_thread(run, ())
    while not outcome:
        if clock() >= deadline:
            raise TimeoutError("the name lookup timed out")
        yield deadline - clock()
    if isinstance(outcome[0], Exception):
        raise outcome[0]
    return outcome[0]


class Dialer:
    """Creating one validates the settings, and neither connects nor starts a thread."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.connected = False  # whether any daemon has ever responded
        self._turn = 0  # selects the address
        self._peers: dict[str, dict[Peer, float]] = {}  # what each address resolved to, and when that last failed
        self._metadata()
        for address in config.addresses:
            self._check(address)

    @property
    def address(self) -> str:
        """Where the next connection goes."""
        return self.config.addresses[self._turn]

    @property
    def round(self) -> int:
        """How many attempts it takes to try every IP address of every name."""
        return len(self.config.addresses) * max([1, *map(len, self._peers.values())])

    @property
    def attempt_timeout(self) -> float:
        """Leaves time for the other addresses if one is silent. It can shrink when a name is resolved."""
        return max(self.config.connect_timeout / self.round, min(self.config.connect_timeout, 1))

    def retry_period(self, wait: float) -> float:
        """Short for a client that has never connected, whose address is probably wrong."""
        return max(wait if self.connected else 0, self.config.connect_timeout)

    def explain(self, error: HoldfastError) -> HoldfastError:
        """Adds what to do if no daemon was ever reached."""
        if self.connected or error.code or not isinstance(error, UnavailableError):
            return error
        return UnavailableError(
            f"no daemon responded at {', '.join(self.config.addresses)}; "
            f"start one with `holdfastd`, or set HOLDFAST_ADDRESS ({error})"
        )

    def connect(self, loop: Loop, deadline: float, like: Connection | None = None) -> Task[Connection]:
        """Makes a new connection, so that a load balancer can pick another daemon. It goes where `like` went."""
        address = like.address if like else self.address
        try:
            route, metadata = yield from _in_thread(loop, lambda: (self._route(address), self._metadata()), deadline)
            known, first = self._peers.get(address, {}), like and like.peer
            failed = self._peers[address] = {peer: known.get(peer, 0) for _, peer in route.targets}
            targets = sorted(route.targets, key=lambda target: (target[1] != first, failed[target[1]]))
            sock, peer = yield from connect(loop, targets, deadline)
            try:
                link = TlsLink(loop, sock, route.tls, route.server_name) if route.tls else Link(loop, sock)
            except BaseException:
                loop.close_socket(sock)
                raise
        except (OSError, ValueError, RuntimeError) as error:  # the files were valid at first, and may be in rotation
            self.avoid(address)
            raise UnavailableError(f"daemon {address}: {error}") from None
        return Connection(link, route, address, peer, metadata)

    def fresh_metadata(self, loop: Loop) -> Task[list[tuple[str, str]] | None]:
        """For one more call on a connection. None if it cannot have changed."""
        if not self.config.token_file:
            return None
        try:
            return (yield from _in_thread(loop, self._metadata, clock() + self.config.connect_timeout))
        except (OSError, ValueError, RuntimeError) as error:
            raise UnavailableError(f"the token file cannot be used: {error}") from None

    def avoid(self, address: str, peer: Peer | None = None) -> None:
        """Moves on to the next address, unless another connection's failure already has. `peer` is then tried last."""
        if peer and peer in self._peers[address]:
            self._peers[address][peer] = clock()
        if self.address == address:
            self._turn = (self._turn + 1) % len(self.config.addresses)

    def _metadata(self) -> list[tuple[str, str]]:
        process = [("holdfast-client-pid", str(os.getpid()))]
        if _TOKEN.fullmatch(host := _socket.gethostname()):
            process.append(("holdfast-client-host", host))
        if _PRINTABLE.fullmatch(name := self.config.name.strip()):
            process.append(("holdfast-client-name", name))
        token, file = self.config.token, self.config.token_file
        if not token and not file:
            return process
        token = (_read("token_file", file).decode("latin-1") if file else token).strip()
        if not _TOKEN.fullmatch(token):
            raise InvalidArgumentError("the bearer token must be one word of printable ASCII")
        return [*process, ("authorization", f"Bearer {token}")]

    def _route(self, address: str) -> Route:
        if unix := _UNIX.fullmatch(address):
            return Route([(_socket.AF_UNIX, unquote_to_bytes(os.fsencode(unix[1])))], "localhost")
        config, port = self.config, int(address.rpartition(":")[2])
        found = _socket.getaddrinfo(_host_name(address), port, 0, _socket.SOCK_STREAM)
        targets: list[tuple[int, Peer]] = [(family, target) for family, _, _, _, target in found]
        if not config.tls_ca:
            return Route(targets, address)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        context.set_alpn_protocols(["h2"])
        context.load_verify_locations(config.tls_ca)
        if config.tls_cert:
            context.load_cert_chain(config.tls_cert, config.tls_key, password="")  # never prompts
        name = config.tls_server_name or address
        return Route(targets, name, context, _host_name(name).partition(b"%")[0].removesuffix(b"."))

    def _check(self, address: str) -> None:
        config = self.config
        if _UNIX.fullmatch(address):
            return
        match = _HOST_PORT.fullmatch(address)
        if not match or not 0 < int(match[2]) < 65536:
            raise InvalidArgumentError(f"address {address!r} is neither HOST:PORT nor unix:///path")
        files = {"tls_ca": config.tls_ca, "tls_key": config.tls_key, "tls_cert": config.tls_cert}
        if (config.tls_cert or config.tls_key) and not all(files.values()):
            raise InvalidArgumentError("mutual TLS requires tls_ca, tls_cert and tls_key")
        if (config.token or config.token_file) and not config.tls_ca and not _is_loopback(match[1]):
            raise InvalidArgumentError(f"a bearer token for {address} requires TLS")
        for name, path in files.items():
            if path:
                _read(name, path)
