# SPDX-License-Identifier: Apache-2.0
"""A non-blocking byte stream to a daemon, with or without TLS. Failures are `OSError`s."""

import _socket
import contextlib
import errno
import os
import ssl
import sys
from collections.abc import Sequence
from dataclasses import dataclass

from ._candidates import Peer
from ._loop import Loop, Task
from ._validity import clock

_CHUNK = 65536
_HEAD_START = 0.25  # of one IP address over the next, as in Happy Eyeballs
_NO_SIGPIPE = getattr(_socket, "MSG_NOSIGNAL", 0)


@dataclass(frozen=True)
class Route:
    """How to address and verify a daemon, whichever IP address it is reached at."""

    authority: str
    tls: ssl.SSLContext | None = None
    server_name: bytes = b""


def connect(loop: Loop, peers: Sequence[Peer], deadline: float) -> Task[tuple[_socket.socket, Peer]]:
    """Returns a socket to whichever peer accepts first."""
    untried, pending = list(reversed(peers)), dict[_socket.socket, Peer]()
    failure, next_start = OSError("no address"), 0.0
    try:
        while untried or pending:
            if untried and (not pending or clock() >= next_start):
                peer = untried.pop()
                try:
                    pending[_begin(loop, peer)] = peer
                except OSError as error:
                    failure = error
                    continue
                next_start = clock() + _HEAD_START
            if clock() >= deadline:
                raise TimeoutError("no response")
            yield min(deadline, next_start if untried else deadline) - clock()
            for sock in [sock for sock in pending if sock.fileno() in loop.ready]:
                peer = pending.pop(sock)
                if not (code := sock.getsockopt(_socket.SOL_SOCKET, _socket.SO_ERROR)):
                    return sock, peer
                failure = _socket_error(code)
                loop.close_socket(sock)
        raise failure
    finally:
        for sock in pending:
            loop.close_socket(sock)


def _socket_error(code: int) -> OSError:
    if sys.platform == "win32":  # strerror does not know Winsock's codes
        import ctypes

        return ctypes.WinError(code)
    return OSError(code, os.strerror(code))


def _begin(loop: Loop, address: Peer) -> _socket.socket:
    if isinstance(address, bytes) and not hasattr(_socket, "AF_UNIX"):
        raise OSError("Python has no Unix sockets on this system; use HOST:PORT")
    family = _socket.AF_UNIX if isinstance(address, bytes) else _socket.AF_INET6 if address[2:] else _socket.AF_INET
    sock = loop.open_socket(family)
    try:
        if family in (_socket.AF_INET, _socket.AF_INET6):
            sock.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
            sock.setsockopt(_socket.SOL_SOCKET, _socket.SO_KEEPALIVE, 1)
        if (code := sock.connect_ex(address)) not in (0, errno.EINPROGRESS, getattr(errno, "WSAEWOULDBLOCK", 0)):
            raise _socket_error(code)
    except OSError:
        loop.close_socket(sock)
        raise
    loop.watched[sock.fileno()] = True
    return sock


class Link:
    def __init__(self, loop: Loop, sock: _socket.socket) -> None:
        self._loop, self._socket = loop, sock
        self._unsent = bytearray()
        loop.watched[sock.fileno()] = False

    @property
    def congested(self) -> bool:
        return bool(self._unsent)

    def read(self) -> bytes:
        """Returns what has arrived, if anything."""
        if self._socket.fileno() not in self._loop.ready:
            return b""
        try:
            data = self._socket.recv(_CHUNK)
        except BlockingIOError:
            return b""
        if not data:
            raise ConnectionError("the connection was closed")
        return data

    def write(self, data: bytes | bytearray) -> None:
        """Sends what the socket takes, and keeps the rest for the next call."""
        self._unsent += data
        if self._unsent:
            # After a failure, `read` still delivers the daemon's last words before it reports the end.
            with contextlib.suppress(BlockingIOError, ConnectionError):
                del self._unsent[: self._socket.send(self._unsent, _NO_SIGPIPE)]
            self._loop.watched[self._socket.fileno()] = bool(self._unsent)

    def close(self) -> None:
        if not self._loop.inherited:
            with contextlib.suppress(OSError):
                self._socket.shutdown(_socket.SHUT_RDWR)  # a child that C code forked still has a copy
        self._loop.close_socket(self._socket)


class TlsLink(Link):
    """Encrypts in memory, because gevent and eventlet replace `ssl.SSLSocket` with one that needs their hub."""

    def __init__(self, loop: Loop, sock: _socket.socket, context: ssl.SSLContext, server_name: bytes) -> None:
        super().__init__(loop, sock)
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=server_name)
        self._established = False
        self._plaintext = bytearray()

    def read(self) -> bytes:
        self._incoming.write(super().read())
        data = bytearray()
        try:
            if not self._established:
                self._tls.do_handshake()
                self._established = True
            while chunk := self._tls.read(_CHUNK):
                data += chunk
        except ssl.SSLWantReadError:
            pass
        return bytes(data)

    def write(self, data: bytes | bytearray) -> None:
        self._plaintext += data
        if self._established and self._plaintext:
            del self._plaintext[: self._tls.write(self._plaintext)]
        super().write(self._outgoing.read())
