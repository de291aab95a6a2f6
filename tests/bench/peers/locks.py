# SPDX-License-Identifier: Apache-2.0
"""The locks that are compared, each as its users have it: a client per program that wants keys."""

import contextlib
import importlib
import itertools
import pathlib
import queue
import subprocess
import sys
import threading
import uuid

import grpc
from google.protobuf import duration_pb2
from holdfast.v1 import lock_pb2_grpc, requests_pb2, session_pb2
from kazoo.client import KazooClient

_WAIT = duration_pb2.Duration(seconds=60)


def etcd_messages(folder):
    here = pathlib.Path(__file__).parent
    subprocess.run(["protoc", f"-I{here}", f"--python_out={folder}", "etcd_lock.proto"], check=True)
    sys.path.insert(0, str(folder))
    return importlib.import_module("etcd_lock_pb2")


def all_at_once(clients, count, work):
    """`count` threads call `work` with a client and their number, by turns where there are fewer clients, which are closed then."""
    threads = [threading.Thread(target=work, args=(clients[number % len(clients)], number)) for number in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for client in clients:
        client.close()


class Holdfast:
    """A session, which any number of threads may use: what they ask for at the same time goes in one message, and one of those who wait
    reads for all."""

    def __init__(self, address):
        self._channel = grpc.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)])
        self._asked, self._answers, self._ids, self._reading = queue.SimpleQueue(), {}, itertools.count(1), threading.Lock()
        self._id_prefix = uuid.uuid4().hex
        self._events = lock_pb2_grpc.LockServiceStub(self._channel).Session(self._requests())
        assert next(self._events).events[0].HasField("opened")

    def acquire(self, key):
        return self._ask(acquire=requests_pb2.AcquireRequest(key=key, wait=_WAIT)).acquire.grant

    def release(self, key, grant):
        self._ask(release=requests_pb2.ReleaseRequest(key=key, owner=grant.owner, hold_id=grant.hold_id))

    def close(self):
        self._asked.put(None)
        for _ in self._events:  # until the daemon has confirmed `close`
            pass
        self._channel.close()

    def _ask(self, **command):
        number, answer = next(self._ids), queue.SimpleQueue()
        self._answers[number] = answer
        for request in command.values():
            request.command_id = f"{self._id_prefix}{number}"
        self._asked.put(session_pb2.SessionCommand(request_id=number, **command))
        while True:
            if self._reading.acquire(blocking=False):
                while answer.empty():
                    self._read()
                self._reading.release()
                for other in list(self._answers.values())[:1]:
                    other.put(None)  # he reads on
            if (reply := answer.get()) is not None:
                return reply

    def _requests(self):
        yield session_pb2.SessionRequest(open=session_pb2.SessionOpen(protocol=1, features=["resume", "detach", "health"], ttl={"seconds": 600}))
        while (first := self._asked.get()) is not None:
            commands = [first]
            while not self._asked.empty() and (more := self._asked.get()) is not None:
                commands.append(more)
            yield session_pb2.SessionRequest(commands=commands)
        yield session_pb2.SessionRequest(close=True)

    def _read(self):
        for event in next(self._events).events:
            if event.HasField("reply"):
                self._answers.pop(event.reply.request_id).put(event.reply)


class HoldfastCalls:
    """The same without a session: a call for each request, as etcd's own lock has it."""

    def __init__(self, address):
        self._channel = grpc.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)])
        self._service = lock_pb2_grpc.LockServiceStub(self._channel)

    def acquire(self, key):
        return self._service.Acquire(requests_pb2.AcquireRequest(key=key, wait=_WAIT), timeout=90).grant

    def release(self, key, grant):
        self._service.Release(requests_pb2.ReleaseRequest(key=key, owner=grant.owner, hold_id=grant.hold_id), timeout=90)

    def close(self):
        self._channel.close()


class Kazoo:
    def __init__(self, address):
        self._client = KazooClient(address)
        self._client.start(15)
        self._locks = {}

    def acquire(self, key):
        lock = self._locks.setdefault(key, self._client.Lock(f"/kazoo/{key}"))
        lock.acquire()
        return lock

    def release(self, key, grant):
        grant.release()

    def close(self):
        self._client.stop()
        self._client.close()


class EtcdLock:
    def __init__(self, address, messages):
        self._messages = messages
        self._channel = grpc.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)])
        self._lease = self._call("Lease/LeaseGrant", messages.GrantRequest(TTL=600), messages.GrantResponse, "etcdserverpb").ID

    def acquire(self, key):
        request = self._messages.LockRequest(name=f"lock/{key}".encode(), lease=self._lease)
        return self._call("Lock/Lock", request, self._messages.LockResponse)

    def release(self, key, grant):
        self._call("Lock/Unlock", self._messages.UnlockRequest(key=grant.key), self._messages.UnlockResponse)

    def close(self):
        self._channel.close()

    def _call(self, method, request, answer, package="v3lockpb"):
        call = self._channel.unary_unary(f"/{package}.{method}", type(request).SerializeToString, answer.FromString)
        return call(request, timeout=90)
