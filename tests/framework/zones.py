# SPDX-License-Identifier: Apache-2.0
"""Zones of a network, which can be cut off from each other. All processes are on loopback, and no privilege is needed."""

import glob
import os
import pathlib
import select
import socket
import tempfile
from contextlib import ExitStack, closing, suppress

from framework.relay import Relay
from framework.store_link import StoreLink

_CONNECT_RETRY_MS = 500


class Zones:
    """A zone is a number. A process is in one if it was started with the `env` of a link, and a port if it was placed there.

    Between zones that are cut off, nothing passes, not even a close. As with TCP, it all arrives after heal(). A connection
    to a port in no zone is never cut.
    """

    def __init__(self):
        self._exits = ExitStack()
        # PostgreSQL runs as another user, who must be able to load the library in there.
        self._folder = self._exits.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-zones-", dir="/tmp"))
        os.chmod(self._folder, 0o755)
        self._ports = {}  # to their zones
        self._cut_off = frozenset()

    def link(self, zone, delay=0.0):
        """A StoreLink for a daemon or an application in that zone."""
        return self._exits.enter_context(closing(ZoneLink(self, zone, self._folder, delay)))

    def place(self, zone, *ports):
        """Returns the environment of a server in that zone, which listens on these ports."""
        self._ports.update(dict.fromkeys(ports, zone))
        return self.link(zone).env

    def gate(self, port, zone_of_process):
        """For servers written in Go, which bypass the C library and so ignore a link. Returns a port that leads to `port`,
        for their peers to use. `zone_of_process()` returns the peers' zones by process id."""
        return self._exits.enter_context(closing(_Gate(self, port, zone_of_process))).port

    def zone_of(self, port):
        return self._ports.get(port)

    def cut_off(self, *zones):
        """These zones still reach each other, but no other. It replaces an earlier cut."""
        self._cut_off = frozenset(zones)

    def heal(self):
        self.cut_off()

    def separates(self, zone, port):
        other, cut_off = self.zone_of(port), self._cut_off
        return None not in (zone, other) and (zone in cut_off) != (other in cut_off)

    def close(self):
        self._exits.close()


class _NoZones:
    """Servers reach each other directly."""

    def place(self, _zone, *_ports):
        return {}

    def gate(self, port, _zone_of_process):
        return port


NO_ZONES = _NoZones()


class ZoneLink(StoreLink):
    def __init__(self, zones, zone, folder, delay):
        self._zones, self._zone = zones, zone
        super().__init__(folder, delay=delay)

    def dial(self, client: socket.socket) -> socket.socket:
        """An attempt that the client abandons during a cut never reaches the server. Redis makes hundreds of them."""
        closed = select.poll()
        closed.register(client, select.POLLRDHUP)
        while self._zones.separates(self._zone, self.port_meant_by(client)):
            if closed.poll(_CONNECT_RETRY_MS):
                raise ConnectionAbortedError
        return super().dial(client)

    def partition_of(self, _client, server):
        port = server.getpeername()[1]
        return lambda: self._zones.separates(self._zone, port)


class _Gate(Relay):
    def __init__(self, zones, port, zone_of_process):
        self._zones, self._port, self._zone_of_process = zones, port, zone_of_process
        super().__init__(("127.0.0.1", 0), ("127.0.0.1", port))

    def partition_of(self, client, _server):
        ends = [f"0100007F:{port:04X}" for port in (client.getpeername()[1], self.port)]
        rows = map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines())
        sockets = {f"socket:[{row[9]}]" for row in rows if row[1:3] == ends}
        zone = next((zone for pid, zone in self._zone_of_process().items() if sockets & _open_files(pid)), None)
        if zone is None:  # the table was read while it changed, or the peer has gone; a peer tries again
            raise ConnectionRefusedError
        return lambda: self._zones.separates(zone, self._port)


def _open_files(pid):
    names = set()
    for link in glob.glob(f"/proc/{pid}/fd/*"):
        with suppress(OSError):
            names.add(os.readlink(link))
    return names
