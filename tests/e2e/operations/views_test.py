# SPDX-License-Identifier: Apache-2.0
"""inspect, ls, top, doctor, the console and the busy message say the same of a key, in each of its states."""

import json
import math
import re
from contextlib import closing

import pytest
from holdfast.v1 import requests_pb2, types_pb2

from framework.admin_http import ADMIN, fetch
from framework.cli import holdfast
from framework.daemon import Daemon
from framework.doctor import Report
from framework.postgres_server import PostgresServer
from framework.raw_session import RawSession
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

HOUR = 3600
READER, PERMIT = {"mode": types_pb2.MODE_SHARED}, {"mode": types_pb2.MODE_PERMIT, "limit": 2}


class Pair:
    """The locks are used at one daemon, and the operator is connected to another."""

    def __init__(self, stack, url, *options):
        self._stack = stack
        options = ("--max-lease=1h", "--release-delay=default:delayed=1m", *options)
        self.users, self.operators = (stack.enter_context(Daemon(url, ADMIN, *options, ready=False)) for _ in range(2))
        until(lambda: all(holdfast(daemon.address, "ls").returncode == 0 for daemon in (self.users, self.operators)), TIMEOUT, "both run")
        self.client = stack.enter_context(UnaryClient(self.users.address))

    def session(self):
        return self._stack.enter_context(closing(RawSession(self.users.address, client_name="billing", ttl=600)))

    def wait(self, key, **fields):
        self.session().begin_acquire(key, wait=HOUR, note="the waiter", **fields)
        until(lambda: [one.get("note") for one in self.json("inspect", key)[0]["waiters"]] == ["the waiter"], TIMEOUT, "it is published")

    def cli(self, *arguments):
        run = holdfast(self.operators.address, *arguments)
        return run.stdout + run.stderr

    def json(self, *arguments):
        return [json.loads(line) for line in self.cli("--json", *arguments).splitlines()]

    def console(self, path):
        return json.loads(fetch(f"{self.operators.admin}/api/{path}").text)


@pytest.fixture
def pair(stack, redis_server):
    return Pair(stack, redis_server.url, "--no-grace")


def end_of(blocker):
    return float(blocker["endsWithin"].removesuffix("s")) if "endsWithin" in blocker else blocker.get("ends_within_ms", math.inf) / 1000


def assert_views(pair, key, holders, waiters, blockers, busy=()):
    """`blockers`: for each its kind, a pattern of its message, and its bound in seconds when the state began."""
    inspected, (listed,), (sampled,) = pair.json("inspect", key)[0], pair.json("ls", key), pair.json("top", key, "--interval=100ms")
    (row,), panel = pair.console("locks")["locks"], pair.console(f"key?key={key}")["state"]
    states = {"inspect": inspected, "ls": listed, "top": sampled, "console list": {**row, "queue_length": row["waiters"]},
              "console panel": {"holders": [], "blockers": [], "queue_length": panel.get("queueLength", 0), **panel}}
    texts = {"inspect": pair.cli("inspect", key), "ls": pair.cli("ls", key), "doctor": str(Report(pair.operators, key))}
    if blockers and busy is not None:
        # A busy message does without the blockers if asking for them takes a second.
        states["busy"] = until(lambda: (one := pair.json("acquire", key, *busy)[0])["blockers"] and one, TIMEOUT, "it has blockers")
        texts["busy"] = until(lambda: re.search(blockers[0][1], one := pair.cli("acquire", key, *busy)) and one, TIMEOUT, "it names them")

    for view, state in states.items():
        assert (sorted(holder.get("note", "") for holder in state["holders"]), state["queue_length"]) == (holders, waiters), view
        assert [one["kind"].removeprefix("BLOCKER_KIND_") for one in state["blockers"]] == [kind for kind, _, _ in blockers], view
        for shown, (_, pattern, bound) in zip(state["blockers"], blockers, strict=True):
            assert re.fullmatch(pattern, shown["message"]) and bound - TIMEOUT <= end_of(shown) <= bound, view
    for view, text in texts.items():
        assert all(note in text for note in holders) and all(re.search(pattern, text) for _, pattern, _ in blockers), (view, text)
        assert (f"{waiters} waiting" in text) == (waiters > 0) and not re.search(r'  free|"free"', text), (view, text)
    header, line = pair.cli("top", key, "--interval=100ms").splitlines()[3:5]
    limit = line[:header.index("LIMIT") + len("LIMIT")].split()[-1]
    last = max((bound for _, _, bound in blockers), default=None)
    assert re.fullmatch("-" if last is None else "none" if last == math.inf else r"\d+[mh]\d\d[sm]", limit), line


def test_a_free_key(pair):
    assert pair.cli("inspect", "k") == "k  free\n" and pair.json("inspect", "k")[0]["blockers"] == []
    assert Report(pair.operators, "k").names("ok", "key", "free")
    assert pair.json("ls") == pair.console("locks")["locks"] == []


def test_a_holder_with_a_max_hold_and_a_waiter(pair):
    pair.session().acquire("k", max_hold=HOUR, note="the holder")
    pair.wait("k")
    assert_views(pair, "k", ["the holder"], 1, [("HELD", r"locked for at most \w+", HOUR)])
    assert re.search(r"unless its session renews it, max hold in 5\dm", pair.cli("inspect", "k"))


def test_a_holder_without_a_max_hold(pair):
    pair.client.acquire("k", lease=HOUR, max_hold=0, note="the holder")
    assert_views(pair, "k", ["the holder"], 0, [("HELD", "locked, with no max hold", math.inf)])
    assert "unless its holder renews it" in pair.cli("inspect", "k")


def test_a_force_released_holder_is_not_called_renewed(pair):
    pair.client.acquire("k", lease=HOUR, max_hold=0, note="the holder")
    pair.cli("force-release", "k")
    assert_views(pair, "k", ["the holder"], 0, [("HELD", r"locked for at most \w+", HOUR)])
    assert all("no longer renewed (max hold or force-release)" in pair.cli(view, "k") for view in ("inspect", "doctor", "acquire"))


def test_a_release_delay_adds_to_the_max_hold(pair):
    pair.session().acquire("delayed", max_hold=HOUR, note="the holder")
    assert_views(pair, "delayed", ["the holder"], 0, [("HELD", r"locked for at most \w+", HOUR + 60)])
    assert end_of(pair.json("inspect", "delayed")[0]["blockers"][0]) > HOUR


def test_a_minimum_hold_after_its_release(pair):
    pair.client.release(pair.client.acquire("k", min_hold=HOUR, max_hold=0))
    pair.wait("k")
    assert_views(pair, "k", [], 1, [("KEPT", r"locked by a minimum hold or release delay for at most \w+", HOUR)])


def test_readers_block_until_the_last_has_ended(pair):
    for note, hours in (("first", 1), ("second", 2)):
        pair.session().acquire("k", max_hold=hours * HOUR, note=note, **READER)
    assert_views(pair, "k", ["first", "second"], 0, [("HELD", r"locked against writers for at most \w+", 2 * HOUR)])
    pair.wait("k")
    assert "new readers queue behind a writer" in pair.cli("inspect", "k")


def test_permits_block_until_the_first_has_ended(pair):
    pair.session().acquire("k", max_hold=2 * HOUR, note="first", **PERMIT)
    assert_views(pair, "k", ["first"], 0, [])
    pair.session().acquire("k", max_hold=HOUR, note="second", **PERMIT)
    assert_views(pair, "k", ["first", "second"], 0, [("HELD", r"all permits are in use for at most \w+", HOUR)], ["--permits=2"])


def test_a_permit_in_its_minimum_hold_counts(pair):
    pair.session().acquire("k", max_hold=0, note="first", **PERMIT)
    pair.client.release(pair.client.acquire("k", min_hold=HOUR, max_hold=0, **PERMIT))
    pattern = r"all permits are in use for at most \w+, 1 by a minimum hold or release delay"
    assert_views(pair, "k", ["first"], 0, [("HELD", pattern, HOUR)], ["--permits=2"])


def test_another_programs_lock(pair, redis_server):
    redis_server.client.hset("holdfast:default:k", "another-program", 1)
    assert_views(pair, "k", [""], 0, [("HELD", "locked until another program releases it or lets it expire", math.inf)])


def test_a_key_that_is_reserved_for_a_waiter(pair):
    with UnaryClient(pair.operators.address) as operator:
        def while_reserved(view):  # a reservation is too short for several views
            grant = operator.acquire("k", wait=TIMEOUT)
            waiter = pair.client.begin_acquire("k", wait=TIMEOUT, ordering=types_pb2.ORDERING_FIFO)
            operator.wait_queue("k", 1)
            pair.users.program.stop()
            operator.release(grant)
            seen = view()
            pair.users.program.go_on()
            pair.client.release(waiter.result(TIMEOUT).grant)
            return seen

        def blockers():
            return [one.message for one in operator.inspect("k").blockers if one.kind == requests_pb2.BLOCKER_KIND_RESERVED]

        def refusal():
            run = holdfast(pair.operators.address, "force-release", "k")
            return run.returncode == 124 and run.stdout

        assert until(lambda: while_reserved(blockers), TIMEOUT, "a reservation is seen")[0].startswith("reserved for the next waiter for at most")
        assert "a reservation for the next waiter" in until(lambda: while_reserved(refusal), TIMEOUT, "force-release meets a reservation")


def test_a_grace_period_with_only_a_waiter(stack, redis_server):
    pair = Pair(stack, redis_server.url)
    assert all("the store is in a grace period for at most" in pair.cli(*view) for view in (["ls"], ["top", "--interval=100ms"]))
    pair.wait("k")
    assert_views(pair, "k", [], 1, [("GRACE_PERIOD", r"the store is in a grace period for at most \w+", HOUR)], busy=None)
    assert "grace period" in pair.cli("acquire", "k")
    assert pair.client.list() == [], "a program that has not asked for them gets no free keys"


@pytest.mark.extended
def test_a_key_that_a_transaction_pins(stack):
    server = stack.enter_context(PostgresServer())
    pair = Pair(stack, server.url, "--no-grace")
    grant = pair.client.acquire("k")
    transaction = stack.enter_context(closing(server.connect()))
    transaction.cursor().execute("SELECT holdfast.assert_held('default', 'k', %s)", (grant.fencing_token,))
    pair.client.release(grant)
    pair.wait("k")
    assert_views(pair, "k", [], 1, [("PINNED", r"pinned by an open transaction \(assert_held\) until that ends", math.inf)])


def test_the_text_has_what_the_json_has(pair):
    session = pair.session()
    for _ in range(2):
        session.acquire("k", owner="an owner of two counts", min_hold=HOUR, max_hold=2 * HOUR, note="the holder", **PERMIT)
    holder = until(lambda: (one := pair.json("inspect", "k")[0]["holders"][0]).get("client") and one, TIMEOUT, "its client is published")
    client = holder["client"]
    facts = [holder[name] for name in ("owner_fingerprint", "hold_id", "note", "fencing_token")]
    facts += [client[name] for name in ("name", "host", "peer", "daemon_id")] + ["count 2", "max hold in 1h5", "minimum hold for 5"]
    text = pair.cli("inspect", "k")
    assert [fact for fact in facts if str(fact) not in text] == [], text


def test_a_lock_keeps_its_age_through_a_restart_of_redis(pair, redis_server):
    pair.session().acquire("k", lease=HOUR, max_hold=0)
    until(lambda: pair.client.inspect("k").holders[0].held_for.seconds >= 2, TIMEOUT, "the lock has an age")
    redis_server.restart()
    (state,) = until(lambda: [one for one in pair.json("ls") if one.get("holders")], TIMEOUT, "the lock is reclaimed")
    assert state["holders"][0]["held_for_ms"] >= 2000


def test_a_session_names_its_process_and_keys(pair):
    pair.client.acquire("taken", lease=HOUR)
    session = pair.session()
    for number in range(10):
        session.acquire(f"k{number}", namespace="shop")
    session.begin_acquire("taken", wait=HOUR)
    pair.client.wait_queue("taken", 1)
    text = holdfast(pair.users.address, "sessions").stdout
    assert re.search(r"billing on \S+, .*; holds shop:k0, .*, shop:k7 and 2 more; waits for taken\n", text), text
    (row,) = json.loads(fetch(f"{pair.users.admin}/api/sessions").text)["sessions"]
    assert row["client"]["host"] and len(row["heldKeys"]) == 8 and row["awaitedKeys"] == [{"namespace": "default", "key": "taken"}]


def test_the_console_knows_the_losses_of_other_daemons(pair):
    assert pair.console("losses") == {"ages": []}
    session = pair.session()
    session.wait_lost(session.acquire("k", max_hold=0.2), TIMEOUT)
    until(lambda: len(pair.console("losses")["ages"]) == 1, TIMEOUT, "the loss is known")
