# SPDX-License-Identifier: Apache-2.0
"""gRPC calls on one HTTP/2 connection. grpcio's C threads would break `fork`, gevent and eventlet."""

import contextlib
import logging
from collections.abc import Iterator
from typing import Any, TypeVar

from google.protobuf.message import DecodeError, Message
from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import H2Error
from h2.settings import SettingCodes

from . import _host
from ._calls import RESPONSE_TIMEOUT
from ._link import Link, Route
from ._loop import Task
from ._status import call_error
from ._validity import clock
from .errors import HoldfastError, UnavailableError

M = TypeVar("M", bound=Message)

_WINDOW = 4 << 20
_MAX_MESSAGE = 64 << 20
_MESSAGE_HEADER, _FRAME_HEADER = 5, 9
_SETTINGS, _GOAWAY = 4, 7

# hpack logs every header at the debug level. On the I/O thread that would run handlers and print the bearer token.
for _name in ("hpack.hpack", "hpack.table"):
    logging.getLogger(_name).addFilter(lambda _: _host.thread_id() not in _host.io_threads)


class Stream:
    """One call."""

    def __init__(self, number: int, address: str) -> None:
        self.number, self._address = number, address
        self.headers: dict[bytes, bytes] = {}  # and trailers
        self.unsent, self.unread = bytearray(), bytearray()
        self.half_closing = False
        self.end: HoldfastError | None = None  # what to raise if another message was expected

    def send(self, message: Message) -> None:
        data = message.SerializeToString()
        self.unsent += b"\0" + len(data).to_bytes(4) + data

    def receive(self, kind: type[M]) -> Iterator[M]:
        """Yields the messages that have arrived, and then raises if the call has ended."""
        while len(self.unread) >= _MESSAGE_HEADER:
            size = int.from_bytes(self.unread[1:_MESSAGE_HEADER])
            if self.unread[0] or size > _MAX_MESSAGE:
                raise UnavailableError(f"daemon {self._address}: a response is compressed or too large")
            if len(self.unread) < _MESSAGE_HEADER + size:
                break
            data = bytes(self.unread[_MESSAGE_HEADER : _MESSAGE_HEADER + size])
            del self.unread[: _MESSAGE_HEADER + size]
            try:
                yield kind.FromString(data)
            except DecodeError:
                raise UnavailableError(f"daemon {self._address}: a response is malformed") from None
        if self.end:
            raise self.end


class Connection:
    """Call `read` and `flush` in each loop iteration. A failure of the connection ends its streams."""

    def __init__(self, link: Link, route: Route, address: str, metadata: list[tuple[str, str]]) -> None:
        self.address = address
        self._link = link
        self._metadata = metadata
        self._headers = [
            (":method", "POST"),
            (":scheme", "https" if route.tls else "http"),
            (":authority", route.authority),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
            ("user-agent", "holdfast-python"),
        ]
        self._streams: dict[int, Stream] = {}
        self._unparsed = bytearray()
        self.greeted = self._going_away = False
        self.failure: str | None = None
        self._h2 = H2Connection(H2Configuration(client_side=True))
        self._h2.initiate_connection()
        self._h2.update_settings({SettingCodes.ENABLE_PUSH: 0, SettingCodes.INITIAL_WINDOW_SIZE: _WINDOW})
        self._h2.increment_flow_control_window(_WINDOW)

    @property
    def congested(self) -> bool:
        return self._link.congested or any(stream.unsent for stream in self._streams.values())

    @property
    def calls(self) -> int:
        """How many have not ended."""
        return len(self._streams)

    @property
    def accepts_calls(self) -> bool:
        return not (self.failure or self._going_away) and self.calls < self._h2.remote_settings.max_concurrent_streams

    def call(
        self,
        method: str,
        request: Message,
        *,
        half_close: bool,
        service: str = "LockService",
        metadata: list[tuple[str, str]] | None = None,
    ) -> Stream:
        headers = [(":path", f"/holdfast.v1.{service}/{method}"), *self._headers, *(metadata or self._metadata)]
        try:
            stream = Stream(self._h2.get_next_available_stream_id(), self.address)
            self._h2.send_headers(stream.number, headers)
        except H2Error as error:
            self._fail(f"HTTP/2: {error}")
        if self.failure:
            raise UnavailableError(f"daemon {self.address}: {self.failure}")
        self._streams[stream.number] = stream
        stream.send(request)
        stream.half_closing = half_close
        return stream

    def cancel(self, stream: Stream) -> None:
        """Does nothing if the call has ended."""
        if self._streams.pop(stream.number, None):
            with contextlib.suppress(H2Error):
                self._h2.reset_stream(stream.number, ErrorCodes.CANCEL)
            self.flush()

    def unary(self, method: str, request: Message, kind: type[M], service: str = "LockService") -> Task[M]:
        """Makes a call, and reads and flushes until its response arrives."""
        call, deadline = self.call(method, request, half_close=True, service=service), clock() + RESPONSE_TIMEOUT
        while (response := next(call.receive(kind), None)) is None:
            if clock() > deadline:
                raise UnavailableError(f"daemon {self.address}: no response")
            self.flush()
            yield deadline - clock()
            self.read()
        return response

    def read(self) -> None:
        try:
            self._unparsed += self._link.read()
            for frame in self._frames():
                if frame[3] == _GOAWAY:
                    self._go_away(int.from_bytes(frame[_FRAME_HEADER : _FRAME_HEADER + 4]) & 0x7FFFFFFF)
                else:
                    for event in self._h2.receive_data(frame):
                        self._apply(event)
        except (OSError, H2Error) as error:
            self._fail(str(error) or type(error).__name__)

    def flush(self) -> None:
        try:
            for stream in self._streams.values():
                self._send(stream)
            self._link.write(self._h2.data_to_send())
        except (OSError, H2Error) as error:
            self._fail(str(error) or type(error).__name__)

    def close(self) -> None:
        self._link.close()

    def _frames(self) -> Iterator[bytes]:
        while len(self._unparsed) >= _FRAME_HEADER:
            size = int.from_bytes(self._unparsed[:3])
            if size > self._h2.max_inbound_frame_size or not (self.greeted or self._unparsed[3] == _SETTINGS):
                raise ConnectionError("the response is not HTTP/2; check the port and the TLS settings")
            self.greeted = True
            if len(self._unparsed) < _FRAME_HEADER + size:
                return
            frame = bytes(self._unparsed[: _FRAME_HEADER + size])
            del self._unparsed[: len(frame)]
            yield frame

    def _go_away(self, last_stream: int) -> None:
        """Accepted calls go on, as a draining daemon or proxy expects. h2 would end them."""
        self._going_away = True
        for number in [number for number in self._streams if number > last_stream]:
            self._streams.pop(number).end = UnavailableError(f"daemon {self.address}: it takes no more calls")

    def _apply(self, event: Any) -> None:
        if isinstance(event, events.DataReceived):
            self._h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
        if not (stream := self._streams.get(getattr(event, "stream_id", 0))):
            return
        match event:
            case events.DataReceived() if stream.headers.get(b":status") == b"200":
                stream.unread += event.data
            case events.ResponseReceived() | events.TrailersReceived():
                stream.headers.update(event.headers)
            case events.StreamEnded() | events.StreamReset():
                stream.end = call_error(stream.headers, self.address)
                del self._streams[stream.number]

    def _send(self, stream: Stream) -> None:
        while stream.unsent:
            room = min(self._h2.local_flow_control_window(stream.number), self._h2.max_outbound_frame_size)
            if room <= 0:
                return
            self._h2.send_data(stream.number, bytes(stream.unsent[:room]))
            del stream.unsent[:room]
        if stream.half_closing:
            stream.half_closing = False
            self._h2.end_stream(stream.number)

    def _fail(self, reason: str) -> None:
        self.failure = self.failure or reason
        while self._streams:
            self._streams.popitem()[1].end = UnavailableError(f"daemon {self.address}: {reason}")
