# SPDX-License-Identifier: Apache-2.0
"""Imitates the proxy of a managed Redis: INFO lacks some fields, scripts cannot call it, and the address can move."""
import re
from functools import partial

import redis

from support.relay import Relay

# Start the servers with these. Replacements keep their length, so the proxy need not parse the protocol.
SERVER_OPTIONS = ("--rename-command", "INFO", "OFNI")
_REQUESTS = {b"*%d\r\n$4\r\nINFO\r\n" % words: b"*%d\r\n$4\r\nOFNI\r\n" % words for words in (1, 2)}


class ManagedRedis(Relay):
    CHUNK = 1 << 20  # a replacement cannot span two chunks

    def __init__(self, path, server, hidden):
        """`server`: the path of its Unix socket. `hidden`: the beginnings of the INFO fields that are left out."""
        self.url = f"redis+unix://{path}"
        self._replies = {f"\n{field}".encode(): f"\n_{field[1:]}".encode() for field in hidden}
        super().__init__(path, server, partial(_replace, _REQUESTS), partial(_replace, self._replies))

    def give_run_id_to(self, other):
        """The server at that socket appears with the present one's run id, as when the id is the database's."""
        own, others = (re.search(rb"run_id:\w+", redis.Redis(unix_socket_path=path).execute_command("OFNI", "server"))[0]
                       for path in (self._target, other))
        self._replies[others] = own


def _replace(changes, data):
    for old, new in changes.items():
        data = data.replace(old, new)
    return data
