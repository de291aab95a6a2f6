# SPDX-License-Identifier: Apache-2.0
"""Connects to the configured daemons, staying with one until it fails."""

import _socket
import contextlib
import ipaddress
import os
import random
import re
import ssl
from collections.abc import Callable
from pathlib import Path
from urllib.parse import unquote, unquote_to_bytes

from . import _host
from ._candidates import Candidate, Candidates
from ._config import Config
from ._grpc import Connection
from ._link import Link, Route, TlsLink, connect
from ._loop import Loop, Task
from ._validity import clock
from .errors import HoldfastError, InvalidArgumentError, UnavailableError

_HOST_PORT = re.compile(r"([^\s/:]+|\[\S+\]):([0-9]{1,5})")
_UNIX = re.compile("unix:(?://|(?!//))(/.+)")
_TOKEN = re.compile("[!-~]+")
_PRINTABLE = re.compile("[ -~]+")
_LOOKUP_WAIT = 0.1  # for a name whose earlier addresses are known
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


class _Background[T]:
    """Runs a function on a thread, which keeps a slow name server or file system away from the heartbeats."""

    def __init__(self, loop: Loop, function: Callable[[], T]) -> None:
        self.outcome: list[T | Exception] = []  # empty while it runs

        def run() -> None:
            try:
                self.outcome.append(function())
            except Exception as error:  # noqa: BLE001
                self.outcome.append(error)
            loop.wake()

        _host.start_thread(run, ())

    def result(self, deadline: float) -> Task[T]:
        while not self.outcome:
            if clock() >= deadline:
                raise TimeoutError("a name lookup or a file read timed out")
            yield deadline - clock()
        if isinstance(self.outcome[0], Exception):
            raise self.outcome[0]
        return self.outcome[0]


class Dialer:
    """Creating one validates the settings, and neither connects nor starts a thread."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.connected = False  # whether any daemon has ever responded
        self.candidates = Candidates(config.addresses)
        self._lookups: dict[tuple[object, str], _Background[None]] = {}  # the latest, by process and address
        self._metadata()
        for address in config.addresses:
            self._check(address)

    @property
    def attempt_timeout(self) -> float:
        """Leaves time for the other addresses if one is silent. It can shrink when a name is resolved."""
        return max(self.config.connect_timeout / len(self.candidates), min(self.config.connect_timeout, 1))

    @property
    def local(self) -> Candidate | None:
        """The first address, if it is on this machine and has alternatives."""
        first, *others = self.config.addresses
        match = _HOST_PORT.fullmatch(first)
        return Candidate(first) if others and (not match or _is_loopback(match[1])) else None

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

    def connect(self, loop: Loop, deadline: float, candidate: Candidate | None = None) -> Task[Connection]:
        """Makes a new connection, so that a load balancer can pick another daemon.

        It goes to the candidate, by default the preferred one, or else to a later IP address of the same name.
        """
        candidate = candidate or self.candidates.preferred
        address = candidate.address
        try:
            yield from self._resolve(loop, candidate, deadline)
            files = _Background(loop, lambda: (self._route(address), self._metadata()))
            route, metadata = yield from files.result(deadline)
            sock, peer = yield from connect(loop, self.candidates.peers_from(candidate), deadline)
            try:
                link = TlsLink(loop, sock, route.tls, route.server_name) if route.tls else Link(loop, sock)
            except BaseException:
                loop.close_socket(sock)
                raise
        except (OSError, ValueError, RuntimeError) as error:  # the files were valid at first, and may be in rotation
            self.candidates.avoid(candidate)
            raise UnavailableError(f"daemon {address}: {error}") from None
        self.candidates.reached(candidate, peer)
        return Connection(link, route, address, peer, metadata)

    def fresh_metadata(self, loop: Loop) -> Task[list[tuple[str, str]] | None]:
        """For one more call on a connection. None if it cannot have changed."""
        if not self.config.token_file:
            return None
        try:
            return (yield from _Background(loop, self._metadata).result(clock() + self.config.connect_timeout))
        except (OSError, ValueError, RuntimeError) as error:
            raise UnavailableError(f"the token file cannot be used: {error}") from None

    def _resolve(self, loop: Loop, candidate: Candidate, deadline: float) -> Task[None]:
        """A lookup cannot be cancelled, so attempts share one. If it is slow or fails, they use the last result."""
        key = _host.process_id(), candidate.address
        if not (lookup := self._lookups.get(key)) or lookup.outcome:
            lookup = self._lookups[key] = _Background(loop, lambda: self._look_up(candidate.address))
        if self.candidates.peers_from(candidate):
            with contextlib.suppress(OSError):
                yield from lookup.result(min(deadline, clock() + _LOOKUP_WAIT))
        else:
            yield from lookup.result(deadline)

    def _look_up(self, address: str) -> None:
        if unix := _UNIX.fullmatch(address):
            self.candidates.resolved(address, [unquote_to_bytes(os.fsencode(unix[1]))])
        else:
            found = _socket.getaddrinfo(_host_name(address), int(address.rpartition(":")[2]), 0, _socket.SOCK_STREAM)
            self.candidates.resolved(address, (peer for *_, peer in found))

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
        config = self.config
        if _UNIX.fullmatch(address):
            return Route("localhost")
        if not config.tls_ca:
            return Route(address)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        context.set_alpn_protocols(["h2"])
        context.load_verify_locations(config.tls_ca)
        if config.tls_cert:
            context.load_cert_chain(config.tls_cert, config.tls_key, password="")  # never prompts
        name = config.tls_server_name or address
        return Route(name, context, _host_name(name).partition(b"%")[0].removesuffix(b"."))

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
