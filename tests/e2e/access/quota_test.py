# SPDX-License-Identifier: Apache-2.0
"""Each quota is reached, names itself, spares other identities, and recovers."""

import collections
import contextlib

import pytest
from holdfast.v1 import admin_pb2

from framework.access import Caller, PolicyFile, by_token, refusal, rule
from framework.daemon import Daemon
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, boot_to, stays, until

EXHAUSTED = ("RESOURCE_EXHAUSTED", "LIMIT_REACHED")


@pytest.fixture
def limited(folder):
    """Starts a daemon, and returns a caller with these quotas and one without any."""
    with contextlib.ExitStack() as stack:
        def start(store, **quotas):
            policy = PolicyFile(folder, {"ann": by_token("ann", **quotas), "bob": by_token("bob")},
                                [rule("*", "acquire", "inspect", "watch", "force-release")])
            daemon = stack.enter_context(Daemon(store, "--no-grace", policy.option))
            return [stack.enter_context(Caller(daemon.address, name)) for name in ("ann", "bob")]

        yield start


def exceeded(action, *arguments, **fields):
    """The quota that refuses the action; None if it succeeds."""
    refused = refusal(action, *arguments, **fields)
    if refused is None:
        return None
    name = refused.field.removeprefix("quota.")
    assert refused == EXHAUSTED and f"'{name}'" in refused.message and 0 < refused.retry_after <= 20
    return name


def test_sessions(limited, memory):
    ann, bob = limited(memory, sessions=2)
    first, _ = ann.session(), ann.session()
    assert exceeded(ann.session) == "sessions"
    assert [exceeded(bob.session) for _ in range(3)] == [None] * 3
    first.half_close()
    until(lambda: exceeded(ann.session) is None, 10, "there is room for a session")
    assert exceeded(ann.session) == "sessions"


def test_holds_with_and_without_a_session_count_together(limited, store):
    ann, bob = limited(store, holds=2)
    session = ann.session()
    hold, sessionless = session.acquire("a"), ann.acquire("b")
    assert exceeded(session.acquire, "c") == exceeded(ann.acquire, "c") == "holds"
    assert len(bob.acquire_all(["x", "y", "z"])) == 3
    # Re-entries, renewals and releases need no room.
    assert ann.acquire("b", owner=sessionless.owner).hold_count == 2
    session.acquire("a", owner=hold.owner)
    ann.renew(sessionless)
    assert ann.release(sessionless) == 1 and exceeded(ann.acquire, "c") == "holds"
    assert ann.release(sessionless) == 0
    assert exceeded(ann.acquire_all, ["c", "d"]) == "holds"
    until(lambda: exceeded(ann.acquire, "c") is None, 10, "the refused set is undone")
    assert [session.release(hold), session.release(hold)] == [1, 0]
    assert exceeded(session.acquire, "d") is None


def test_concurrent_acquires_do_not_overshoot_the_holds(limited, store):
    ann, _ = limited(store, holds=10)
    session = ann.session()
    with session.batched():
        futures = [session.begin_acquire(f"s{n}") for n in range(50)]
    futures += [ann.begin_acquire(f"u{n}") for n in range(50)]
    assert [exceeded(future.result, 30) for future in futures].count(None) == 10


def test_waits_for_busy_keys_do_not_count_as_holds(limited, store):
    ann, bob = limited(store, holds=2)
    grants = bob.acquire_all([f"k{n}" for n in range(5)])
    session = ann.session()
    with session.batched():
        futures = [session.begin_acquire(grant.key, wait=60) for grant in grants]
    for grant in grants:
        bob.wait_queue(grant.key, 1)
    for grant in grants:
        bob.release(grant)
    assert collections.Counter(exceeded(future.result, 30) for future in futures) == {None: 2, "holds": 3}


def test_waits_for_free_keys_do_not_overshoot_the_holds(limited, store):
    ann, _ = limited(store, holds=10)
    session = ann.session()
    with session.batched():
        futures = [session.begin_acquire(f"k{n}", wait=60) for n in range(50)]
    assert collections.Counter(exceeded(future.result, 30) for future in futures) == {None: 10, "holds": 40}


@pytest.mark.parametrize("outer", ["session", "sessionless"])
def test_a_re_entry_from_another_session_needs_no_room(limited, store, outer):
    ann, bob = limited(store, holds=1, waiters=0)
    hold = (ann.session() if outer == "session" else ann).acquire("k")
    bob.session().begin_acquire("k", wait=60)
    bob.wait_queue("k", 1)
    assert exceeded(ann.session().acquire, "k", owner=hold.owner, wait=60) is None
    assert exceeded(ann.session().acquire, "other", owner=hold.owner) == "holds"


def test_a_sessionless_lock_stops_counting_when_it_expires_or_is_forced(limited, store):
    ann, bob = limited(store, holds=1)
    ann.acquire("short", lease=0.2)
    until(lambda: exceeded(ann.acquire, "long") is None, 10, "the expired lock no longer counts")
    assert exceeded(ann.acquire, "third") == "holds"
    bob.admin.ForceRelease(admin_pb2.ForceReleaseRequest(key="long", immediate=True))
    assert exceeded(ann.acquire, "third") is None


def test_a_sessionless_lock_is_followed_through_another_daemon(limited, shared_store):
    ann, _ = limited(shared_store, holds=1)
    elsewhere, _ = limited(shared_store, holds=1)
    grant = ann.acquire("a", lease=2)
    first_lease_ends = boot_now() + 2
    elsewhere.renew(grant, lease=60)
    boot_to(first_lease_ends)
    stays(lambda: exceeded(ann.acquire, "b") == "holds", 0.3, "the renewed lock still counts")
    elsewhere.release(grant)
    until(lambda: exceeded(ann.acquire, "b") is None, 10, "the released lock no longer counts")


def test_sessionless_locks_are_bounded_without_a_policy(store):
    with Daemon(store, "--no-grace", "--max-sessionless-holds=2") as daemon, UnaryClient(daemon.address) as client:
        first, _ = client.acquire("a"), client.acquire("b")
        refused = refusal(client.acquire, "c")
        assert refused == EXHAUSTED and "--max-sessionless-holds" in refused.message
        client.release(first)
        client.acquire("c", lease=0.2)
        until(lambda: client.is_granted("d"), 10, "the expired lock no longer counts")


def test_waiters_count_only_requests_that_have_to_wait(limited, store):
    ann, bob = limited(store, waiters=2)
    first, _ = bob.acquire_all(["a", "b"])
    session = ann.session()
    waiters = [session.begin_acquire("a", wait=60) for _ in range(2)]
    bob.wait_queue("a", 2)
    for key in ("a", "b"):
        assert exceeded(session.acquire, key, wait=60) == exceeded(ann.acquire_all, [key, "c"], wait=60) == "waiters"
    assert exceeded(session.acquire, "free", wait=60) is None
    assert outcome(ann.try_acquire("a")) == "BUSY"
    assert outcome(bob.try_acquire("a", wait=0.05)) == "WAIT_EXPIRED"
    bob.release(first)
    waiters[0].result(10)
    assert outcome(ann.try_acquire("b", wait=0.05)) == "WAIT_EXPIRED"


def test_watches(limited, memory):
    ann, bob = limited(memory, watches=1)
    watch = ann.watch()
    assert exceeded(ann.watch) == "watches"
    assert exceeded(bob.watch) is None
    watch.cancel()
    until(lambda: exceeded(ann.watch) is None, 10, "there is room for a watch")


def test_the_rate_refuses_acquires_but_no_retry_renewal_or_release(limited, memory):
    ann, bob = limited(memory, acquires_per_second=1)
    session = ann.session()
    with session.batched():
        futures = [session.begin_acquire(key, command_id=key) for key in ("a", "b", "a")]
    refused = refusal(futures[1].result, 10)
    hint_ends = boot_now() + refused.retry_after
    assert exceeded(futures[1].result) == "acquires-per-second"
    assert exceeded(futures[0].result, 10) is exceeded(futures[2].result, 10) is None
    [hold] = session.holds.values()
    for _ in range(20):
        session.renew(hold)
        bob.release(bob.acquire("x"))
    assert session.release(hold) == 0
    boot_to(hint_ends)
    assert len(ann.acquire_all([f"k{n}" for n in range(16)])) == 16
    assert exceeded(ann.acquire, "b") == "acquires-per-second"
