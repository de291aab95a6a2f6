# SPDX-License-Identifier: Apache-2.0
"""Stands between a client and a server on Unix sockets, and can lose the server's answers."""

import contextlib
import os
import socket
import threading

_CHUNK = 65536


class LossyProxy:
    """What clients send always arrives. Answers do, until `lose_answers`; `cut` then ends all connections."""

    def __init__(self, path, target, rewrite=bytes):
        """`rewrite` changes each chunk that a client sends."""
        self._rewrite = rewrite
        self.path, self._target = path, target
        self._lock = threading.Lock()
        self._connections = []
        self._closed = False
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(path)
        self._listener.listen()
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def lose_answers(self):
        """From now on, on the connections that there are."""
        with self._lock:
            for connection in self._connections:
                connection.loses_answers = True

    @contextlib.contextmanager
    def delaying_answers(self):
        """On the connections that there are, answers arrive only after the block."""
        with self._lock:
            connections = list(self._connections)
        for connection in connections:
            connection.passes_answers.clear()
        try:
            yield
        finally:
            for connection in connections:
                connection.passes_answers.set()

    def cut(self):
        """Ends the connections that there are; new ones work again. An answer still under way stays lost."""
        with self._lock:
            gone, self._connections = self._connections, []
        for connection in gone:
            connection.end()

    def lead_to(self, target):
        """Connections from now on go there: a path, or a host and port."""
        self._target = target

    def _accept(self):
        while not self._closed:
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            server = socket.socket(socket.AF_INET if isinstance(self._target, tuple) else socket.AF_UNIX)
            try:
                server.connect(self._target)
            except OSError:
                client.close()
                continue
            with self._lock:
                self._connections.append(_Connection(client, server, self._rewrite))

    def close(self):
        self._closed = True
        _shut(self._listener)
        self._listener.close()
        self.cut()
        os.unlink(self.path)


class _Connection:
    def __init__(self, client, server, rewrite):
        self._rewrite = rewrite
        self.loses_answers = False
        self.passes_answers = threading.Event()
        self.passes_answers.set()
        self._client, self._server = client, server
        threading.Thread(target=self._pump, args=(client, server, False), daemon=True).start()
        threading.Thread(target=self._pump, args=(server, client, True), daemon=True).start()

    def end(self):
        _shut(self._client)
        _shut(self._server)

    def _pump(self, source, to, is_answer):
        try:
            while data := source.recv(_CHUNK):
                if is_answer:
                    self.passes_answers.wait()
                if not (is_answer and self.loses_answers):
                    to.sendall(data if is_answer else self._rewrite(data))
        except OSError:
            pass
        self.end()


def _shut(one):
    try:
        one.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass
