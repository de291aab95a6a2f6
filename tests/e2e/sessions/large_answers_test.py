# SPDX-License-Identifier: Apache-2.0
"""Clients that ask for much, and read it: others are answered as if they were not there."""

import statistics
import threading

import pytest
from holdfast.v1 import lock_pb2, types_pb2

from framework.channels import channel_to
from framework.waiting import TIMEOUT, boot_now

pytestmark = pytest.mark.serial

READERS = 1000
IN_FLIGHT = 64
# Of what another client notices, here with room for a busy machine; it was 100 to 300 ms.
LATE = 0.05


class Insatiable:
    """Has so many calls in flight all the time, and does not even parse the answers."""

    def __init__(self, address, method, request):
        self._channel = channel_to(address, ("grpc.max_receive_message_length", -1))
        self._call = self._channel.unary_unary(f"/holdfast.v1.LockService/{method}",
                                               request_serializer=type(request).SerializeToString)
        self._request = request
        self._stopped = threading.Event()
        self.answers = 0
        for _ in range(IN_FLIGHT):
            self._ask()

    def _ask(self):
        self._call.future(self._request).add_done_callback(self._on_answer)

    def _on_answer(self, future):
        if self._stopped.is_set():
            return
        assert len(future.result()) > READERS * 1000
        self.answers += 1
        self._ask()

    def close(self):
        self._stopped.set()
        self._channel.close()


@pytest.fixture
def crowded(open_session):
    """k, read by a thousand with long notes."""
    session = open_session()
    with session.batched():
        taken = [session.begin_acquire("k", mode=types_pb2.MODE_SHARED, owner=f"one of its readers {n}", note="n" * 1000)
                 for n in range(READERS)]
    for future in taken:
        future.result(TIMEOUT)


def test_who_asks_for_many_large_reports_holds_up_nobody(daemon, client, crowded):
    insatiable = Insatiable(daemon.address, "Inspect", lock_pb2.InspectRequest(key="k"))
    took = []
    try:
        while len(took) < 30 or insatiable.answers < 2 * IN_FLIGHT:
            began = boot_now()
            client.release(client.acquire("other"))
            took.append(boot_now() - began)
    finally:
        insatiable.close()
    assert statistics.median(took) < LATE, took
