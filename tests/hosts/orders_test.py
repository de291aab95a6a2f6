# SPDX-License-Identifier: Apache-2.0
"""Two instances of the ASP.NET Core order service get 20 parallel submissions of one order, and create one."""

import contextlib
import os
import pathlib
import signal
import time

import pytest

from framework.waiting import until
from harness import TIMEOUT, Instance, status

pytestmark = pytest.mark.skipif("aspnetcore" not in os.environ["HOSTS"].split(), reason="the host was not named")
SUBMIT = ("POST", "/orders/1")


@pytest.fixture
def start(stack, folder, daemon, counter):
    def instances(program="Host", **env):
        env = {"HOLDFAST_ADDRESS": daemon.address, "Orders": f"{folder}/orders", **env}
        started = [stack.enter_context(contextlib.closing(Instance(f"aspnetcore/{program}", name, counter, env))) for name in "ab"]
        for instance in started:
            instance.await_ready()
        return started

    return instances


def submit(a, b):
    return [instance.send(*SUBMIT) for instance in (a, b) * 10]


def assert_one_order(counter, holder, others, survivor):
    assert status(holder) == 201
    for request in others:
        with contextlib.suppress(ConnectionError):
            assert status(request) != 201
    until(lambda: survivor.call(*SUBMIT) == 200, 20, "the key is free, and the order exists")
    assert len(counter.tokens) == 1


@contextlib.contextmanager
def starved(instance, folder):
    marker = pathlib.Path(folder, "starved")
    with contextlib.closing(instance.send("POST", f"/starve?marker={marker}")):
        until(marker.exists, TIMEOUT, "the pool starves")
        yield
    marker.unlink()


def test_the_example_creates_one_order(start, folder):
    statuses = [status(request) for request in submit(*start("OrderService"))]
    assert statuses.count(201) == 1 and set(statuses) <= {200, 201, 409}
    assert len(os.listdir(f"{folder}/orders")) == 1


@pytest.mark.parametrize("fault", ["SIGTERM", "killed daemon"])
def test_one_order_through_a_fault(start, counter, daemon, fault):
    a, b = start()
    with counter.stalling(a, *SUBMIT) as holder:
        others = submit(a, b)
        if fault == "SIGTERM":
            a.program.signal(signal.SIGTERM)
        else:
            daemon.restart()
        assert b.call(*SUBMIT) == 409
    assert_one_order(counter, holder, others, b)
    if fault == "SIGTERM":
        assert a.program.wait(30) == 0


def test_one_order_through_two_minutes_of_starvation(start, counter, folder):
    a, b = start()
    with counter.stalling(a, *SUBMIT) as holder:
        with starved(a, folder):
            others = submit(a, b)
            end = time.monotonic() + 120
            while time.monotonic() < end:
                assert b.call(*SUBMIT) == 409
        assert [instance.call(*SUBMIT) for instance in (a, b)] == [409, 409], "the recovery frees nothing either"
    assert_one_order(counter, holder, others, b)


def test_with_a_ttl_the_same_starvation_creates_two(start, counter, folder):
    a, b = start(Holdfast__Ttl="00:00:02")
    with counter.stalling(a, *SUBMIT) as holder, starved(a, folder):
        until(lambda: b.call(*SUBMIT) == 201, TIMEOUT, "the rival enters")
    assert status(holder) == 201 and len(counter.tokens) == 2
