# SPDX-License-Identifier: Apache-2.0
"""A client that makes calls and takes none of their answers, which gRPC's own libraries never do.

HTTP/2 (RFC 9113) by hand: its streams' windows are closed, so that the daemon has to keep every answer.
"""

import socket

from framework.waiting import TIMEOUT

_DATA, _HEADERS, _RST_STREAM, _SETTINGS, _WINDOW_UPDATE = 0, 1, 3, 4, 8
_END_STREAM, _END_HEADERS = 1, 4
_INITIAL_WINDOW_SIZE = 4
_WIDE = 1 << 30
_CANCEL = (8).to_bytes(4, "big")


def _frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def _header(name, value):
    """A literal that is neither compressed nor remembered."""
    return b"\0" + b"".join(bytes([len(text)]) + text.encode() for text in (name, value))


def _connection(address):
    if not address.startswith("unix://"):
        host, port = address.rsplit(":", 1)
        return socket.create_connection((host, int(port)), timeout=TIMEOUT)
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(address.removeprefix("unix://"))
    return connection


class DeafClient:
    """With `wide` windows answers are sent, and fill the connection, as to a process that stands still."""

    def __init__(self, address, wide=False):
        self._socket = _connection(address)
        self._next_stream = 1
        window = _INITIAL_WINDOW_SIZE.to_bytes(2, "big") + (_WIDE if wide else 0).to_bytes(4, "big")
        beginning = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + _frame(_SETTINGS, 0, 0, window)
        self._socket.sendall(beginning + (_frame(_WINDOW_UPDATE, 0, 0, _WIDE.to_bytes(4, "big")) if wide else b""))

    def _beginning(self, method):
        """The next stream's number, and the frame that begins it."""
        stream, self._next_stream = self._next_stream, self._next_stream + 2
        headers = b"".join(_header(*pair) for pair in (
            (":method", "POST"), (":scheme", "http"), (":path", f"/holdfast.v1.LockService/{method}"),
            (":authority", "daemon"), ("content-type", "application/grpc"), ("te", "trailers")))
        return stream, _frame(_HEADERS, _END_HEADERS, stream, headers)

    def call(self, method, request, more=False):
        """`more`: the client's side stays open."""
        message = request.SerializeToString()
        stream, beginning = self._beginning(method)
        self._socket.sendall(beginning + _frame(_DATA, 0 if more else _END_STREAM, stream, b"\0" + len(message).to_bytes(4, "big") + message))

    def begin_and_reset(self, method, times):
        """False: the daemon has closed the connection."""
        frames = b""
        for _ in range(times):
            stream, beginning = self._beginning(method)
            frames += beginning + _frame(_RST_STREAM, 0, stream, _CANCEL)
        try:
            self._socket.sendall(frames)
        except (BrokenPipeError, ConnectionResetError):
            return False
        return True

    def close(self):
        self._socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
