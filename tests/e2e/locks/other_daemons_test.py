# SPDX-License-Identifier: Apache-2.0
"""Any hold can be released, retried or taken over at another daemon, on every store."""

import queue
from contextlib import ExitStack, closing

import pytest
from holdfast.v1 import lock_pb2, lock_pb2_grpc, session_pb2

from framework.access import PolicyFile, by_token, rule, token_of
from framework.admin_http import ADMIN, Metrics
from framework.http_api import Api
from framework.raw_session import RawSession
from framework.resuming import DEFAULT_FEATURES
from framework.waiting import TIMEOUT, boot_now, stays, until
from framework.watcher import Watcher

OK = (200, None)
RETRY = {"Idempotency-Key": "one value for all attempts"}


@pytest.fixture(name="shared_store", params=["redis", "cluster", "redlock", "zookeeper", "etcd", "postgres"])
def every_shared_store(request, new_store):
    return new_store(request.param)


@pytest.fixture(name="daemons")
def two_daemons(shared_store: str, stack: ExitStack) -> tuple[Api, Api]:
    return Api.start(stack, shared_store, ADMIN), Api.start(stack, shared_store, ADMIN)


def assert_ends_without_a_loss(api: Api) -> None:
    until(lambda: Metrics(api.daemon)("holdfast_sessions") == 0, TIMEOUT, "the former daemon has ended the session")
    assert Metrics(api.daemon)("holdfast_losses_total") == 0


def test_the_daemon_that_a_session_has_left_reports_no_loss(daemons: tuple[Api, Api]) -> None:
    former, other = daemons
    with RawSession(former.daemon.address, features=DEFAULT_FEATURES, ttl=5, lease=9) as first:
        hold = first.acquire("k", feed=2.5)
        first.break_off()
        first.ended.result(TIMEOUT)
    with RawSession(other.daemon.address, resumes=first) as second:
        second.ping()
        assert_ends_without_a_loss(former)
        assert other.lock("k")["holders"] and second.release(second.holds[hold.hold_id]) == 0


def test_an_http_hold_that_is_released_elsewhere_is_no_loss(daemons: tuple[Api, Api]) -> None:
    former, other = daemons
    assert other.release(former.post("hold", key="k", lease="6s")) == OK
    assert_ends_without_a_loss(former)


def test_a_release_ends_the_attempts_of_a_hold_at_every_daemon(daemons: tuple[Api, Api], shared_store: str) -> None:
    former, other = daemons
    semaphores = {} if shared_store.startswith("redlock") else {"permit": 3}
    for mode, limit in {"exclusive": 0, "shared": 0, **semaphores}.items():
        attempts = [api.post("hold", RETRY, key=mode, mode=mode, limit=limit) for api in (former, former, other, other)]
        assert len(other.lock(mode)["holders"]) == 4
        assert other.release(attempts[-1]) == OK and other.lock(mode)["free"]
    assert_ends_without_a_loss(other)


def test_a_release_of_an_ended_attempt_ends_only_the_same_lock(daemons: tuple[Api, Api]) -> None:
    former, other = daemons
    stranger = former.post("hold", key="k", mode="shared")
    former.post("hold", RETRY, key="k", mode="shared")
    ended = other.post("hold", RETRY, key="k", mode="shared", max_hold="3s")
    until(lambda: len(other.lock("k")["holders"]) == 2, TIMEOUT, "the retry has reached its max hold")
    assert other.release(ended)[0] == 410 and len(other.lock("k")["holders"]) == 1
    assert former.release(stranger) == OK
    later = former.post("hold", RETRY, key="k", mode="shared")
    assert other.release(ended)[0] == 410 and former.release(later) == OK


def test_a_retried_hold_is_lost_only_with_its_last_attempt(daemons: tuple[Api, Api], stack: ExitStack) -> None:
    former, other = daemons
    watcher = stack.enter_context(closing(Watcher(former.daemon.address)))
    first, retry = (api.post("hold", RETRY, key="k", lease="6s") for api in daemons)
    first.close()
    watcher.wait_for("granted k", "granted k", "released k", within=TIMEOUT)
    assert_ends_without_a_loss(former)
    retry.close()
    until(lambda: Metrics(other.daemon)("holdfast_losses_total") == 1, TIMEOUT, "the end of the last attempt is a loss")


def test_a_release_that_is_retried_at_the_former_daemon_is_no_loss(daemons: tuple[Api, Api]) -> None:
    former, other = daemons
    hold = former.post("hold", key="k", lease="6s")
    assert other.release(hold, RETRY) == OK and hold.event()["event"] == "lost"
    assert former.release(hold, RETRY)[0] == 410
    assert_ends_without_a_loss(former)


def test_a_release_at_another_daemon_wakes_each_waiter_in_turn(daemons: tuple[Api, Api]) -> None:
    home, other = daemons
    holder = home.post("hold", key="k", lease="60s")
    waiters = []
    for length in range(1, 6):
        waiters.append(home.begin("hold", key="k", lease="60s", wait="60s"))
        home.wait_queue("k", length)
    began = boot_now()
    for waiter in waiters:
        assert other.release(holder) == OK
        holder = waiter.wait()
        assert holder.outcome == OK
    assert boot_now() - began < 15  # without a notification, each waits for the retry after 5 s


@pytest.mark.parametrize("path", ["hold", "acquire"])
def test_locks_that_are_released_elsewhere_fill_no_quota(shared_store: str, stack: ExitStack, folder: str, path: str) -> None:
    policy = PolicyFile(folder, {"worker": by_token("worker", sessions=1, holds=1)}, [rule("worker", "acquire")])
    home, other = (Api.start(stack, shared_store, policy.option) for _ in range(2))
    token = {"Authorization": f"Bearer {token_of('worker')}"}
    for job in range(8):
        lock = home.post(path, token, key=f"job{job}")
        assert lock.outcome == OK
        if job % 2:
            lock.close()
        assert (home if job % 4 == 3 else other).release(lock, token) == OK
    assert home.post(path, token, key="held").outcome == OK
    assert home.post(path, token, key="one too many").outcome == (429, "LIMIT_REACHED")


def test_a_retry_with_other_terms_is_refused_at_another_daemon(daemons: tuple[Api, Api]) -> None:
    home, other = daemons
    lock = home.post("acquire", RETRY, key="k", mode="shared", lease="40s")
    assert other.post("acquire", RETRY, key="k", mode="exclusive", lease="40s").outcome == (422, "COMMAND_MISMATCH")
    assert other.post("acquire", RETRY, key="k", mode="shared", lease="50s").outcome == (422, "COMMAND_MISMATCH")
    assert other.post("acquire", RETRY, key="k", mode="shared", lease="40s").body["handle"] == lock.body["handle"]
    assert other.release(lock) == OK and other.lock("k")["free"]


def test_a_daemon_that_wakes_up_does_not_keep_a_lock_for_a_client_that_left(daemons: tuple[Api, Api]) -> None:
    """The daemon sees the same as after a pause: a grant, and then at once the end of a live process's stream."""
    home, other = daemons
    with RawSession(home.daemon.address, features=DEFAULT_FEATURES, ttl=0, lease=3) as session:
        assert session.opened.direct
        session.acquire("k", max_hold=600)
        session.break_off()
    assert other.post("acquire", key="k", wait="15s").outcome == OK


def test_a_daemon_whose_clients_only_wait_and_watch_is_healthy(daemons: tuple[Api, Api]) -> None:
    """Nothing that a store leaves unanswered by design may look like its silence."""
    home, other = daemons
    assert other.post("acquire", key="k", lease="60s").outcome == OK
    with RawSession(home.daemon.address, features=[*DEFAULT_FEATURES, "health"], ttl=3) as session:
        stub = lock_pb2_grpc.LockServiceStub(session.channel)
        watch = stub.Watch(lock_pb2.WatchRequest())
        next(watch)
        home.begin("acquire", key="k", wait="60s")
        stays(lambda: not any(event.HasField("health") for event in session.arrived), 7, "the session gets no health event")
        assert home.daemon.health() == "SERVING"
        requests = queue.SimpleQueue()
        requests.put(session_pb2.SessionRequest(probe={"key": "k"}))
        events = (event for response in stub.Session(iter(requests.get, None), timeout=TIMEOUT) for event in response.events)
        statuses = [next(events).health.status for _ in range(2)]
        requests.put(None)
        assert statuses == [session_pb2.HEALTH_STATUS_PENDING, session_pb2.HEALTH_STATUS_SERVING]
