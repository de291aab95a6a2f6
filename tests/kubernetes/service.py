# SPDX-License-Identifier: Apache-2.0
"""Replaces kube-proxy, which cannot run here: forwards each connection to a ready endpoint of the Service."""

import contextlib
import random
import select
import socket
import socketserver
import threading

from namespace import NODE


@contextlib.contextmanager
def service_address(ns, name):
    class Forward(socketserver.BaseRequestHandler):
        def handle(self):
            ready = [(address["ip"], subset["ports"][0]["port"])
                     for subset in ns.get(f"endpoints/{name}").get("subsets", []) for address in subset.get("addresses", [])]
            if not ready:
                return
            with contextlib.suppress(OSError), socket.create_connection(random.choice(ready), timeout=5) as daemon:
                other = {daemon: self.request, self.request: daemon}
                while True:
                    for source in select.select(list(other), [], [])[0]:
                        if not (data := source.recv(65536)):
                            return
                        other[source].sendall(data)

    with socketserver.ThreadingTCPServer((NODE, 0), Forward) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"{NODE}:{server.server_address[1]}"
        finally:
            server.shutdown()
