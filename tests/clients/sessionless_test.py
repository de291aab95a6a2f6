# SPDX-License-Identifier: Apache-2.0
"""Rule 15 of docs/internals/library-contract.md, and the format of a serialized handle."""

import base64
import concurrent.futures
import contextlib
import json

import pytest

from daemon_calls import await_free, await_waiter, cli, state
from drivers import HERE, LANGUAGES, Client, Driver
from framework.waiting import TIMEOUT, stays, until

VECTORS = json.loads((HERE / "handles.json").read_text())


def encode(field):
    return base64.urlsafe_b64encode(field.encode()).rstrip(b"=").decode()


def held(client, lock):
    return client.call("check", lock)["held"]


def test_handles_are_read_and_written_alike(connect, folder):
    client = connect(f"unix://{folder}/nothing")
    for vector in VECTORS["valid"]:
        restored = client.call("restore", "k", handle=vector["text"])
        assert (restored["handle"], restored["key"], restored["tokens"]) == (vector["text"], vector["key"], [vector["token"]])
        assert vector["owner"] not in restored["shown"] and encode(vector["owner"]) not in restored["shown"]
        assert not held(client, "k")
    owner = encode(VECTORS["valid"][0]["owner"])
    too_long = {"a long key": f"hf1.7.bg.{encode('k' * 513)}.{owner}.aA", "a megabyte": f"hf1.7.bg.aw.{owner}.{'a' * 2**20}"}
    for name, text in {**VECTORS["invalid"], **too_long}.items():
        response = client.start("restore", "k", handle=text).result(TIMEOUT)
        assert response.get("error") == "invalid_argument" and owner not in response["message"], name
    for text in VECTORS["newer"]:
        response = client.start("restore", "k", handle=text).result(TIMEOUT)
        assert response.get("error") == "invalid_argument" and "newer" in response["message"]


def test_a_lock_passes_from_a_dead_process_to_another_language(connect, driver, stack, two_daemons):
    first, second = two_daemons
    program = stack.enter_context(contextlib.closing(Driver(LANGUAGES[LANGUAGES.index(driver.language) - 1])))
    request = Client(program)
    request.call("connect", addresses=[first.address], connect_timeout_ms=30_000)
    granted = request.call("acquire_sessionless", "k", note="job", lease_ms=20_000)
    assert held(request, "k")
    request.call("close")
    program.close()
    (holder,) = state(second, "k").holders
    assert (holder.note, holder.has_session) == ("job", False)
    version, token, namespace, key, _, hold_id = granted["handle"].split(".")
    assert [version, token, namespace, key, hold_id] == ["hf1", str(holder.fencing_token), *map(encode, ("default", "k", holder.hold_id))]

    worker = connect(second.address, namespace="another")
    assert worker.call("restore", "k", handle=granted["handle"])["tokens"] == granted["tokens"]
    assert not held(worker, "k")
    worker.call("renew", "k")
    assert held(worker, "k") and state(second, "k").holders[0].expires_in.seconds <= 20
    worker.call("renew", "k", lease_ms=60_000)
    assert state(second, "k").holders[0].expires_in.seconds > 20
    assert worker.error("renew", "k", lease_ms=600_000) == "invalid_argument"
    for _ in range(2):
        worker.call("release", "k")
    assert state(second, "k").free and not held(worker, "k") and worker.error("renew", "k") is not None


@pytest.mark.windows
def test_each_acquire_is_a_new_owner_that_can_wait(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire_sessionless", "k")
    assert [client.error("acquire_sessionless", "k", lock="b", wait_ms=wait) for wait in (0, 50)] == ["busy", "busy"]
    waiter = client.start("acquire_sessionless", "k", lock="b", wait_ms=50_000)
    await_waiter(daemon, "k")
    client.call("release", "k")
    assert "tokens" in waiter.result(TIMEOUT) and held(client, "b")
    assert [client.error("acquire_sessionless", "r", mode="shared") for _ in range(2)] == [None, None]
    assert [client.error("acquire_sessionless", "s", mode="permit", limit=2) for _ in range(3)] == [None, None, "busy"]


def test_a_stale_handle_never_touches_a_later_hold(connect, daemon):
    client = connect(daemon.address)
    handle = client.call("acquire_sessionless", "k")["handle"]
    client.call("restore", "worker", handle=handle)
    client.call("release", "worker")
    tokens = client.call("acquire_sessionless", "k", lock="later", lease_ms=20_000)["tokens"]
    assert client.start("renew", "k", lease_ms=60_000).result(15).get("reason") == "LEASE_EXPIRED"  # is not retried
    assert not held(client, "k")
    client.call("restore", "again", handle=handle)
    assert [client.error("release", name) for name in ("k", "again", "again")] == ["lost", "lost", None]
    (holder,) = state(daemon, "k").holders
    assert [holder.fencing_token] == tokens and holder.expires_in.seconds <= 20


def test_nothing_renews_it_unasked(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire_sessionless", "k", lease_ms=1500)
    await_free(daemon, "k")
    assert not held(client, "k") and client.error("renew", "k") == "lost"


def test_validity_belongs_to_one_handle(connect, daemon):
    client = connect(daemon.address)
    client.call("restore", "short", handle=client.call("acquire_sessionless", "k", lease_ms=60_000)["handle"])
    client.call("renew", "short", lease_ms=60_000)
    cli(daemon, "force-release", "--immediate", "k")
    assert client.error("renew", "short") == "lost" and not held(client, "short")

    client.call("restore", "worker", handle=client.call("acquire_sessionless", "k", lease_ms=4000)["handle"])
    client.call("renew", "worker", lease_ms=60_000)
    until(lambda: not held(client, "k"), 20, "the first handle expires on its own clock")
    client.call("renew", "k")
    assert held(client, "k")


def test_a_renewal_does_not_pass_the_max_hold(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire_sessionless", "k", max_hold_ms=4000)
    client.call("renew", "k", lease_ms=60_000)
    await_free(daemon, "k")
    assert not held(client, "k")


def test_a_lost_response_is_asked_for_again(connect, daemon, relay):
    client = connect(relay.address)
    relay.lose_response_to += ["Acquire", "Renew", "Release"]
    client.call("acquire_sessionless", "k")
    assert [holder.hold_count for holder in state(daemon, "k").holders] == [1]
    client.call("renew", "k")
    client.call("release", "k")
    assert state(daemon, "k").free and not relay.lose_response_to


def test_a_grant_that_arrives_expired_is_not_returned(connect, daemon, proxy):
    client = connect(f"unix://{proxy.path}")
    client.call("acquire_sessionless", "connects")
    with proxy.delaying_answers():
        call = client.start("acquire_sessionless", "k", lease_ms=3000)
        (expired,) = until(lambda: state(daemon, "k").holders, TIMEOUT, "the daemon has granted it")
        await_free(daemon, "k")
    assert call.result(TIMEOUT)["tokens"] > [expired.fencing_token]


def test_a_hold_whose_release_may_still_arrive_is_not_returned(connect, daemon, relay):
    client = connect(relay.address, connect_timeout_ms=1000)
    until(lambda: client.error("inspect", "k") is None, TIMEOUT, "the client has connected")
    relay.unavailable.add("Release")
    relay.passes_unary_acquires.clear()
    call = client.start("acquire_sessionless", "k", lease_ms=3000, wait_ms=60_000)
    until(lambda: "Acquire" in relay.unary_methods, TIMEOUT, "the request has left")
    stays(lambda: not call.done(), 3, "its lease passes on the client's clock")
    relay.passes_unary_acquires.set()
    (expired,) = until(lambda: state(daemon, "k").holders, TIMEOUT, "the daemon has granted it")
    assert call.result(TIMEOUT)["tokens"] > [expired.fencing_token]


def test_a_release_can_be_repeated_after_an_outage(connect, daemon):
    client = connect(daemon.address, connect_timeout_ms=2000)
    client.call("restore", "k", handle=connect(daemon.address).call("acquire_sessionless", "k", lease_ms=60_000)["handle"])
    daemon.kill()
    assert client.error("release", "k") == "unavailable"
    daemon.start()
    until(lambda: client.error("release", "k") is None, 20, "the release arrives")
    assert state(daemon, "k").free


def test_a_cancelled_acquire_holds_nothing(connect, daemon, proxy):
    client = connect(f"unix://{proxy.path}")
    client.call("acquire_sessionless", "taken")
    assert client.error("acquire_sessionless", "taken", lock="b", wait_ms=50_000, cancel_after_us=200_000) == "cancelled"
    client.call("renew", "taken")
    with proxy.delaying_answers():
        call = client.start("acquire_sessionless", "k", cancel_after_us=500_000)
        concurrent.futures.wait([call], timeout=3)
    assert call.result(TIMEOUT).get("error") == "cancelled"
    client.call("close")
    assert state(daemon, "k").free and not state(daemon, "taken").free
    until(lambda: state(daemon, "taken").queue_length == 0, 20, "the waiter has left")


def test_close_fails_a_waiting_acquire(connect, daemon):
    client = connect(daemon.address)
    client.call("acquire_sessionless", "k")
    waiter = client.start("acquire_sessionless", "k", lock="b", wait_ms=50_000)
    await_waiter(daemon, "k")
    client.call("close")
    assert "error" in waiter.result(20)
    until(lambda: state(daemon, "k").queue_length == 0, 20, "the waiter has left")
