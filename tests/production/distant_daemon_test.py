# SPDX-License-Identifier: Apache-2.0
"""The wait and the lease that docs/locking.md advises are enough for a distant daemon, on a key that near ones keep busy."""

import re
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.stores import STORES, Setup
from framework.waiting import boot_now, boot_to

LEASE = 5  # 50 round trips of 100 ms


@pytest.mark.parametrize("round_trip", [0.025, 0.1])
@pytest.mark.parametrize("terms", [{}, {"mode": "MODE_PERMIT", "limit": 10}], ids=["mutex", "semaphore"])
@pytest.mark.parametrize("store", ["etcd", "zookeeper", "postgres"])
def test_a_distant_daemon_gets_a_busy_key_and_keeps_it(
    stack: ExitStack, folder: str, store: str, terms: dict[str, object], round_trip: float
) -> None:
    url = STORES[store](stack, folder, Setup()).url
    port = int(re.findall(r"127\.0\.0\.1:(\d+)", url)[0])
    relay = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", port))))
    relay.delay = round_trip
    *near, distant = [stack.enter_context(Daemon(each)) for each in (url, url, url.replace(f":{port}", f":{relay.port}"))]
    stop = threading.Event()

    def compete(daemon: Daemon) -> int:
        grants = 0
        with RawSession(daemon.address) as session:
            while not stop.is_set():
                hold = session.acquire("busy", owner=uuid.uuid4().hex, wait=30, **terms)
                stop.wait(0.004)
                session.release(hold)
                grants += 1
        return grants

    with ThreadPoolExecutor(4) as pool, RawSession(distant.address) as session:
        rivals = [pool.submit(compete, daemon) for daemon in near * 2]
        try:
            for _ in range(3):
                boot_to(boot_now() + 1)
                hold = session.acquire("busy", wait=1 + 25 * round_trip, lease=LEASE, **terms)
                boot_to(boot_now() + 1.5 * LEASE)
                assert hold.is_valid()
                session.release(hold)
        finally:
            stop.set()
    assert all(rival.result() > 10 for rival in rivals)
