# SPDX-License-Identifier: Apache-2.0
"""A new policy ends exactly what it no longer allows, and a holder is notified before its key moves."""

import contextlib
import pathlib

import pytest

from framework.access import (
    DENIED,
    UNAUTHENTICATED,
    Caller,
    PolicyFile,
    by_token,
    refusal,
    rule,
    token_of,
)
from framework.cli import start_holdfast
from framework.daemon import Daemon
from framework.requests import outcome
from framework.waiting import stays, until

ALL = ("acquire", "inspect", "watch")


@pytest.fixture
def policy(folder):
    return PolicyFile(folder, {name: by_token(name) for name in ("ann", "bob")}, [rule("bob", *ALL), rule("ann", *ALL)])


@pytest.fixture
def daemon(store, policy):
    with Daemon(store, "--no-grace", policy.option) as running:
        yield running


@pytest.fixture
def ann(daemon):
    with Caller(daemon.address, "ann") as caller:
        yield caller


@pytest.fixture
def bob(daemon):
    with Caller(daemon.address, "bob") as caller:
        yield caller


def test_a_revoked_holder_is_notified_before_the_key_moves(daemon, policy, ann, bob):
    session = ann.session(acks=False)
    revoked, kept = session.acquire("k"), session.acquire("kept/k")
    successor = bob.session().begin_acquire("k", wait=60)
    policy.rules[1] = rule("ann", *ALL, prefix="kept/")
    policy.reload(daemon)
    assert session.wait_lost(revoked, 10) == "FORCED"
    stays(lambda: not successor.done(), 0.3, "the key waits for the acknowledgement")
    session.lost_ack(revoked.hold_id)
    successor.result(10)
    assert session.release(kept) == 0


def test_waiters_watches_and_sessionless_locks_lose_their_rights(daemon, policy, ann, bob):
    bob.acquire("busy")
    sessionless, session = ann.acquire("sessionless"), ann.session()
    waiters = [session.begin_acquire("busy", wait=60), session.begin_acquire_all(["busy", "kept/k"], wait=60)]
    bob.wait_queue("busy", 2)
    narrow, wide, exact = ann.watch("busy"), ann.watch(), ann.watch("kept", exact=True)
    policy.rules[1] = rule("ann", *ALL, prefix="kept/")
    policy.reload(daemon)
    assert [refusal(waiter.result, 10) for waiter in waiters] == [DENIED, DENIED]
    assert refusal(next, narrow) == DENIED
    assert refusal(next, exact) == refusal(ann.watch, "kept", True) == DENIED
    assert refusal(ann.renew, sessionless) == DENIED
    assert not bob.inspect("sessionless").free
    bob.acquire("hidden")
    bob.acquire("kept/seen")
    assert [event.key for event in next(wide).events] == ["kept/seen"]


def test_removing_a_token_closes_the_sessions_and_watches_that_used_it(daemon, policy, ann, bob):
    session, watch = ann.session(), ann.watch("quiet")
    hold = session.acquire("k")
    policy.identities["ann"] = by_token("ann's new one")
    policy.reload(daemon)
    assert session.wait_lost(hold, 10) == "SESSION_CLOSED"
    assert session.ended.result(10) == ("ABORTED", "SESSION_CLOSED")
    assert refusal(next, watch).code == "UNAVAILABLE"
    assert refusal(ann.watch) == refusal(ann.whoami) == UNAUTHENTICATED
    bob.wait_free("k", 10)


def test_the_cli_watches_through_a_token_rotation(daemon, policy, bob, folder):
    token = pathlib.Path(folder, "token")
    token.write_text(token_of("ann"))
    with start_holdfast(daemon.address, f"--auth-token-file={token}", "watch") as watch:
        watch.err.wait_for("watching")
        token.write_text(token_of("new"))
        policy.identities["ann"] = by_token("new")
        policy.reload(daemon)
        watch.out.wait_for("gap", 15)
        bob.acquire("after")
        watch.out.wait_for("after")
        policy.identities["ann"] = by_token("one that the file lacks")
        policy.reload(daemon)
        assert watch.wait() == 77


def test_a_higher_rate_applies_at_once(daemon, policy, ann):
    policy.identities["ann"] = by_token("ann", acquires_per_second=1)
    policy.reload(daemon)
    ann.acquire_all([f"k{n}" for n in range(16)])
    assert refusal(ann.acquire, "next").field == "quota.acquires-per-second"
    policy.identities["ann"] = by_token("ann", acquires_per_second=1000)
    policy.reload(daemon)
    assert refusal(ann.acquire, "next") is None


def test_equal_owner_names_of_separate_identities_make_no_deadlock(daemon, policy, ann, bob):
    policy.rules[:] = [rule(name, *ALL, prefix=name) for name in ("ann", "bob")]
    policy.reload(daemon)
    one, two = "nightly-job-worker-1", "nightly-job-worker-2"
    anns, bobs = ann.session(), bob.session()
    anns.acquire("ann", owner=one)
    bobs.acquire("bob", owner=two)
    anns.begin_acquire("ann", owner=two, wait=60)
    ann.wait_queue("ann", 1)
    assert outcome(bobs.try_acquire("bob", owner=one, wait=0.3)) == "WAIT_EXPIRED"


def test_a_resumable_session_keeps_its_lock_through_a_token_rotation(daemon, policy, bob, folder):
    token = pathlib.Path(folder, "token")
    token.write_text(token_of("ann"))
    with start_holdfast(daemon.address, f"--auth-token-file={token}", "run", "k", "--reconnect-grace=30s", "--",
                        "sh", "-c", "echo begun; exec sleep 60") as job:
        job.out.wait_for("begun")
        before = bob.inspect("k").holders[0].hold_id
        token.write_text(token_of("new"))
        policy.identities["ann"] = by_token("new")
        policy.reload(daemon)
        job.err.wait_for("reconnected to a daemon", 15)
        assert bob.inspect("k").holders[0].hold_id == before and "lost" not in job.err.text()


def test_a_broken_file_changes_nothing_and_a_fixed_one_needs_no_signal(daemon, policy, ann):
    session = ann.session()
    hold = session.acquire("k")
    for text in ("", "rules: [", "identities: {}", ","):
        policy.reload(daemon, text, says="the previous one stays in effect")
    assert refusal(ann.acquire, "k", namespace="new") == DENIED
    policy.rules.append(rule("ann", "acquire", namespace="new"))
    policy.write()
    until(lambda: refusal(ann.acquire, "k", namespace="new") is None, 10, "the new rule applies")
    assert session.release(hold) == 0


def test_a_daemon_does_not_take_over_a_hold_that_its_policy_forbids(redis_server, folder, policy):
    stricter = PolicyFile(folder, policy.identities, [rule("ann", *ALL, prefix="kept/")], "stricter.yaml")
    with contextlib.ExitStack() as stack:
        daemons = [stack.enter_context(Daemon(redis_server.url, "--no-grace", file.option)) for file in (policy, stricter)]
        first, second = (stack.enter_context(Caller(daemon.address, "ann")) for daemon in daemons)
        session = first.session(reconnect_grace=30)
        session.acquire("k")
        session.acquire("kept/k")
        session.break_off()
        session.ended.result(10)
        opened = second.session(resumes=session).opened
        assert ([grant.key for grant in opened.kept], [lost.key for lost in opened.lost]) == (["kept/k"], ["k"])
        assert not first.inspect("k").free
