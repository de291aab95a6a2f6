# SPDX-License-Identifier: Apache-2.0
"""An etcd on loopback: one member, or a cluster."""

import base64
import contextlib
import json
import shutil
import urllib.request

from support.process import Program
from support.sentinel_group import free_ports
from support.waiting import until


class EtcdGroup:
    scheme = "etcd"

    def __init__(self, folder, members=1):
        self._folder = folder
        ports = free_ports(2 * members)
        self.members = ports[:members]
        self._peers = dict(zip(self.members, ports[members:]))
        self._programs = {}
        for port in self.members:
            self._start(port, "new")
        self.wait_whole()

    @property
    def url(self):
        return "etcd://" + ",".join(f"127.0.0.1:{port}" for port in self.members) + "/holdfast"

    def leader(self, among=None):
        for port in among or self.members:
            status = self._ask(port, "maintenance/status", {})
            if status and status.get("leader") == status["header"]["member_id"]:
                return port
        return None

    def kill(self, port):
        self._programs.pop(port).kill()

    def stop(self, port):
        self._programs[port].stop()

    def go_on(self, port):
        self._programs[port].go_on()

    def start(self, port, state="existing"):
        self._start(port, state)

    def wipe(self, port):
        if port in self._programs:
            self.kill(port)
        shutil.rmtree(f"{self._folder}/etcd-{port}", ignore_errors=True)

    def start_alone(self, port):
        """As a cluster of its own."""
        self._start(port, "new", [port])

    def recreate(self):
        """Starts the same cluster again without its data."""
        for port in self.members:
            self.wipe(port)
        for port in self.members:
            self._start(port, "new")

    def start_again(self, port):
        self.start(port)
        self.wait_whole()

    def wait_whole(self):
        until(lambda: all(self._ask(port, "kv/range", {"key": _text(b"?")}) for port in self.members), 90, "every member serves")

    def records(self):
        """What is there for locks. A list of keys."""
        found = self._ask(self.leader(), "kv/range", {"key": _text(b"holdfast/"), "range_end": _text(b"holdfast0"), "keys_only": True})
        keys = [base64.b64decode(kv["key"]).decode() for kv in found.get("kvs", [])]
        return [key for key in keys if "!" not in key]

    def last_event(self):
        """A number that grows with each published watch event."""
        request = {"key": _text(b"holdfast/!news/"), "range_end": _text(b"holdfast/!news0"), "keys_only": True}
        found = until(lambda: self._ask(self.members[0], "kv/range", request), 30, "etcd answers")
        return max((int(kv["mod_revision"]) for kv in found.get("kvs", [])), default=0)

    def put(self, values):
        for key, value in values.items():
            self._ask(self.leader(), "kv/put", {"key": _text(key.encode()), "value": _text(value)})

    def delete_records(self):
        for key in self.records():
            self._ask(self.leader(), "kv/deleterange", {"key": _text(key.encode())})

    def revoke_leases(self):
        """All of them. What was attached to them is gone. Returns how many."""
        leases = self._ask(self.leader(), "lease/leases", {}).get("leases", [])
        for lease in leases:
            self._ask(self.leader(), "lease/revoke", {"ID": lease["ID"]})
        return len(leases)

    def left_over(self, within):
        """What is still there after that time."""
        with contextlib.suppress(AssertionError):
            until(lambda: not self.records(), within, "nothing is left")
        return self.records()

    def close(self):
        for program in self._programs.values():
            program.kill()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _start(self, port, state, members=None):
        peer = f"http://127.0.0.1:{self._peers[port]}"
        cluster = ",".join(f"m{one}=http://127.0.0.1:{self._peers[one]}" for one in members or self.members)
        self._programs[port] = Program(
            ["etcd", "--name", f"m{port}", "--data-dir", f"{self._folder}/etcd-{port}", "--listen-client-urls",
             f"http://127.0.0.1:{port}", "--advertise-client-urls", f"http://127.0.0.1:{port}", "--listen-peer-urls", peer,
             "--initial-advertise-peer-urls", peer, "--initial-cluster", cluster, "--initial-cluster-state", state,
             "--unsafe-no-fsync", "--log-level", "error"])

    def _ask(self, port, what, request):
        if port not in self._programs:
            return None
        with contextlib.suppress(OSError), urllib.request.urlopen(
                f"http://127.0.0.1:{port}/v3/{what}", json.dumps(request).encode(), 2) as answer:
            return json.load(answer)
        return None


def _text(data):
    return base64.b64encode(data).decode()
