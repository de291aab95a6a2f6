# SPDX-License-Identifier: Apache-2.0
"""Two instances of each host keep a counter correct while callers, instances and the daemon come and go."""

import contextlib
import json
import signal
import subprocess

import pytest

from framework.daemon import BIN
from framework.redis_server import RedisServer
from framework.waiting import until
from harness import Callers, Instance, status, variants


@pytest.fixture(params=variants())
def start(request, stack, folder, daemon, counter):
    """Starts the instances a and b, each in the given namespace."""
    env = {"HOLDFAST_ADDRESS": daemon.address, "REDIS_SOCKET": stack.enter_context(RedisServer(folder)).socket}

    def instances(namespaces=("default", "default")):
        started = [stack.enter_context(contextlib.closing(Instance(request.param, name, counter, {**env, "HOLDFAST_NAMESPACE": namespace})))
                   for name, namespace in zip("ab", namespaces, strict=True)]
        for instance in started:
            instance.await_ready()
        return started

    return instances


def await_waiter(daemon):
    inspect = [f"{BIN}/holdfast", f"--address={daemon.address}", "inspect", "--json", "counter"]
    until(lambda: json.loads(subprocess.check_output(inspect))["queue_length"], 30, "a request waits for the lock")


def assert_correct_and_free(counter, daemon):
    take = [f"{BIN}/holdfast", f"--address={daemon.address}", "run", "--wait=20s", "counter", "--", "true"]
    subprocess.run(take, check=True, timeout=30)
    assert counter.lost_updates == 0
    assert counter.tokens == sorted(set(counter.tokens))


def test_instances_that_do_not_share_the_lock_lose_an_update(start, counter):
    a, b = start(namespaces=("one", "other"))
    with counter.stalling(a) as request:
        assert b.call() == 200
    assert status(request) == 200
    assert counter.lost_updates == 1


def test_callers_disconnect_while_they_hold_or_wait(start, counter, daemon):
    a, b = start()
    with counter.stalling(a) as holder:
        waiters = [instance.send() for instance in (a, b) * 3]
        callers = Callers(a, b)
        await_waiter(daemon)
        for request in (holder, *waiters):
            request.close()
    for _ in range(5):
        for instance in (a, b):
            instance.send().close()
        counter.await_writes(a, b, count=4)
    assert callers.finish() == {200}
    assert_correct_and_free(counter, daemon)


def test_an_instance_gets_sigterm_while_it_holds_and_waits(start, counter, daemon):
    a, b = start()
    with counter.stalling(a) as holder:
        leaving, staying = Callers(a), Callers(b)
        await_waiter(daemon)
        a.program.signal(signal.SIGTERM)
    with contextlib.suppress(ConnectionError):
        status(holder)
    assert not any(isinstance(outcome, TimeoutError) for outcome in leaving.finish())
    a.program.wait(30)
    counter.await_writes(b)
    assert staying.finish() == {200}
    assert_correct_and_free(counter, daemon)


def test_the_daemon_restarts_without_a_failed_request(start, counter, daemon):
    def restart():
        daemon.program.signal(signal.SIGTERM)
        assert daemon.program.wait(8) == 0, "no client makes the daemon wait for its drain limit"
        daemon.start()

    a, b = start()
    assert b.call() == 200
    with counter.stalling(a) as holder:
        callers = Callers(a, b)
        await_waiter(daemon)
        restart()
    assert status(holder) == 200
    counter.await_writes(a, b)
    restart()
    counter.await_writes(a, b)
    assert callers.finish() == {200}
    assert_correct_and_free(counter, daemon)
