# SPDX-License-Identifier: Apache-2.0
"""Replaces kube-proxy, which cannot run here: forwards each connection to a ready endpoint of the Service."""

import contextlib
import random
import socket

from framework.relay import Relay
from namespace import NODE


@contextlib.contextmanager
def service_address(ns, name):
    class Forward(Relay):
        def dial(self, _client):
            ready = [(address["ip"], subset["ports"][0]["port"])
                     for subset in ns.get(f"endpoints/{name}").get("subsets", []) for address in subset.get("addresses", [])]
            if not ready:
                raise ConnectionRefusedError
            daemon = socket.create_connection(random.choice(ready), timeout=5)
            daemon.settimeout(None)
            return daemon

    with contextlib.closing(Forward((NODE, 0))) as relay:
        yield f"{NODE}:{relay.port}"
