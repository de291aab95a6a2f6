# SPDX-License-Identifier: Apache-2.0
"""A daemon that says how much memory it has in use, whatever its allocator keeps back."""

import socket

from framework.daemon import Daemon
from framework.preload import preload

# What a thread keeps back of freed memory for itself would count as in use.
ALLOCATOR = {"MALLOC_CONF": "tcache:false"}


class MeasuredDaemon(Daemon):
    """Says how much memory it has in use."""

    def __init__(self, store, folder, name, *options):
        self._socket = f"{folder}/{name}"
        env = {**ALLOCATOR, **preload(folder, "heap_shim"), "HOLDFAST_TEST_HEAP": self._socket}
        super().__init__(store, "--no-grace", *options, env=env)

    def in_use_kb(self):
        with socket.socket(socket.AF_UNIX) as heap:
            heap.connect(self._socket)
            return int(heap.makefile().readline()) // 1024
