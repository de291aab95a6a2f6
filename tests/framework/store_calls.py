# SPDX-License-Identifier: Apache-2.0
"""What the clients of a Redis ask it about one key, as MONITOR shows it."""

import threading

from redis.client import Monitor

from framework.waiting import TIMEOUT, boot_now


def next_command(monitor: Monitor) -> tuple[float, bool, str]:
    """Its time, whether a script ran it, and its text. redis-py's own parser fails on a value that contains "] "."""
    line = monitor.connection.read_response(disable_decoding=True).decode()
    head, text = line.replace('"', "").split("] ", 1)
    return float(head.split()[0]), head.endswith(" lua"), text


class StoreCalls:
    """Counts from its start on; `calls` are (when, command). What a script does inside is a part of its call."""

    def __init__(self, redis_server, key):
        self.calls = []
        self._key = key
        self._end = "the end of " + key
        self._redis = redis_server.client
        self._monitor = redis_server.client.monitor()
        self._monitor.__enter__()
        self._ended = threading.Event()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        while True:
            _, in_script, command = next_command(self._monitor)
            if self._end in command:
                self._ended.set()
                return
            if not in_script and self._key in command:
                self.calls.append((boot_now(), command))

    def close(self):
        """Returns when all that was asked before is counted."""
        self._redis.echo(self._end)
        assert self._ended.wait(TIMEOUT)
        self._monitor.__exit__(None, None, None)
