# SPDX-License-Identifier: Apache-2.0
"""Imitates the proxy of a managed Redis: INFO lacks some fields, scripts cannot call it, and the address can move."""
import re
import socket
import threading
from contextlib import suppress

import redis

# Start the servers with these. Replacements keep their length, so the proxy need not parse the protocol.
SERVER_OPTIONS = ("--rename-command", "INFO", "OFNI")
_REQUESTS = {b"*%d\r\n$4\r\nINFO\r\n" % words: b"*%d\r\n$4\r\nOFNI\r\n" % words for words in (1, 2)}


class ManagedRedis:
    def __init__(self, path, server, hidden):
        """`server`: the path of its Unix socket. `hidden`: the beginnings of the INFO fields that are left out."""
        self.url, self.server = f"redis+unix://{path}", server
        self._replies = {f"\n{field}".encode(): f"\n_{field[1:]}".encode() for field in hidden}
        self._sockets = []
        self._listener = socket.create_server(path, family=socket.AF_UNIX)
        threading.Thread(target=self._accept, daemon=True).start()

    def give_run_id_to(self, other):
        """The server at that socket appears with the present one's run id, as when the id is the database's."""
        own, others = (re.search(rb"run_id:\w+", redis.Redis(unix_socket_path=path).execute_command("OFNI", "server"))[0]
                       for path in (self.server, other))
        self._replies[others] = own

    def disconnect(self):
        for one in self._sockets:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self.disconnect()
        for one in (self._listener, *self._sockets):
            one.close()

    def _accept(self):
        with suppress(OSError):
            while True:
                client, server = self._listener.accept()[0], socket.socket(socket.AF_UNIX)
                self._sockets += [client, server]
                server.connect_ex(self.server)
                for source, sink, changes in ((client, server, _REQUESTS), (server, client, self._replies)):
                    threading.Thread(target=_pump, args=(source, sink, changes), daemon=True).start()


def _pump(source, sink, changes):
    with suppress(OSError):
        while data := source.recv(1 << 20):
            for old, new in changes.items():
                data = data.replace(old, new)
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
