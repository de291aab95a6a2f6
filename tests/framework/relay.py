# SPDX-License-Identifier: Apache-2.0
"""Relays connections between clients and a server, and injects network faults."""

import os
import select
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

Address = str | tuple[str, int]  # the path of a Unix socket, or a host and a port
Rewrite = Callable[[bytes], bytes]

_SILENCE_POLL = 0.05


class _Connection:
    def __init__(self, client: socket.socket) -> None:
        self.sockets = [client]
        self.is_cut = self.is_dropped = self.loses_answers = False
        self.is_partitioned: Callable[[], bool] = lambda: False
        self.round_trip = 0  # the one that its latest request began
        self.passes_answers = threading.Event()
        self.passes_answers.set()


class Relay:
    """When one side closes, the other gets what was sent before, and is then closed in both directions. A side that does
    not read blocks the sender. If the server is unreachable, the client is accepted and closed.

    The attributes affect all connections. The methods that inject a fault affect only those that exist already.

    `round_trips` counts those in a row, on any connections: a request that follows an answer begins the next one, and
    requests that are sent before any of them is answered share one. Without a `delay`, few requests share one.
    """
    CHUNK = 65536

    def __init__(self, address: Address, target: Address = "", requests: Rewrite = bytes, answers: Rewrite = bytes) -> None:
        """`requests` and `answers` see each chunk, and return what is passed on."""
        self.delay = 0.0  # of each answer, in seconds
        self.silent = False  # nothing passes, not even a close; it all arrives afterwards
        self.refusing = False  # new connections are closed at once
        self.round_trips = 0
        self._target, self._requests, self._answers = target, requests, answers
        self._lock = threading.Lock()
        self._connections: set[_Connection] = set()
        self._listener = socket.create_server(address, family=_family(address))
        self.path, self.port = (address, 0) if isinstance(address, str) else ("", self._listener.getsockname()[1])
        self._acceptor = _start_thread(self._accept)

    def lead_to(self, target: Address) -> None:
        """New connections go there."""
        self._target = target

    def lose_answers(self) -> None:
        """Requests still arrive."""
        for connection in self._existing():
            connection.loses_answers = True

    @contextmanager
    def delaying_answers(self) -> Iterator[None]:
        """Answers arrive only after the block."""
        connections = self._existing()
        for connection in connections:
            connection.passes_answers.clear()
        try:
            yield
        finally:
            for connection in connections:
                connection.passes_answers.set()

    def drop(self) -> None:
        """The connections stay silent for good, as when a firewall forgets them."""
        for connection in self._existing():
            connection.is_dropped = True

    def cut(self) -> None:
        """Closes both sides. Whatever was held back is lost."""
        with self._lock:
            for connection in self._connections:
                connection.is_cut = True
                for end in connection.sockets:
                    _shut(end)

    def close(self) -> None:
        _shut(self._listener)
        self._acceptor.join()
        self._listener.close()
        self.cut()
        if self.path:
            with suppress(FileNotFoundError):
                os.unlink(self.path)

    def dial(self, _client: socket.socket) -> socket.socket:
        """Connects to the server, or raises OSError. A subclass may choose one for each client."""
        target = self._target
        server = socket.socket(_family(target))
        try:
            server.connect(target)
        except OSError:
            server.close()
            raise
        return server

    def partition_of(self, _client: socket.socket, _server: socket.socket) -> Callable[[], bool]:
        """A subclass may return a function that says when this connection is silent."""
        return lambda: False

    def _existing(self) -> list[_Connection]:
        with self._lock:
            return list(self._connections)

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                connection = _Connection(self._listener.accept()[0])
                with self._lock:
                    self._connections.add(connection)
                _start_thread(self._serve, connection)

    def _serve(self, connection: _Connection) -> None:
        ends = connection.sockets
        try:
            with suppress(OSError):
                if not self.refusing:
                    ends.append(self.dial(ends[0]))
                    connection.is_partitioned = self.partition_of(*ends)
                    answers = _start_thread(self._pump, connection, True)
                    self._pump(connection, False)
                    answers.join()
        finally:
            with self._lock:  # so that cut() never meets a descriptor that has been reused
                self._connections.remove(connection)
            for end in ends:
                end.close()

    def _pump(self, connection: _Connection, is_answer: bool) -> None:
        source, sink = connection.sockets[::-1] if is_answer else connection.sockets
        with suppress(OSError):
            if sink.family == socket.AF_INET:
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for data, round_trip in self._due_chunks(connection, source, is_answer):
                if not is_answer:
                    connection.round_trip = self.round_trips + 1
                    sink.sendall(self._requests(data))
                elif connection.passes_answers.wait() and not connection.loses_answers:
                    with self._lock:
                        self.round_trips = max(self.round_trips, round_trip)
                    sink.sendall(self._answers(data))
        _shut(sink)  # the other direction delivers what it has, and ends too

    def _due_chunks(self, connection: _Connection, source: socket.socket, is_answer: bool) -> Iterator[tuple[bytes, int]]:
        """Each with the round trip in which it was read. Keeps reading while chunks wait, so that their delays overlap."""
        waiting: deque[tuple[float, bytes, int]] = deque()
        readable = select.poll()
        readable.register(source, select.POLLIN)
        while not connection.is_cut:
            if waiting:
                is_silent = self.silent or connection.is_dropped or connection.is_partitioned()
                left = _SILENCE_POLL if is_silent else waiting[0][0] - time.monotonic()
                if left <= 0:
                    _, data, round_trip = waiting.popleft()
                    if not data:
                        return
                    yield data, round_trip
                if left <= 0 or not _is_readable(readable, left):
                    continue
            data = b""
            with suppress(OSError):
                data = source.recv(self.CHUNK)
            waiting.append((time.monotonic() + self.delay if data and is_answer else 0, data, connection.round_trip))
            if not data:
                readable.unregister(source)


def _is_readable(readable: select.poll, within: float) -> bool:
    """May return early. poll() counts whole milliseconds, which would double a short delay."""
    if readable.poll(int(1000 * within)):
        return True
    if within < 0.001:
        time.sleep(within)
    return False


def _family(address: Address) -> socket.AddressFamily:
    return socket.AF_UNIX if isinstance(address, str) else socket.AF_INET


def _shut(end: socket.socket) -> None:
    with suppress(OSError):
        end.shutdown(socket.SHUT_RDWR)


def _start_thread(function: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread
