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
from ._candidates import Candidate, Peer
from ._flow import DATA, HEADER, RESERVED_BIT, WINDOW, WINDOW_UPDATE, Flow, frame
from ._link import Link, Route
from ._loop import Task
from ._status import call_error
from ._validity import clock
from .errors import HoldfastError, UnavailableError

M = TypeVar("M", bound=Message)

LOCK_SERVICE = "holdfast.v1.LockService"
_CONNECTION_WINDOW = 65535  # at first; no setting changes it
_MAX_MESSAGE = 64 << 20
_MESSAGE_HEADER, _FRAME_HEADER = 5, HEADER.size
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
        self.flow = Flow(number)
        self.plain = False  # its data is gRPC messages, and has no length for h2 to verify
        self.half_closing = False
        self.end: HoldfastError | None = None  # what to raise if another message was expected
        self.cut = False  # it ended because the other side closed or reset the connection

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

    def __init__(self, link: Link, route: Route, address: str, peer: Peer, metadata: list[tuple[str, str]]) -> None:
        self.address, self.peer, self.candidate = address, peer, Candidate(address, peer)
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
        self._unparsed, self._unsent = bytearray(), bytearray()
        self._flow = Flow(0)
        self.greeted = self.going_away = False
        self.failure: str | None = None
        self._h2 = H2Connection(H2Configuration(client_side=True))
        self._h2.initiate_connection()
        self._h2.update_settings({SettingCodes.ENABLE_PUSH: 0, SettingCodes.INITIAL_WINDOW_SIZE: WINDOW})
        self._h2.increment_flow_control_window(WINDOW)

    @property
    def congested(self) -> bool:
        return self._link.congested or any(stream.unsent for stream in self._streams.values())

    @property
    def calls(self) -> int:
        """How many have not ended."""
        return len(self._streams)

    @property
    def accepts_calls(self) -> bool:
        """It keeps one stream for a probe."""
        return self.accepts_probe and self.calls < max(self._h2.remote_settings.max_concurrent_streams - 1, 1)

    @property
    def accepts_probe(self) -> bool:
        return not (self.failure or self.going_away) and self.calls < self._h2.remote_settings.max_concurrent_streams

    def call(
        self,
        method: str,
        request: Message,
        *,
        half_close: bool,
        service: str = LOCK_SERVICE,
        metadata: list[tuple[str, str]] | None = None,
    ) -> Stream:
        if self.going_away:
            raise UnavailableError(f"daemon {self.address}: it takes no more calls")
        headers = [(":path", f"/{service}/{method}"), *self._headers, *(metadata or self._metadata)]
        try:
            stream = Stream(self._h2.get_next_available_stream_id(), self.address)
            self._h2.send_headers(stream.number, headers)
        except H2Error as error:
            self.fail(f"HTTP/2: {error}")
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

    def unary(self, method: str, request: Message, kind: type[M], service: str = LOCK_SERVICE) -> Task[M]:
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
            while len(self._unparsed) >= _FRAME_HEADER and self._take_frame():
                pass
        except (OSError, H2Error) as error:
            for stream in self._streams.values():
                stream.cut = isinstance(error, ConnectionError)
            self.fail(str(error) or type(error).__name__)

    def flush(self) -> None:
        try:
            self._unsent += self._h2.data_to_send()  # a stream's headers precede its data
            for stream in self._streams.values():
                self._send(stream)
            data, self._unsent = self._unsent, bytearray()
            self._link.write(data)
        except (OSError, H2Error) as error:
            self.fail(str(error) or type(error).__name__)

    def close(self) -> None:
        self._link.close()

    def _take_frame(self) -> bool:
        """Returns False if the next one is incomplete."""
        high, low, kind, flags, number = HEADER.unpack_from(self._unparsed)
        size = high << 16 | low
        if size > self._h2.max_inbound_frame_size or not (self.greeted or kind == _SETTINGS):
            raise OSError("the response is not HTTP/2; check the port and the TLS settings")
        self.greeted, end = True, _FRAME_HEADER + size
        if len(self._unparsed) < end:
            return False
        data, stream = self._unparsed[:end], self._streams.get(number := number % RESERVED_BIT)
        del self._unparsed[:end]
        if kind == DATA and not flags and stream and stream.plain:
            stream.unread += data[_FRAME_HEADER:]
            self._unsent += self._flow.received(size) + stream.flow.received(size)
        elif kind == WINDOW_UPDATE and size == 4:
            if stream or not number:
                (stream.flow if stream else self._flow).credit += int.from_bytes(data[_FRAME_HEADER:]) % RESERVED_BIT
        elif kind == _GOAWAY:
            self._go_away(int.from_bytes(data[_FRAME_HEADER : _FRAME_HEADER + 4]) % RESERVED_BIT)
        else:
            for event in self._h2.receive_data(bytes(data)):
                self._apply(event)
        return True

    def _go_away(self, last_stream: int) -> None:
        """Accepted calls go on, as a draining daemon or proxy expects. h2 would end them."""
        self.going_away = True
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
                stream.plain = stream.headers.get(b":status") == b"200" and b"content-length" not in stream.headers
            case events.StreamEnded() | events.StreamReset():
                stream.end = call_error(stream.headers, self.address)
                del self._streams[stream.number]

    def _send(self, stream: Stream) -> None:
        while stream.unsent:
            size = min(
                len(stream.unsent),
                self._h2.max_outbound_frame_size,
                _CONNECTION_WINDOW + self._flow.credit,
                self._h2.remote_settings.initial_window_size + stream.flow.credit,
            )
            if size <= 0:
                return
            self._unsent += frame(DATA, stream.number, stream.unsent[:size])
            del stream.unsent[:size]
            self._flow.credit -= size
            stream.flow.credit -= size
        if stream.half_closing:
            stream.half_closing = False
            self._h2.end_stream(stream.number)
            self._unsent += self._h2.data_to_send()

    def fail(self, reason: str) -> None:
        """Ends every call as unavailable."""
        self.failure = self.failure or reason
        while self._streams:
            self._streams.popitem()[1].end = UnavailableError(f"daemon {self.address}: {reason}")
