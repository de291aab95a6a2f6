# SPDX-License-Identifier: Apache-2.0
"""Ports for the servers of a test."""

import socket

_MAX_RESERVED = 200
_reserved: list[socket.socket] = []


def free_ports(count: int) -> list[int]:
    """Loopback ports that refuse connections until a server listens on them with SO_REUSEADDR.

    They stay bound, so the kernel does not assign them to other sockets while a server starts or restarts.
    """
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        one.bind(("127.0.0.1", 0))
    _reserved.extend(sockets)
    while len(_reserved) > max(count, _MAX_RESERVED):
        _reserved.pop(0).close()
    return [one.getsockname()[1] for one in sockets]


def has_ipv6() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True
