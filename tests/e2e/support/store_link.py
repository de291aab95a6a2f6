# SPDX-License-Identifier: Apache-2.0
"""The network between one daemon and all servers of its store, also those that it discovers."""
import asyncio
import socket
import threading
from contextlib import suppress

from support.preload import preload


class StoreLink:
    """Start the daemon with `env`. Responses arrive `delay` seconds late. While `silent`, nothing passes, and what was sent
    arrives afterwards. While `refusing`, new connections fail."""

    def __init__(self, folder, unix_target=None):
        """With `unix_target`, every connection leads to that socket."""
        self.delay, self.silent, self.refusing = 0, False, False
        self._unix_target = unix_target
        self._writers, self._dropped = set(), set()
        listener = socket.create_server(("127.0.0.1", 0))
        self.port = listener.getsockname()[1]
        self.env = {**preload(folder, "connect_shim"), "STORE_LINK_PORT": str(self.port)}
        self._loop, self._closed = asyncio.new_event_loop(), asyncio.Event()
        self._thread = threading.Thread(target=self._run, args=(listener,), daemon=True)
        self._thread.start()

    def cut(self):
        """Resets the connections that there are."""
        for writer in list(self._writers):
            self._loop.call_soon_threadsafe(writer.transport.abort)

    def drop(self):
        """The connections that there are stay silent for good, as when a firewall forgets them."""
        self._dropped |= self._writers

    def close(self):
        self._loop.call_soon_threadsafe(self._closed.set)
        self._thread.join()

    def _run(self, listener):
        async def serve():
            server = await asyncio.start_server(self._relay, sock=listener)
            await self._closed.wait()
            server.close()

        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(serve())

    async def _relay(self, from_daemon, to_daemon):
        with suppress(OSError, asyncio.CancelledError):
            peer = to_daemon.get_extra_info("peername")
            if peer and not self.refusing:
                to_daemon.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                port = int.from_bytes(socket.inet_aton(peer[0])[2:])
                from_store, to_store = await (asyncio.open_unix_connection(self._unix_target) if self._unix_target
                                              else asyncio.open_connection("127.0.0.1", port))
                requests, responses = asyncio.Queue(), asyncio.Queue()
                await asyncio.gather(self._read(from_daemon, requests, delayed=False), self._write(requests, to_store),
                                     self._read(from_store, responses, delayed=True), self._write(responses, to_daemon))
        to_daemon.close()

    async def _read(self, reader, chunks, *, delayed):
        with suppress(OSError):
            while data := await reader.read(65536):
                chunks.put_nowait((self._loop.time() + self.delay * delayed, data))
        chunks.put_nowait((0, b""))

    async def _write(self, chunks, writer):
        self._writers.add(writer)
        try:
            while not writer.is_closing():
                due, data = await chunks.get()
                await asyncio.sleep(due - self._loop.time())
                while self.silent or writer in self._dropped:
                    await asyncio.sleep(0.05)
                if not data:
                    return
                writer.write(data)
        finally:
            self._writers.discard(writer)
            writer.close()
