# SPDX-License-Identifier: Apache-2.0
"""The code of client/python/RECIPES.md, on two instances."""

import contextlib
import json
import os
import re
import sqlite3
import subprocess

import pytest

from framework.daemon import BIN
from framework.redis_server import RedisServer
from framework.waiting import until
from harness import HERE, Instance, status, variants

PAGE = (HERE.parents[1] / "client/python/RECIPES.md").read_text()
SHIP = ("POST", "/orders/1/ship")
fastapi = pytest.mark.skipif("fastapi" not in os.environ["HOSTS"].split(), reason="the host was not named")


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)


@pytest.fixture
def start(stack, folder, daemon, counter):
    env = {"HOLDFAST_ADDRESS": daemon.address, "REDIS_SOCKET": stack.enter_context(RedisServer(folder)).socket,
           "DATABASE": f"{folder}/shop.db"}
    with contextlib.closing(sqlite3.connect(env["DATABASE"])) as db:
        db.executescript(*blocks("sql"))

    def instances(variant):
        started = [stack.enter_context(contextlib.closing(Instance(variant, name, counter, env))) for name in "ab"]
        for instance in started:
            instance.await_ready("/docs" if variant.startswith("fastapi") else "/ready")
        return started

    return instances


def cli(daemon, *arguments):
    return subprocess.check_output([f"{BIN}/holdfast", f"--address={daemon.address}", *arguments])


def await_waiters(daemon, key, count):
    until(lambda: json.loads(cli(daemon, "inspect", "--json", key))["queue_length"] == count, 30, f"{count} wait for {key}")


def payment(key, cents=100, account=1):
    return "POST", f"/accounts/{account}/payments?cents={cents}", {"Idempotency-Key": key}


def receipt(connection):
    with contextlib.closing(connection):
        response = connection.getresponse()
        assert response.status == 200
        return json.load(response)["receipt"]


def test_the_page_shows_the_code_that_runs():
    files = ("fastapi/orders.py", "celery/accounts.py", "fastapi/payments.py")
    assert blocks("python") == [(HERE / file).read_text().partition("\n")[2] for file in files]


@fastapi
def test_the_dependency_locks_one_order(start, counter):
    a, b = start("fastapi/orders")
    with counter.stalling(a, *SHIP) as holder:
        assert b.call("POST", "/orders/2/ship") == 200
        assert [status(request) for request in [one.send(*SHIP) for one in (a, b)]] == [409, 409]
    assert status(holder) == 200
    assert [status(request) for request in [one.send(*SHIP) for one in (a, b) * 3]] == [200] * 6
    assert (counter.value, counter.lost_updates) == (7, 0)


@fastapi
def test_an_id_that_is_too_long_for_a_key_is_the_callers_error(start):
    assert start("fastapi/orders")[0].call("POST", f"/orders/{'9' * 600}/ship") == 422
    assert start("fastapi/payments")[0].call(*payment("x", account="9" * 600)) == 422


@fastapi
def test_an_amount_that_cannot_be_recorded_is_not_charged(start, counter):
    a, _ = start("fastapi/payments")
    assert [a.call(*payment("x", cents=cents)) for cents in (2**63, -1)] == [422, 422]
    assert not counter.tokens


@fastapi
def test_a_loss_cancels_the_endpoint(start, counter, daemon):
    a, b = start("fastapi/orders")
    with counter.stalling(a, *SHIP) as holder:
        cli(daemon, "force-release", "order:1")
        assert status(holder) == 503
        assert b.call(*SHIP) == 200
    assert a.call(*SHIP) == 200
    assert (counter.value, counter.lost_updates) == (2, 0)


@pytest.mark.parametrize("variant", [variant for variant in variants() if variant.startswith("celery/")])
def test_celery_tasks_do_not_overlap(start, counter, variant):
    a, b = start(variant)
    with counter.stalling(a, "POST", "/settle/1") as holder:
        retried = [one.send("POST", "/settle/1") for one in (a, b)]
        assert b.call("POST", "/settle/2") == 200
    assert [status(request) for request in (holder, *retried)] == [200] * 3
    with counter.stalling(a, "POST", "/print_statement/1") as holder:
        assert [b.call("POST", f"/print_statement/{account}") for account in (1, 2)] == [500, 200]
    assert status(holder) == 200
    assert (counter.value, counter.lost_updates) == (4, 0)


@fastapi
def test_duplicates_get_the_result_of_one_charge(start, counter, daemon):
    a, b = start("fastapi/payments")
    with counter.stalling(a, *payment("x")) as first:
        duplicates = [one.send(*payment("x")) for one in (a, b, b)]
        await_waiters(daemon, "payment:1:x", 3)
        other_account = receipt(b.send(*payment("x", account=2)))
    (paid,) = {receipt(request) for request in (first, *duplicates)}
    a.close()
    daemon.restart()
    assert receipt(b.send(*payment("x"))) == paid != other_account
    assert [b.call(*payment("x", cents=1)), b.call(*payment("not a key"))] == [422, 422]
    assert len(counter.tokens) == 1


@fastapi
def test_a_duplicate_takes_over_from_a_killed_attempt(start, counter, daemon):
    a, b = start("fastapi/payments")
    with counter.stalling(a, *payment("x")):
        duplicate = b.send(*payment("x"))
        await_waiters(daemon, "payment:1:x", 1)
        a.close()
        assert receipt(duplicate) == receipt(b.send(*payment("x")))
    assert len(counter.tokens) == 1


@fastapi
def test_the_unique_key_keeps_one_result_if_the_lock_is_lost(start, counter, daemon):
    a, b = start("fastapi/payments")
    with counter.stalling(a, *payment("x")) as first:
        cli(daemon, "force-release", "--immediate", "payment:1:x")
        paid = receipt(b.send(*payment("x")))
    assert status(first) == 503
    assert receipt(a.send(*payment("x"))) == paid
