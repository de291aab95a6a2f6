# SPDX-License-Identifier: Apache-2.0
"""With `new_owner`, the daemon does not ask the store whether an acquire is a re-entry or a retry."""

from collections.abc import Callable

import grpc
from holdfast.v1 import types_pb2

from drivers import Client
from holding_relay import HoldingRelay


def test_only_the_first_transmission_of_a_new_owner_has_the_flag(connect: Callable[..., Client], relay: HoldingRelay) -> None:
    def flags(key: str) -> list[bool]:
        return [acquire.new_owner for acquire in relay.acquires if acquire.key == key]

    client = connect(relay.address)
    owner = client.call("acquire", "reentered")["owner"]
    connect(relay.address).call("acquire", "reentered", owner=owner)
    assert flags("reentered") == [True, False]

    client.call("enter", "outer")
    client.call("inside", "borrowed", lock="outer", wait_ms=0)
    client.call("release", "outer")
    assert (flags("outer"), flags("borrowed")) == ([True], [False])

    relay.breaks_at_acquire = True
    client.call("acquire", "repeated", wait_ms=30_000)
    assert flags("repeated") == [True, False]

    relay.acquire_errors.append(types_pb2.Error(code=grpc.StatusCode.UNAVAILABLE.value[0], message="the store did not respond"))
    client.call("acquire", "retried", wait_ms=30_000)
    assert flags("retried") == [True, False]
