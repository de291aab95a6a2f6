# SPDX-License-Identifier: Apache-2.0
"""Connects to the configured daemons, staying with one until it fails."""

import contextlib
import ipaddress
import random
import re
from collections.abc import Iterator
from pathlib import Path

import grpc

from ._config import Config, File
from ._status import rpc_error
from .errors import HoldfastError, InvalidArgumentError, UnavailableError

SERVICE = "/holdfast.v1.LockService"
_CHANNEL_OPTIONS: dict[str, int | str] = {
    "grpc.enable_http_proxy": 0,
    "grpc.enable_retries": 0,
    "grpc.http2.bdp_probe": 0,
    "grpc.max_receive_message_length": 64 << 20,
    "grpc.use_local_subchannel_pool": 1,  # never share a connection, least of all a parent process's
}
_jitter = random.SystemRandom()


def backoff(attempt: int) -> float:
    return min(0.025 * (1 << min(attempt, 5)), 0.5) * _jitter.uniform(1, 2)


def _read(name: str, path: File) -> bytes:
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


class Dialer:
    """Creating one validates the settings without starting gRPC, so that the process can still fork cheaply."""

    def __init__(self, config: Config) -> None:
        self.config = config
        self.connected = False  # whether any daemon has ever responded
        self._failures = 0  # selects the address
        self.metadata()
        for address in config.addresses:
            self._tls_files(address)

    def retry_period(self, wait: float) -> float:
        """Short for a client that has never connected, whose address is probably wrong."""
        return max(wait if self.connected else 0, self.config.connect_timeout)

    def metadata(self) -> tuple[tuple[str, str], ...]:
        token, file = self.config.token, self.config.token_file
        if not token and not file:
            return ()
        token = (_read("token_file", file).decode("latin-1") if file else token).strip()
        if not re.fullmatch("[!-~]+", token):
            raise InvalidArgumentError("the bearer token must be one word of printable ASCII")
        return (("authorization", f"Bearer {token}"),)

    @contextlib.contextmanager
    def connect(self) -> Iterator[grpc.Channel]:
        """Makes a new connection, so that a load balancer can pick another daemon each time."""
        turn = self._failures
        address = self.config.addresses[turn % len(self.config.addresses)]
        try:
            with self._channel(address) as channel:
                yield channel
        except (grpc.RpcError, HoldfastError) as error:
            self._failures = turn + 1
            if isinstance(error, grpc.RpcError):
                raise rpc_error(error, address) from None
            if isinstance(error, InvalidArgumentError):  # the files were valid at first, and may be in rotation
                raise UnavailableError(str(error)) from None
            raise

    def _channel(self, address: str) -> grpc.Channel:
        options = list(_CHANNEL_OPTIONS.items())
        if not (files := self._tls_files(address)):
            return grpc.insecure_channel(address, options)
        if self.config.tls_server_name:
            options.append(("grpc.ssl_target_name_override", self.config.tls_server_name))
        return grpc.secure_channel(address, grpc.ssl_channel_credentials(*files), options)

    def _tls_files(self, address: str) -> list[bytes]:
        config = self.config
        if re.fullmatch("unix:///.+", address):
            return []
        match = re.fullmatch(r"([^\s/:]+|\[\S+\]):([0-9]{1,5})", address)
        if not match or not 0 < int(match[2]) < 65536:
            raise InvalidArgumentError(f"address {address!r} is neither HOST:PORT nor unix:///path")
        files = {"tls_ca": config.tls_ca, "tls_key": config.tls_key, "tls_cert": config.tls_cert}
        if (config.tls_cert or config.tls_key) and not all(files.values()):
            raise InvalidArgumentError("mutual TLS requires tls_ca, tls_cert and tls_key")
        if (config.token or config.token_file) and not config.tls_ca and not _is_loopback(match[1]):
            raise InvalidArgumentError(f"a bearer token for {address} requires TLS")
        return [_read(name, path) for name, path in files.items() if path]
