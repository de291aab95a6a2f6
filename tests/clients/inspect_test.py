# SPDX-License-Identifier: Apache-2.0
"""Rule 14 of docs/internals/library-contract.md."""

import pytest
from holdfast.v1 import requests_pb2

from daemon_calls import await_waiter
from framework.access import PolicyFile, by_token, rule, token_of
from framework.daemon import Daemon
from framework.waiting import TIMEOUT, until


def summary(client, key):
    found = client.call("inspect", key)
    holders, waiters = ([entry["note"] for entry in found[side]] for side in ("holders", "waiters"))
    assert (found["holder_count"], found["waiter_count"]) == (len(holders), len(waiters))
    return found["locked"], holders, waiters


@pytest.mark.rows("locked")
def test_it_shows_holders_and_a_minimum_hold(connect, daemon):
    client = connect(daemon.address, namespace="shop")
    assert summary(client, "k") == (False, [], [])
    tokens = client.call("acquire", "k", note="import", min_hold_ms=60_000)["tokens"]
    assert [(holder["note"], [holder["token"]]) for holder in client.call("inspect", "k")["holders"]] == [("import", tokens)]
    assert summary(connect(daemon.address), "k") == (False, [], [])
    client.call("release", "k")
    assert summary(client, "k") == (True, [], [])
    for name in "ab":
        client.call("acquire", "r", lock=name, mode="shared", note="reader")
    assert summary(client, "r") == (True, ["reader", "reader"], [])
    assert client.error("inspect", "") == "invalid_argument"


def test_it_lists_the_candidates_of_all_daemons_in_order(connect, driver, two_daemons):
    first, second = (connect(daemon.address) for daemon in two_daemons)
    first.call("campaign", "e", value="leader")
    for count, client in enumerate((second, first), 1):
        client.start("campaign", "e", lock="candidate", value=f"candidate {count}")
        await_waiter(two_daemons[0], "e", count)

    def complete():
        found = second.call("inspect", "e")
        return [waiter["note"] for waiter in found["waiters"]] == ["candidate 1", "candidate 2"] and found["holders"][0]["pid"]

    assert until(complete, TIMEOUT, "the other daemon has published its clients") == driver.process.pid


@pytest.mark.rows("holders", "waiters", "holder count")
def test_it_returns_every_detail_and_counts_the_unlisted(connect, fake):
    daemon, program = fake(), {"name": "billing", "host": "web-1", "pid": 42}
    holder = {"note": "h", "mode": "MODE_SHARED", "fencing_token": 7, "held_for": {"seconds": 3}, "expires_in": {"seconds": 4}, "client": program}
    waiter = {"note": "w", "mode": "MODE_PERMIT", "waiting_for": {"seconds": 5}, "client": program}
    daemon.state = requests_pb2.KeyState(key="k", holders=[holder], holder_count=1500, waiters=[waiter], queue_length=200)
    found = connect(daemon.address).call("inspect", "k")
    assert (found["holder_count"], found["waiter_count"]) == (1500, 200)
    (holder,), (waiter,) = found["holders"], found["waiters"]
    assert holder.items() >= {"note": "h", "token": 7, "held_ms": 3000, "expires_ms": 4000, **program}.items()
    assert waiter.items() >= {"note": "w", "waited_ms": 5000, **program}.items()
    assert (holder["mode"].lower(), waiter["mode"].lower()) == ("shared", "permit")


def test_it_tries_every_address_and_an_outage_is_an_error(connect, daemon, folder):
    nothing = f"unix://{folder}/nothing"
    assert summary(connect(nothing, daemon.address), "k") == (False, [], [])
    assert connect(nothing, connect_timeout_ms=300).error("inspect", "k") == "unavailable"


def test_it_needs_only_the_right_to_inspect(connect, stack, folder):
    policy = PolicyFile(folder, {"viewer": by_token("viewer", sessions=0)}, [rule("viewer", "inspect", prefix="k")])
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", policy.option))
    client = connect(daemon.address, token=token_of("viewer"))
    assert summary(client, "k") == (False, [], [])
    assert client.error("inspect", "other") == "permission_denied"
    client.call("close")
    assert client.error("inspect", "k") is not None
