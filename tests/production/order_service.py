# SPDX-License-Identifier: Apache-2.0
"""order_service.py holdfast ADDRESS | redis-py NAME SENTINEL_PORT... | redis-py-direct PORT... | lease-table URL

One instance of an order service, with one of these locks at its defaults. It handles short orders, and competes for a few jobs
that run for as long as they hold their lock. It prints a line of JSON when work begins and ends, and exits when its
input ends.
"""

import contextlib
import json
import random
import sys
import threading
import time
import uuid
from functools import partial

import holdfast
import psycopg2
import redis
import redis.sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

ORDERS = 5
JOBS = 5
ORDER_SECONDS = 0.02
# Holdfast's defaults, for the plain lock.
LEASE = 30
RENEWAL = 10
TAG = "{fleet}"  # in a Cluster, all keys are on one shard, so no other hides its pause
STATEMENTS = {
    "acquire": """INSERT INTO leases VALUES (%(key)s, %(owner)s, now() + %(lease)s)
                  ON CONFLICT (key) DO UPDATE SET owner = excluded.owner, expires = excluded.expires WHERE leases.expires < now()""",
    "reacquire": "UPDATE leases SET expires = now() + %(lease)s WHERE key = %(key)s AND owner = %(owner)s",
    "release": "DELETE FROM leases WHERE key = %(key)s AND owner = %(owner)s",
}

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
                server.connection_pool.disconnect(inuse_connections=False)  # its address may move
        raise redis.sentinel.MasterNotFoundError


class RedisLeases:
    """redis-py's lock. `call` raises ConnectionError if the outcome is unknown."""

    def __init__(self, finder: type[redis.sentinel.Sentinel], name: str, *ports: str) -> None:
        # With redis-py's ten retries, a dead server would delay the question to the next one.
        sentinels = finder([("127.0.0.1", int(port)) for port in ports], socket_timeout=1,
                           sentinel_kwargs={"socket_timeout": 1, "retry": Retry(NoBackoff(), 0)})
        self._primary = sentinels.master_for(name)

    def call(self, verb: str, key: str, owner: str) -> bool:
        lock = self._primary.lock(f"plain:{key}", timeout=LEASE)
        lock.local.token = owner
        try:
            return bool(lock.acquire(blocking=False, token=owner) if verb == "acquire" else getattr(lock, verb)())
        except redis.exceptions.LockNotOwnedError:
            return False
        except redis.RedisError as error:
            self._primary.connection_pool.disconnect(inuse_connections=False)  # a demoted Cluster node keeps them open
            raise ConnectionError from error


class TableLeases(threading.local):
    """A row of the table `leases` for each lock, and a connection for each thread."""

    def __init__(self, url: str) -> None:
        self._url, self._connection = url, None

    def call(self, verb: str, key: str, owner: str) -> bool:
        try:
            self._connection = self._connection or psycopg2.connect(self._url, target_session_attrs="read-write")
            with self._connection, self._connection.cursor() as cursor:
                cursor.execute(STATEMENTS[verb], {"key": key, "owner": owner, "lease": f"{LEASE} s"})
                return cursor.rowcount == 1
        except (psycopg2.OperationalError, psycopg2.InterfaceError) as error:
            self._connection = None
            raise ConnectionError from error


class PlainLocks:
    """A plain lease, used with care: the holder renews it, retries, and stops when it has run out."""

    def __init__(self, leases, *arguments):
        self._leases = leases(*arguments)

    @contextlib.contextmanager
    def lock(self, key):
        call = partial(self._leases.call, key=key, owner=uuid.uuid4().hex)
        renewed_at = retry_at = now()

        def is_held():
            nonlocal renewed_at, retry_at
            if (asked_at := now()) > max(renewed_at + RENEWAL, retry_at):
                try:
                    if not call("reacquire"):
                        return False
                    renewed_at = asked_at
                except ConnectionError:
                    retry_at = now() + 1
            return now() < renewed_at + LEASE

        try:
            acquired = call("acquire")
        except ConnectionError:
            acquired = False
        yield is_held if acquired else None, None
        if acquired:
            with contextlib.suppress(ConnectionError):
                call("release")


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
    locks = {"holdfast": HoldfastLocks, "redis-py": partial(PlainLocks, RedisLeases, redis.sentinel.Sentinel),
             "redis-py-direct": partial(PlainLocks, RedisLeases, PrimaryAmong, ""),
             "lease-table": partial(PlainLocks, TableLeases)}[kind](*arguments)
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
