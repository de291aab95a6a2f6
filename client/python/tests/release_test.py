# SPDX-License-Identifier: Apache-2.0
"""Work that has finished under a valid lock is never reported as unavailable."""

import asyncio
import contextlib
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

from helpers import daemon_process
from tooz import coordination

import holdfast


def test_a_block_whose_release_gets_no_response_has_succeeded(tmp_path) -> None:
    # Such a session does not resume, so to it a frozen daemon is like one whose store has stalled.
    options = {"ttl": 600, "release_on_disconnect": True}

    def blocking() -> None:
        with holdfast.Client(address, **options) as client, client.lock("blocking"):
            working.wait()

    async def awaiting() -> None:
        async with holdfast.aio.Client(address, **options) as client, client.lock("asyncio"):
            working.wait()

    def with_tooz() -> None:
        coordinator = coordination.get_coordinator(f"holdfast://{address}", b"member", **options)
        coordinator.start()
        with contextlib.ExitStack() as stack:
            stack.callback(coordinator.stop)
            with coordinator.get_lock(b"tooz"):
                working.wait()

    with daemon_process(tmp_path, "--listen=127.0.0.1:0") as (process, address), ThreadPoolExecutor(3) as pool:
        working = threading.Barrier(3, lambda: process.send_signal(signal.SIGSTOP), timeout=60)
        blocks = [pool.submit(blocking), pool.submit(asyncio.run, awaiting()), pool.submit(with_tooz)]
        assert [block.exception() for block in blocks] == [None] * 3
