# SPDX-License-Identifier: Apache-2.0
"""Imitates the proxy of a managed Redis: INFO lacks some fields, scripts cannot call it, and the address can move."""
import re
from functools import partial

from framework.redis_client import redis_client
from framework.relay import Relay

# Start the servers with these. Replacements are whole commands or keep their length, so the proxy need not parse the protocol.
SERVER_OPTIONS = ("--rename-command", "INFO", "OFNI")
_REQUESTS = {b"*%d\r\n$4\r\nINFO\r\n" % words: b"*%d\r\n$4\r\nOFNI\r\n" % words for words in (1, 2)}


class ManagedRedis(Relay):
    CHUNK = 1 << 20  # a replacement cannot span two chunks

    def __init__(self, path, server, hidden, as_cluster=False):
        """`server`: the path of its Unix socket. `hidden`: the beginnings of the INFO fields that are left out.
        With `as_cluster` it listens on a port, and poses as a cluster of one node with a fixed id."""
        requests = dict(_REQUESTS)
        self._replies = {f"\n{field}".encode(): f"\n_{field[1:]}".encode() for field in hidden}
        super().__init__(("127.0.0.1", 0) if as_cluster else path, server, partial(_replace, requests), partial(_replace, self._replies))
        self.url = f"redis+cluster://127.0.0.1:{self.port}/" if as_cluster else f"redis+unix://{path}"
        requests[command("CLUSTER", "INFO")] = command("ECHO", "cluster_state:ok\r\n")
        requests[command("CLUSTER", "SLOTS")] = command("EVAL", f"return {{{{0, 16383, {{'127.0.0.1', {self.port}, '{'a' * 40}'}}}}}}", "0")

    def give_run_id_to(self, other):
        """The server at that socket appears with the present one's run id, as when the id is the database's."""
        own, others = (re.search(rb"run_id:\w+", redis_client(unix_socket_path=path).execute_command("OFNI", "server"))[0]
                       for path in (self._target, other))
        self._replies[others] = own


def command(*words):
    """As a client sends it."""
    return f"*{len(words)}\r\n".encode() + "".join(f"${len(word)}\r\n{word}\r\n" for word in words).encode()


def _replace(changes, data):
    for old, new in changes.items():
        data = data.replace(old, new)
    return data
