# SPDX-License-Identifier: Apache-2.0
"""Clients with the lock that most programs have: SET NX PX, and a script that deletes the key if it is still theirs.

They find the primary as they should, through the sentinels, and rely on the lock for its lease from when they asked.
"""

import random
import threading
import uuid

import redis
import redis.sentinel
from framework.redis_client import PLAIN
from framework.sentinel_group import NAME
from framework.waiting import boot_now

_UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"


class PlainHold:
    """`token`: how many were granted before it, since the lock itself has none."""

    def __init__(self, key, valid_until, token):
        self.key, self.valid_until, self.token, self.given_back = key, valid_until, token, False

    def is_valid(self, now=None):
        return not self.given_back and (boot_now() if now is None else now) < self.valid_until


class PlainWorkers:
    """For each key two that want it; as framework.workers.Workers otherwise."""

    def __init__(self, sentinels, keys, lease, work, rest, witness):
        self._finder = redis.sentinel.Sentinel([("127.0.0.1", port) for port in sentinels], socket_timeout=1,
                                               sentinel_kwargs={"socket_timeout": 1, **PLAIN})
        self._lease, self._work, self._rest, self.witness = lease, work, rest, witness
        self._stop = threading.Event()
        self.granted_at = []
        self._threads = [threading.Thread(target=self._live, args=(key, n)) for n, key in enumerate([*keys, *keys])]
        for thread in self._threads:
            thread.start()

    def _live(self, key, number):
        chance = random.Random(number)
        primary = self._finder.master_for(NAME)
        while not self._stop.is_set():
            try:
                self._turn(primary, f"plain:{key}", chance)
            except redis.exceptions.RedisError:
                self._stop.wait(0.05)

    def _turn(self, primary, key, chance):
        owner, asked = str(uuid.uuid4()), boot_now()
        if not primary.set(key, owner, nx=True, px=int(self._lease * 1000)):
            self._stop.wait(0.02)
            return
        hold = PlainHold(key, asked + self._lease, self.witness.grants + 1)
        self.witness.granted(hold)
        self.granted_at.append(boot_now())
        until = boot_now() + chance.uniform(0, self._work)
        while boot_now() < until and hold.is_valid():
            self._stop.wait(0.005)
        hold.given_back = True
        primary.eval(_UNLOCK, 1, key, owner)
        self._stop.wait(chance.uniform(0, self._rest))

    def stop(self):
        self._stop.set()
        for thread in self._threads:
            thread.join(40)
