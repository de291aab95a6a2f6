# SPDX-License-Identifier: Apache-2.0
"""All languages increment one counter through two daemons and a Sentinel failover."""

import concurrent.futures
import contextlib
import threading
import time

from drivers import LANGUAGES, Client, Driver
from framework.daemon import Daemon
from framework.sentinel_group import SentinelGroup
from framework.waiting import until


class Counter:
    """Only the lock protects the time between a read and its write."""

    def __init__(self, clients):
        self.value = 0
        self.tokens = []
        self.increments = dict.fromkeys(clients, 0)
        self.stop = threading.Event()

    def increment(self, client, meanwhile):
        self.tokens += client.call("acquire", "counter", wait_ms=55_000)["tokens"]
        read = self.value
        meanwhile()
        self.value = read + 1
        self.increments[client] += 1
        client.call("release", "counter")

    def work(self, client):
        while not self.stop.is_set():
            self.increment(client, lambda: time.sleep(0.002))


def test_no_update_is_lost(stack, folder):
    group = stack.enter_context(contextlib.closing(SentinelGroup(folder)))
    daemons = [stack.enter_context(Daemon(group.url, "--no-grace", "--max-lease=30s")) for _ in range(2)]
    drivers = [stack.enter_context(contextlib.closing(Driver(language))) for language in LANGUAGES]
    clients = [Client(drivers[0]), *(Client(driver) for driver in drivers for _ in daemons)]
    for number, client in enumerate(clients):
        client.call("connect", addresses=[daemons[number % 2].address], connect_timeout_ms=30_000)
    holder, *workers = clients
    counter = Counter(clients)
    pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(workers)))
    stack.callback(counter.stop.set)
    running = [pool.submit(counter.work, worker) for worker in workers]

    def await_progress():
        before = dict(counter.increments)
        until(lambda: any(future.done() for future in running)
              or all(counter.increments[worker] >= before[worker] + 10 for worker in workers), 90, "every worker gets turns")

    def fail_over():
        group.promote(next(port for port in group.servers if port != group.primary()))
        time.sleep(3)  # time for a second holder to appear

    await_progress()
    group.cut_replication(group.primary())  # the new primary will not know the next grant
    counter.increment(holder, fail_over)
    await_progress()
    counter.stop.set()
    for future in running:
        future.result()
    assert counter.value == sum(counter.increments.values())
    assert counter.tokens == sorted(set(counter.tokens))
