# SPDX-License-Identifier: Apache-2.0
"""The Python clients that compare.py measures: clients.py KIND ADDRESS [MILLISECONDS BETWEEN TWO ATTEMPTS]. README.md says what a line asks
for and what is answered."""

import itertools
import pathlib
import statistics
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import redis

_ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path += [str(_ROOT / "tests"), str(_ROOT / "build/python"), str(_ROOT / "client/python/src")]
_NUMBERS = itertools.count()


def _connect(address):
    host, port = address.split(":")
    return redis.Redis(host, int(port))


class Library:
    """Holdfast's blocking client."""

    def __init__(self, address, background=False):
        import holdfast
        client = holdfast.Client(address, background_release=background)
        self.acquire, self.close = client.acquire, client.close
        self.acquire("connect").release()

    def release(self, key, grant):
        grant.release()


class RedisPy:
    """The lock that redis-py has itself."""

    def __init__(self, address, pause=0.1):
        self._redis, self._pause = _connect(address), pause

    def acquire(self, key):
        lock = self._redis.lock(key, timeout=30, sleep=self._pause, thread_local=False)
        lock.acquire()
        return lock

    def release(self, key, grant):
        grant.release()

    def close(self):
        self._redis.close()


class Loop:
    """What people write who need no library."""

    def __init__(self, address, pause=0.05):
        self._redis, self._pause, self._owner = _connect(address), pause, str(uuid.uuid4())
        self._delete = self._redis.register_script(
            "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0")

    def acquire(self, key):
        while not self._redis.set(key, self._owner, nx=True, px=30000):
            time.sleep(self._pause)
        return self._owner

    def release(self, key, grant):
        self._delete(keys=[key], args=[grant])

    def close(self):
        self._redis.close()


def many(make, count, seconds, work, share=False):
    """Each of `count` threads has a client and does its `work` until the time is over, which begins when all clients are there."""
    clients = [make()]
    # Holdfast's threads share a client unless they stand for competing processes.
    clients += [clients[0] if share and isinstance(clients[0], Library) else make() for _ in range(count - 1)]
    end = time.monotonic() + seconds
    with ThreadPoolExecutor(count) as pool:
        list(pool.map(work, clients, range(count), [end] * count))
    for client in set(clients):
        client.close()


def alone(make, seconds):
    times = []

    def work(client, _, end):
        while (begin := time.monotonic()) < end:
            key = f"alone-{next(_NUMBERS)}"
            client.release(key, client.acquire(key))
            times.append(time.monotonic() - begin)
    many(make, 1, seconds, work)
    return 1e6 * statistics.median(times), len(times)


def pairs(make, seconds):
    done = [0] * 64

    def work(client, number, end):
        while time.monotonic() < end:
            client.release(f"own-{number}", client.acquire(f"own-{number}"))
            done[number] += 1
    many(make, 64, seconds, work, share=True)
    return sum(done) / seconds, sum(done)


def memory(make, count):
    count, numbers, resident = int(count), itertools.count(1), []

    def work(client, *_):
        while (number := next(numbers)) <= count:
            if number in (count // 10, count):
                resident.append(int(pathlib.Path("/proc/self/status").read_text().split("VmRSS:")[1].split()[0]))
            client.release(f"key-{number}", client.acquire(f"key-{number}"))
    many(make, 64, 0, work, share=True)
    return resident[1] - resident[0], count


def handoff(make, seconds):
    owners = []  # in the order in which they had it

    def work(client, number, end):
        while time.monotonic() < end:
            grant = client.acquire("one")
            owners.append(number)
            client.release("one", grant)
    many(make, 16, seconds, work)
    return sum(one != other for one, other in itertools.pairwise(owners)) / seconds, len(owners)


def use(make, seconds):
    held = []

    def work(client, _, end):
        while time.monotonic() < end:
            grant = client.acquire("used")
            granted = time.monotonic()
            time.sleep(0.01)
            held.append(max(min(time.monotonic(), end) - granted, 0))
            client.release("used", grant)
            time.sleep(0.02)
    many(make, 8, seconds, work)
    return 100 * sum(held) / seconds, len(held)


def main():
    kind, address, *pause = sys.argv[1:]
    options = [int(milliseconds) / 1000 for milliseconds in pause]
    kinds = {"holdfast": Library, "redis-py": RedisPy, "loop": Loop}
    if kind not in kinds:  # these need the generated stubs
        from locks import EtcdLock, Kazoo, etcd_messages
        kinds = {"kazoo": Kazoo, "etcd": EtcdLock}
    if kind == "etcd":
        with tempfile.TemporaryDirectory() as folder:
            options = [etcd_messages(folder)]
    lock = kinds[kind]
    loads = {load.__name__: load for load in (alone, pairs, handoff, use, memory)}
    for line in sys.stdin:
        load, seconds = line.split()
        if load == "background":
            print(*alone(lambda: Library(address, background=True), float(seconds)), flush=True)
        else:
            print(*loads[load](lambda: lock(address, *options), float(seconds)), flush=True)


if __name__ == "__main__":
    main()
