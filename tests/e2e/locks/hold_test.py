# SPDX-License-Identifier: Apache-2.0
"""Holds, over gRPC and HTTP: the daemon renews, and frees the key only when the client cannot rely on it."""

import http.client
import itertools
import json
import os
import random
import signal
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest

from framework.access import PolicyFile, audit_lines, by_token, rule, token_of
from framework.admin_http import ADMIN, Metrics
from framework.cli import holdfast
from framework.hold_apis import GrpcHolds, HttpHolds
from framework.http_api import Api, Call, process
from framework.process import Program
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.waiting import TIMEOUT, boot_now, until

OK = (200, None)
Encoding = type[Api]


@pytest.fixture(params=[GrpcHolds, HttpHolds], ids=["grpc", "http"])
def holds(request: pytest.FixtureRequest) -> Encoding:
    return request.param


def read_renewal(hold: Call) -> None:
    before = hold.valid_until
    until(lambda: hold.line() and hold.valid_until > before + 0.2, 20, "the validity grows")


def assert_granted_only_after(api: Api, hold: Call) -> None:
    assert api.post("acquire", key="k", wait="15s").body["fencing_token"] > hold.body["fencing_token"]
    assert boot_now() > hold.valid_until


def test_a_hold_outlasts_its_lease_unread_and_ends_with_its_release(stack: ExitStack, holds: Encoding, memory: str) -> None:
    api = holds.start(stack, memory, ADMIN, "--default-max-hold=0")
    hold = api.post("hold", key="k", lease="2s")
    assert (hold.body["event"], hold.body["direct"]) == ("granted", False)
    assert 100_000 < api.lock("k")["holders"][0]["max_hold_remaining_ms"] <= 180_000
    assert api.post("hold", key="k").outcome == (409, "BUSY")
    assert api.post("hold", key="other", max_hold="0s").outcome == (400, "INVALID_FIELD")
    assert api.post("hold", key="k", wait="2500ms").outcome == (409, "WAIT_EXPIRED")
    assert api.post("renew", handle=hold.body["handle"]).outcome == (400, "INVALID_FIELD")
    assert api.release(hold) == OK and api.lock("k")["free"]
    assert hold.event() == {"event": "released"}
    assert hold.sent + 2.5 < hold.valid_until < boot_now() + 2
    api.post("acquire", key="k")
    assert api.release(hold) == (410, "NOT_OWNER") and not api.lock("k")["free"]
    until(lambda: Metrics(api.daemon)("holdfast_sessions") == 0, 20, "no session is left")
    assert Metrics(api.daemon)("holdfast_losses_total") == 0


@pytest.mark.parametrize("drop", ["close", "proxy"])
def test_a_live_client_keeps_its_validity_after_a_drop(stack: ExitStack, holds: Encoding, memory: str, folder: str, drop: str) -> None:
    api = holds.start(stack, memory, f"--http=unix://{folder}/http", listen=f"unix://{folder}/grpc")
    proxy = stack.enter_context(closing(Relay(f"{folder}/proxy", f"{folder}/{api.name}")))
    connection = api.dial(proxy.path if drop == "proxy" else f"{folder}/{api.name}")
    hold = api.post("hold", over=connection, key="k", lease="2s", process=process(os.getppid() if drop == "proxy" else os.getpid()))
    assert hold.body["direct"] == (drop == "close")
    read_renewal(hold)
    (proxy.cut if drop == "proxy" else hold.close)()
    assert_granted_only_after(api, hold)


@pytest.mark.parametrize("inherited", [False, True])
def test_the_end_of_a_direct_process_frees_the_key(stack: ExitStack, holds: Encoding, memory: str, inherited: bool) -> None:
    api = holds.start(stack, memory)
    with Program(["sleep", "60"]) as worker:
        hold = api.post("hold", key="k", lease="3s" if inherited else "60s", process=process(worker.pid))
    assert hold.body["direct"]
    if not inherited:
        hold.close()
    api.wait_free("k")


def test_nothing_is_direct_behind_a_proxy(stack: ExitStack, holds: Encoding, memory: str) -> None:
    assert not holds.start(stack, memory, "--behind-proxy").post("hold", key="k", process=process(os.getpid())).body["direct"]


def test_a_loss_is_streamed_and_a_release_acknowledges_it(stack: ExitStack, holds: Encoding, memory: str) -> None:
    api = holds.start(stack, memory)
    frozen = api.post("hold", key="frozen", max_hold="1s")
    granted, forced = boot_now(), api.post("hold", key="k")
    assert holdfast(api.daemon.address, "force-release", "k").returncode == 0
    assert (frozen.event()["reason"], forced.event()["reason"]) == ("MAX_HOLD", "FORCED")
    assert frozen.valid_until < granted + 1
    assert not api.lock("k")["free"]
    assert api.release(forced) == (410, "LEASE_EXPIRED")
    api.wait_free("k")
    api.wait_free("frozen")


def test_validity_does_not_grow_during_an_outage(stack: ExitStack, holds: Encoding, redis_server: RedisServer) -> None:
    hold = holds.start(stack, redis_server.url).post("hold", key="k", lease="2s")
    redis_server.kill()
    killed = boot_now()
    assert hold.event()["reason"] == "LEASE_EXPIRED" and hold.valid_until < killed + 2


def test_a_retried_hold_is_one_lock_with_one_release(stack: ExitStack, holds: Encoding, store: str) -> None:
    api, retry = holds.start(stack, store), {"Idempotency-Key": uuid.uuid4()}
    dropped = api.post("hold", retry, key="k")
    dropped.close()
    still_open, last = api.post("hold", retry, key="k"), api.post("hold", retry, key="k")
    assert dropped.body["fencing_token"] == last.body["fencing_token"]
    assert api.release(last) == OK and still_open.event() == {"event": "released"}
    api.wait_free("k")


def test_another_daemon_names_and_releases_a_hold(stack: ExitStack, holds: Encoding, shared_store: str) -> None:
    one, other = (holds.start(stack, shared_store) for _ in range(2))
    for mode, limit in (("exclusive", 0), ("shared", 0), ("permit", 3)):
        hold = one.post("hold", {"Holdfast-Client-Name": "shop"}, key="k", mode=mode, limit=limit)
        until(lambda: other.lock("k")["holders"][0]["client_name"] == "shop", TIMEOUT, "the holder has a name")
        assert other.release(hold) == OK and other.lock("k")["free"]
        assert other.release(hold)[0] == 410
    assert other.post("acquire", key="k").outcome == OK


def test_a_release_at_another_daemon_is_no_loss_once_the_response_is_closed(stack: ExitStack, holds: Encoding, redis_server: RedisServer) -> None:
    one, other = holds.start(stack, redis_server.url, ADMIN), holds.start(stack, redis_server.url)
    closed = one.post("hold", key="k", lease="4s")
    closed.close()
    assert other.release(closed) == OK
    until(lambda: Metrics(one.daemon)("holdfast_holds") == 0, 20, "the first daemon has noticed")
    assert Metrics(one.daemon)("holdfast_losses_total") == 0
    still_open = one.post("hold", key="k", lease="2s")
    assert other.release(still_open) == OK and "released through another daemon" in still_open.event()["detail"]


def test_a_drain_refuses_waiters_and_waits_for_the_release(stack: ExitStack, holds: Encoding, memory: str) -> None:
    api = holds.start(stack, memory, "--drain-limit=1m")
    hold = api.post("hold", key="k")
    waiters = [api.begin(name, key="k", wait="1m") for name in ("acquire", "hold")]
    api.wait_queue("k", 2)
    api.daemon.program.signal(signal.SIGTERM)
    assert hold.event() == {"event": "draining", "limit_ms": 60_000}
    assert {call.wait().outcome for call in [*waiters, api.begin("hold", key="new")]} == {(503, "DRAINING")}
    assert api.release(hold) == OK and hold.event() == {"event": "released"}
    assert api.daemon.program.wait() == 0


def test_a_draining_daemon_releases_the_hold_of_another(stack: ExitStack, holds: Encoding, redis_server: RedisServer) -> None:
    one, draining = (holds.start(stack, redis_server.url, "--drain-limit=1m") for _ in range(2))
    own, foreign = draining.post("hold", key="own"), one.post("hold", key="k")
    draining.daemon.program.signal(signal.SIGTERM)
    assert own.event()["event"] == "draining"
    assert draining.release(foreign) == OK and one.lock("k")["free"]
    assert draining.release(foreign)[0] == 410
    assert draining.release(own) == OK and draining.daemon.program.wait() == 0


def test_a_waiter_that_leaves_gets_nothing(stack: ExitStack, holds: Encoding, memory: str) -> None:
    api = holds.start(stack, memory, ADMIN)
    hold, waiter = api.post("hold", key="k"), api.begin("hold", key="k", wait="1m")
    api.wait_queue("k", 1)
    waiter.close()
    api.wait_queue("k", 0)
    assert api.release(hold) == OK and api.lock("k")["free"]
    until(lambda: Metrics(api.daemon)("holdfast_sessions") == 0, 20, "no session is left")


def test_the_other_api_releases_a_hold(stack: ExitStack, holds: Encoding, memory: str) -> None:
    api = holds.start(stack, memory)
    other = (HttpHolds if holds is GrpcHolds else GrpcHolds)(stack, api.daemon)
    hold = api.post("hold", key="k", lease="3s")
    assert other.release(hold) == OK and api.lock("k")["free"]
    assert hold.event() == {"event": "released"}


def test_the_policy_and_its_quotas_apply(stack: ExitStack, holds: Encoding, memory: str, folder: str) -> None:
    policy = PolicyFile(folder, {"a": by_token("a", holds=1), "b": by_token("b")}, [rule(name, "acquire", prefix="k") for name in "ab"])
    api = holds.start(stack, memory, policy.option)
    a, b = ({"Authorization": f"Bearer {token_of(name)}"} for name in "ab")
    retry = {"Idempotency-Key": uuid.uuid4()}
    hold = api.post("hold", a | retry, key="k")
    assert api.post("hold", key="k").outcome == (401, "UNAUTHENTICATED")
    assert api.post("hold", b, key="other").outcome == api.release(hold, b) == (403, "PERMISSION_DENIED")
    assert api.post("hold", a, key="k2").outcome == (429, "LIMIT_REACHED")
    assert api.post("hold", b | retry, key="k").outcome == (409, "BUSY")
    until(lambda: any(line["principal"] == "b" for line in audit_lines(api.daemon)), TIMEOUT, "the denial is audited")
    policy.rules.pop(0)
    policy.reload(api.daemon)
    assert hold.event()["reason"] == "FORCED"


@pytest.mark.parametrize("graceful", [False, True])
def test_a_restart_keeps_the_last_validity_and_allows_the_release(stack: ExitStack, holds: Encoding, memory: str, graceful: bool) -> None:
    api = holds.start(stack, memory, "--drain-limit=100ms")
    released, hold = api.post("hold", key="released"), api.post("hold", key="k", lease="2s")
    if graceful:
        api.daemon.program.signal(signal.SIGTERM)
        assert [hold.event()["event"] for _ in range(2)] == ["draining", "ended"]
        assert api.daemon.program.wait() == 0
    api.daemon.restart()
    assert api.release(released) == OK and api.lock("released")["free"]
    assert_granted_only_after(api, hold)


def test_a_repeated_hold_keeps_its_lock_past_the_death_of_its_daemon(stack: ExitStack, holds: Encoding, redis_server: RedisServer) -> None:
    dying, other = (holds.start(stack, redis_server.url) for _ in range(2))
    retry = {"Idempotency-Key": uuid.uuid4()}
    first = dying.post("hold", retry, key="k", lease="3s")
    dying.daemon.kill()
    second = other.post("hold", retry, key="k", lease="3s")
    assert second.body["fencing_token"] == first.body["fencing_token"]
    assert other.post("hold", key="k", wait="4s").outcome == (409, "WAIT_EXPIRED")
    assert other.release(second) == OK and other.lock("k")["free"]


def test_validities_never_overlap_under_random_drops_and_crashes(stack: ExitStack, redis_server: RedisServer, folder: str) -> None:
    apis = [Api.start(stack, redis_server.url, f"--http=unix://{folder}/{name}", "--drain-limit=100ms") for name in "ab"]
    encodings = [*apis, *(GrpcHolds(stack, api.daemon) for api in apis)]
    relied_on: list[tuple[float, float, int]] = []  # from, until, token
    done = threading.Event()

    def use(call: Call, chance: random.Random) -> None:
        began, stopped = boot_now(), float("inf")
        try:
            if "event" in call.body and chance.random() < 0.2:
                call.line()
            if chance.random() < 0.9:  # otherwise the work goes on without a connection
                stopped = boot_now()
                chance.choice(encodings).release(call)
        finally:
            relied_on.append((began, min(stopped, call.valid_until), call.body["fencing_token"]))

    def contend(chance: random.Random) -> None:
        while not done.wait(0.01):
            name, retry = chance.choice(["acquire", "hold", "hold"]), {"Idempotency-Key": uuid.uuid4()}
            for is_abandoned in (True, False) if chance.random() < 0.3 else (False,):
                with (suppress(OSError, http.client.HTTPException, json.JSONDecodeError),
                      closing(chance.choice(encodings).begin(name, retry, key="k", lease="300ms", wait="2s")) as call):
                    if is_abandoned:
                        done.wait(chance.random() / 200)
                    elif call.wait().outcome == OK:
                        use(call, chance)

    with ThreadPoolExecutor(4) as pool, ExitStack() as stop:
        stop.callback(done.set)
        workers = [pool.submit(contend, random.Random(seed)) for seed in range(4)]
        for api, number in itertools.product(apis, (signal.SIGKILL, signal.SIGTERM)):
            api.daemon.program.signal(number)
            assert api.daemon.program.wait() in (0, -signal.SIGKILL)
            api.daemon.start()
            enough = len(relied_on) + 15
            until(lambda count=enough: len(relied_on) > count, 60, "the workers make progress")
    assert [worker.exception() for worker in workers] == [None] * 4
    spans = sorted(span for span in relied_on if span[0] < span[1])
    assert spans and [(a, b) for a, b in itertools.pairwise(spans) if a[1] > b[0] or a[2] >= b[2]] == []
