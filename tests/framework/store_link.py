# SPDX-License-Identifier: Apache-2.0
"""The network between one daemon and all servers of its store, also those that it discovers."""
import socket

from framework.preload import preload
from framework.relay import Relay


class StoreLink(Relay):
    """Start the daemon with `env`."""

    def __init__(self, folder, unix_target=None, delay=0.0):
        """With `unix_target`, every connection leads to that socket. `delay` is the store's distance: a round trip, in seconds."""
        super().__init__(("127.0.0.1", 0), unix_target)
        self.delay = delay
        self.env = {**preload(folder, "connect_shim"), "STORE_LINK_PORT": str(self.port)}

    def dial(self, client):
        if self._target:
            return super().dial(client)
        return socket.create_connection(("127.0.0.1", self.port_meant_by(client)))

    @staticmethod
    def port_meant_by(client: socket.socket) -> int:
        return int.from_bytes(socket.inet_aton(client.getpeername()[0])[2:])
