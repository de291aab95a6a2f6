# SPDX-License-Identifier: Apache-2.0
"""order_service.py holdfast ADDRESS | redis-py NAME SENTINEL_PORT... | redis-py-direct PORT...

One instance of an order service, with either lock at its defaults. It handles short orders, and competes for a few jobs
that run for as long as they hold their lock. It prints a line of JSON when work begins and ends, and exits when its
input ends.
"""

import contextlib
import json
import random
import sys
import threading
import time
from functools import partial

import holdfast
import redis
import redis.sentinel

ORDERS = 5
JOBS = 5
ORDER_SECONDS = 0.02
# Holdfast's defaults, for the plain lock.
LEASE = 30
RENEWAL = 10
TAG = "{fleet}"  # in a Cluster, all keys are on one shard, so no other hides its pause

stop = threading.Event()
printing = threading.Lock()


def now():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class HoldfastLocks:
    def __init__(self, address):
        self._client = holdfast.Client(address)

    @contextlib.contextmanager
    def lock(self, key):
        """Yields a function that says whether the lock is held, and the token; or None twice."""
        try:
            lock = self._client.acquire(key, wait=2, max_hold=0)
        except (holdfast.LockBusyError, holdfast.UnavailableError):
            yield None, None
            return
        yield (lambda: lock.held), lock.token
        with contextlib.suppress(holdfast.LockLostError):
            lock.release()


class PrimaryAmong(redis.sentinel.Sentinel):
    """Finds the primary by asking the servers themselves: a single one, or the members of a Cluster's shard."""

    def discover_master(self, _name: str) -> tuple[str, int]:
        for server in self.sentinels:
            with contextlib.suppress(redis.RedisError):
                if server.info("replication")["role"] == "master":
                    return "127.0.0.1", server.get_connection_kwargs()["port"]
        raise redis.sentinel.MasterNotFoundError


class PlainLocks:
    """redis-py's lock, used with care: the holder renews it, retries, and stops when its lease has run out."""

    def __init__(self, finder, name, *ports):
        sentinels = finder([("127.0.0.1", int(port)) for port in ports], socket_timeout=1)
        self._primary = sentinels.master_for(name)

    @contextlib.contextmanager
    def lock(self, key):
        lock = self._primary.lock(f"plain:{key}", timeout=LEASE)
        renewed_at = retry_at = now()

        def is_held():
            nonlocal renewed_at, retry_at
            if (asked_at := now()) > max(renewed_at + RENEWAL, retry_at):
                try:
                    lock.reacquire()
                    renewed_at = asked_at
                except redis.exceptions.LockNotOwnedError:
                    return False
                except redis.RedisError:
                    retry_at = now() + 1
            return now() < renewed_at + LEASE

        try:
            acquired = lock.acquire(blocking=False)
        except redis.RedisError:
            acquired = False
            self._primary.connection_pool.disconnect(inuse_connections=False)  # a demoted Cluster node keeps them open
        yield is_held if acquired else None, None
        if acquired:
            with contextlib.suppress(redis.RedisError):
                lock.release()


def say(**event):
    with printing:
        print(json.dumps(event), flush=True)


def work(locks, key, seconds):
    """`end` is the time before the last check that passed, so the lock was believed to be held from `start` until then."""
    with locks.lock(key) as (is_held, token):
        if not is_held:
            return
        start = end = checked_at = now()
        say(key=key, start=start)
        while (held := is_held()) and (end := checked_at) < start + seconds and not stop.wait(ORDER_SECONDS):
            checked_at = now()
        say(key=key, start=start, end=end, lost=not held, token=token)


def handle_orders(locks):
    while not stop.wait(0.1):
        work(locks, f"order:{random.randrange(ORDERS)}{TAG}", ORDER_SECONDS)


def run_job(locks, number):
    # Their renewals are spread over one interval, so that a fault meets each phase of it.
    stop.wait(number * RENEWAL / JOBS)
    while not stop.wait(0.1):
        work(locks, f"job:{number}{TAG}", float("inf"))


def main(kind, *arguments):
    locks = {"holdfast": HoldfastLocks, "redis-py": partial(PlainLocks, redis.sentinel.Sentinel),
             "redis-py-direct": partial(PlainLocks, PrimaryAmong, "")}[kind](*arguments)
    threads = [threading.Thread(target=handle_orders, args=[locks]) for _ in range(2)]
    threads += [threading.Thread(target=run_job, args=[locks, number]) for number in range(JOBS)]
    for thread in threads:
        thread.start()
    sys.stdin.read()
    stop.set()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
