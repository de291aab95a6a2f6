# SPDX-License-Identifier: Apache-2.0
"""distant.py PORT SECONDS: relays connections to that port on loopback and delays its replies. Prints its own port, and ends with its input."""

import collections
import contextlib
import select
import socket
import sys
import time


def relay(listener: socket.socket, port: int, delay: float) -> None:
    others: dict[socket.socket, socket.socket] = {}
    servers: set[socket.socket] = set()
    delayed: collections.deque[tuple[float, socket.socket, bytes]] = collections.deque()

    def deliver(to: socket.socket, data: bytes) -> None:
        """No data is the end of the connection."""
        with contextlib.suppress(OSError):
            if data:
                to.sendall(data)
            else:
                to.shutdown(socket.SHUT_RDWR)

    while True:
        # Unlike poll, select takes microseconds.
        timeout = max(delayed[0][0] - time.monotonic(), 0) if delayed else None
        for source in select.select([sys.stdin, listener, *others], [], [], timeout)[0]:
            if source is sys.stdin:
                return
            if source is listener:
                client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                for end in (client, server):
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                others |= {client: server, server: client}
                servers.add(server)
                continue
            try:
                data = source.recv(65536)
            except OSError:
                data = b""
            if source in servers:
                delayed.append((time.monotonic() + delay, others[source], data))
            else:
                deliver(others[source], data)
            if not data:
                del others[source]
                servers.discard(source)
        while delayed and delayed[0][0] <= time.monotonic():
            deliver(*delayed.popleft()[1:])


if __name__ == "__main__":
    with socket.create_server(("127.0.0.1", 0)) as listening:
        print(listening.getsockname()[1], flush=True)
        relay(listening, int(sys.argv[1]), float(sys.argv[2]))
