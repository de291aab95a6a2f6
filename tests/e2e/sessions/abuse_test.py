# SPDX-License-Identifier: Apache-2.0
"""Clients that use HTTP/2 as no library of gRPC's does: they are cut off before others notice."""

from framework.deaf_client import DeafClient
from framework.waiting import until


def test_who_begins_streams_only_to_reset_them_is_cut_off(daemon, client):
    with DeafClient(daemon.address) as hostile:
        until(lambda: not hostile.begin_and_reset("Acquire", 1000), 30, "its connection is closed")
    client.release(client.acquire("k"))
