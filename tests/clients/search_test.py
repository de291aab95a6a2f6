# SPDX-License-Identifier: Apache-2.0
"""The seeded search: all languages contend for a few keys while their daemons and links fail. See README.md."""

import collections
import contextlib
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from google.protobuf import text_format
from holdfast.v1 import lock_pb2, lock_pb2_grpc

from daemon_calls import state
from drivers import LANGUAGES, Driver
from framework.daemon import Daemon
from framework.process import LASTING_THREAD
from framework.redis_server import RedisServer
from framework.waiting import TIMEOUT, until
from search_fleet import Member, run_episode

KEYS = ["a", "b", "c", "d"]
IS_LONG = "HOLDFAST_LIBRARY_SEEDS" in os.environ
# The short run shares its machine with other tests, which must not cost a session.
EPISODES, OPTIONS = (3, {}) if IS_LONG else (2, {"ttl_ms": 30_000})


def seeds():
    first, _, last = os.environ.get("HOLDFAST_LIBRARY_SEEDS", "1").rpartition("-")
    return range(int(first or 1), int(last) + 1)


class Workload:
    def __init__(self):
        self.stop = threading.Event()
        self.jobs = collections.Counter()
        self._begun = time.monotonic()
        self._lock = threading.Lock()
        self._holders = {}
        self._tokens = {}

    def note(self, text):
        print(f"{time.monotonic() - self._begun:6.1f} {text}")

    def call(self, name, client, op, *keys, **fields):
        response = client.start(op, *keys, **fields).result(2 * TIMEOUT)
        if "error" in response or response.get("held") is False:
            self.note(f"{name}: {op} {keys}: {response}")
            pytest.fail(f"{name}: {op} {keys}: {response}")
        return response

    @contextlib.contextmanager
    def working(self, name, keys, tokens):
        with self._lock:
            for key, token in zip(keys, tokens, strict=True):
                assert self._holders.setdefault(key, name) == name, f"{name} and {self._holders[key]} both hold {key}"
                assert token > self._tokens.get(key, 0), f"{name} has an old token for {key}"
                self._tokens[key] = token
        try:
            yield
        finally:
            with self._lock:
                for key in keys:
                    del self._holders[key]

    def work(self, name, client, dice):
        """Each job must succeed: the waits are longer than any fault."""
        while not self.stop.is_set():
            keys = dice.sample(KEYS, dice.choice([1, 1, 1, 2]))
            lock = {"lock": f"job{self.jobs[name]}"}
            if len(keys) == 1 and dice.random() < 0.5:
                granted = self.call(name, client, "enter", *keys, **lock)
            else:
                granted = self.call(name, client, "acquire", *keys, wait_ms=1500 * TIMEOUT, **lock)
            with self.working(name, keys, granted["tokens"]):
                time.sleep(dice.choice([0, 0.02, 0.2, dice.uniform(0, 1.5)]))
                self.call(name, client, "check", **lock)
            self.call(name, client, "release", **lock)
            self.jobs[name] += 1
            self.stop.wait(dice.uniform(0, 1))


def losses(witness, key):
    with grpc.insecure_channel(witness.address) as channel:
        answer = lock_pb2_grpc.LockServiceStub(channel).Inspect(lock_pb2.InspectRequest(key=key, history=True), timeout=TIMEOUT)
    return [f"{key}: {text_format.MessageToString(event, as_one_line=True)}" for event in answer.history
            if event.kind == lock_pb2.HISTORY_EVENT_KIND_LOST]


@pytest.fixture(scope="module")
def drivers():
    with contextlib.ExitStack() as exits:
        yield [exits.enter_context(contextlib.closing(Driver(language))) for language in LANGUAGES]


@pytest.mark.parametrize("seed", seeds())
def test_no_lock_is_shared_lost_or_left(stack, folder, drivers, seed):
    dice, workload = random.Random(seed), Workload()
    injectors = stack.enter_context(ThreadPoolExecutor(3, LASTING_THREAD))
    redis = stack.enter_context(RedisServer(folder))
    witness = stack.enter_context(Daemon(redis.url, "--no-grace"))
    members = [Member(stack, folder, f"daemon{number}", redis) for number in range(dice.choice([2, 3]))]
    clients = {}
    for driver in drivers:
        for place in ("local", "remote", "idle"):
            addresses = [member.local_address if place == "local" else member.remote_address for member in dice.sample(members, len(members))]
            client = clients[f"{driver.language}-{place}"] = driver.connect(*addresses, connect_timeout_ms=5000 if IS_LONG else 30_000, **OPTIONS)
            stack.callback(client.start, "close")
    # An idle client has one lock for the whole run and sends nothing else. The others often hold nothing.
    idle = [name for name in clients if name.endswith("idle")]
    for name in idle:
        workload.call(name, clients[name], "acquire", name, max_hold_ms=0)

    with ThreadPoolExecutor(len(clients)) as pool:
        workers = {name: pool.submit(workload.work, name, client, random.Random(dice.random()))
                   for name, client in clients.items() if name not in idle}
        try:
            until(lambda: all(workload.jobs[name] or worker.done() for name, worker in workers.items()), TIMEOUT, "all have worked")
            for _ in range(EPISODES):
                run_episode(members, dice, injectors, workload.note)
        finally:
            workload.stop.set()
    for worker in workers.values():
        worker.result()
    for name in idle:
        workload.call(name, clients[name], "check", name)
        workload.call(name, clients[name], "release", name)
    # The sessions are still open, so a hold that one of them has forgotten would be renewed.
    until(lambda: all(state(witness, key).free for key in KEYS + idle), TIMEOUT, "all keys are free")
    reported = [loss for key in KEYS + idle for loss in losses(witness, key)]
    assert not reported, "\n".join(["losses that no client had:", *reported])
    workload.note(f"jobs: {dict(workload.jobs)}")
