# SPDX-License-Identifier: Apache-2.0
"""The framework's count of round trips, and its zones. tests/production tries both on every store."""

import socket
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.redis_server import RedisNode
from framework.relay import Relay
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until
from framework.zones import Zones


@pytest.fixture
def connect(stack):
    """Returns both ends of a new connection through `connect.relay`."""
    listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))

    def open_one():
        client = stack.enter_context(socket.create_connection(("127.0.0.1", open_one.relay.port), TIMEOUT))
        return client, stack.enter_context(listener.accept()[0])

    open_one.relay = stack.enter_context(closing(Relay(("127.0.0.1", 0), listener.getsockname())))
    return open_one


def deliver(sender, receiver):
    sender.sendall(b"x")
    assert receiver.recv(1) == b"x"


def test_requests_in_a_row_count_each_on_whichever_connection(connect):
    for client, server in [connect(), connect()] * 3:
        deliver(client, server)
        deliver(server, client)
    assert connect.relay.round_trips == 6


def test_requests_that_are_in_flight_together_count_once(connect):
    connections = [connect(), connect()] * 3
    for client, server in connections:
        deliver(client, server)
    for client, server in connections * 2:  # the second half are pushed messages
        deliver(server, client)
    assert connect.relay.round_trips == 1


def test_a_cut_separates_daemons_and_servers_of_other_zones_until_it_heals(stack, folder):
    zones = stack.enter_context(closing(Zones()))
    primary, replica = nodes = [stack.enter_context(RedisNode(folder)) for _ in range(2)]
    for zone, node in enumerate(nodes):
        node.env = zones.place(zone, node.port)
    primary.start()
    replica.start("--replicaof", "127.0.0.1", primary.port)
    until(lambda: replica.client.info("replication")["master_link_status"] == "up", TIMEOUT, "the replica follows")
    inside, outside = (stack.enter_context(UnaryClient(stack.enter_context(Daemon(primary.url, "--no-grace", env=zones.link(zone).env)).address))
                       for zone in (0, 1))

    zones.cut_off(0)
    waiting = outside.begin_acquire("outside", wait=TIMEOUT)
    inside.acquire("inside")
    stays(lambda: not waiting.done() and not replica.client.exists("holdfast:default:inside"), 1, "nothing crosses the cut")

    zones.heal()
    assert waiting.result(TIMEOUT).HasField("grant")
    until(lambda: replica.client.exists("holdfast:default:inside"), TIMEOUT, "the write arrives")
