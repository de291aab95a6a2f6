# SPDX-License-Identifier: Apache-2.0
"""Two instances of each shop sell their stock through a daemon's restart and an outage of Redis, with the default timers."""

import collections
import concurrent.futures
import contextlib
import http.server
import os
import signal
import threading
import time

import pytest

from framework.daemon import Daemon
from framework.postgres_server import PostgresServer
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.waiting import boot_now, stays, until
from harness import Instance

STOCK, BUYERS, ORDERS, PARALLEL = 500, 4000, 100, 16
OUTAGE = 12  # longer than a wait and the connect timeout, and shorter than what is left of a lease
RECOVERY = 10  # for the daemons to reconnect, and for a wait that began before that to end


class Claims:
    """The shops' table. It has no constraint, so only the lock keeps a name within its limit."""

    def __init__(self, server):
        self._connection, self._mutex = server.connect(), threading.Lock()
        self._connection.autocommit = True
        self.sql("CREATE TABLE claims (name text)")

    def sql(self, statement, *parameters):
        with self._mutex, self._connection.cursor() as cursor:
            cursor.execute(statement, parameters)
            return cursor.fetchall() if cursor.description else None

    def counts(self, pattern):
        return dict(self.sql("SELECT name, count(*) FROM claims WHERE name LIKE %s GROUP BY name", pattern))

    def count(self, name):
        return self.counts(name).get(name, 0)


@contextlib.contextmanager
def gateway(claims):
    """For a shop without a driver: GET counts the rows with the name in the path, and POST adds one. Yields the URL."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.respond(str(claims.count(self.path[1:])))

        def do_POST(self):
            claims.sql("INSERT INTO claims VALUES (%s)", self.path[1:])
            self.respond("")

        def respond(self, text):
            self.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Length: {len(text)}\r\nConnection: close\r\n\r\n{text}".encode())

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


class Customers:
    """Each repeats its request after "busy" and "unavailable". Every order is sent to both instances at once."""

    def __init__(self, pool, instances):
        self.unavailable_at = []
        requests = []
        for buyer in range(BUYERS):
            requests.append((instances[buyer % 2], "/stock"))
            if buyer % 5 == 0 and buyer // 5 < ORDERS:
                requests += [(instance, f"/orders/{buyer}") for instance in instances]
        self._outcomes = [pool.submit(self._post, *request) for request in requests]

    def _post(self, instance, path):
        limit = boot_now() + OUTAGE + 60
        while (status := instance.call("POST", path)) in (429, 503) and boot_now() < limit:
            if status == 503:
                self.unavailable_at.append(boot_now())
        return path.split("/")[1], status

    def outcomes(self):
        return collections.Counter(outcome.result() for outcome in self._outcomes)


@pytest.mark.parametrize("shop", os.environ["SHOPS"].split())
def test_nothing_is_oversold_and_only_the_outage_is_unavailable(shop, stack, folder):
    def closing(thing):
        return stack.enter_context(contextlib.closing(thing))

    link = closing(Relay(("127.0.0.1", 0), stack.enter_context(RedisServer(folder)).socket))
    link.delay = 0.001
    daemons = [stack.enter_context(Daemon(f"redis://127.0.0.1:{link.port}", "--no-grace")) for _ in range(2)]
    database = stack.enter_context(PostgresServer())
    claims = Claims(database)
    env = {"DATABASE_PORT": str(database.port), "GATEWAY_URL": stack.enter_context(gateway(claims))}
    instances = [closing(Instance(f"shops/{shop}/", name, None, {**env, "HOLDFAST_ADDRESS": f"{first.address},{second.address}"}))
                 for name, (first, second) in {"a": daemons, "b": daemons[::-1]}.items()]
    for instance in instances:
        instance.await_ready()
    pool = concurrent.futures.ThreadPoolExecutor(PARALLEL)
    stack.callback(pool.shutdown, wait=False, cancel_futures=True)
    customers = Customers(pool, instances)

    until(lambda: claims.count("stock") >= STOCK // 10, 120, "the sale has begun")
    daemons[0].program.signal(signal.SIGTERM)
    assert daemons[0].program.wait() == 0
    daemons[0].start()

    until(lambda: claims.count("stock") >= STOCK // 2, 120, "half the stock is sold")
    outage_begin, link.refusing = boot_now(), True
    link.cut()
    stays(lambda: all(instance.program.process.poll() is None for instance in instances), OUTAGE, "no instance exits")
    outage_end, last_day, link.refusing = boot_now(), int(time.time()), False

    assert customers.outcomes() == {("stock", 201): STOCK, ("stock", 409): BUYERS - STOCK, ("orders", 201): ORDERS, ("orders", 409): ORDERS}
    assert claims.count("stock") == STOCK
    assert list(claims.counts("order:%").values()) == [1] * ORDERS
    assert customers.unavailable_at and all(outage_begin <= at <= outage_end + RECOVERY for at in customers.unavailable_at)
    until(lambda: max(claims.counts("report:%")) > f"report:{last_day}", 30, "the daily job runs after the outage")
    assert set(claims.counts("report:%").values()) == {1}
    assert [instance.call("GET", "/ready") for instance in instances] == [200, 200]
