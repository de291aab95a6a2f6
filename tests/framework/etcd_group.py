# SPDX-License-Identifier: Apache-2.0
"""An etcd on loopback: one member, or a cluster."""

import base64
import contextlib
import json
import os
import re
import subprocess
import urllib.request

from framework.consensus_group import ConsensusGroup
from framework.process import Program
from framework.waiting import TIMEOUT, until
from framework.zones import NO_ZONES


class EtcdGroup(ConsensusGroup):
    scheme = "etcd"

    def __init__(self, folder, members=1, zones=NO_ZONES):
        self._has_users = False
        self.flags = []  # for the members that start from now on
        super().__init__(folder, members, peer_ports=1, zones=zones)

    def leader(self, among=None):
        for port in among or self.members:
            status = self._ask(port, "maintenance/status", {})
            if status and status.get("leader") == status["header"]["member_id"]:
                return port
        return None

    def start(self, port, state="existing"):
        self._start(port, self.members, state)

    def records(self):
        """What is there for locks. A list of keys."""
        found = self._ask(self.wait_leader(), "kv/range", {"key": _text(b"holdfast/"), "range_end": _text(b"holdfast0"), "keys_only": True})
        keys = [base64.b64decode(kv["key"]).decode() for kv in found.get("kvs", [])]
        return [key for key in keys if "!" not in key]

    def last_event(self):
        """A number that grows with each published watch event."""
        request = {"key": _text(b"holdfast/!news/"), "range_end": _text(b"holdfast/!news0"), "keys_only": True}
        found = until(lambda: self._ask(self.members[0], "kv/range", request), TIMEOUT, "etcd answers")
        return max((int(kv["mod_revision"]) for kv in found.get("kvs", [])), default=0)

    def put(self, values):
        for key, value in values.items():
            self._ask(self.wait_leader(), "kv/put", {"key": _text(key.encode()), "value": _text(value)})

    def delete_records(self):
        for key in self.records():
            self._ask(self.wait_leader(), "kv/deleterange", {"key": _text(key.encode())})

    def revoke_leases(self):
        """All of them. What was attached to them is gone. Returns how many."""
        leases = self._ask(self.wait_leader(), "lease/leases", {}).get("leases", [])
        for lease in leases:
            self._ask(self.wait_leader(), "lease/revoke", {"ID": lease["ID"]})
        return len(leases)

    def run(self, script: str, **variables: str) -> str:
        """Runs shell commands, in which etcdctl reaches the first member as root."""
        env = os.environ | {"ETCDCTL_ENDPOINTS": f"127.0.0.1:{self.members[0]}", "ETCDCTL_COMMAND_TIMEOUT": "60s", "ETCDCTL_DIAL_TIMEOUT": "60s"}
        if self._has_users:
            env["ETCDCTL_USER"] = "root:top"
        return subprocess.check_output(["sh", "-ec", script], env=env | variables, cwd=self._folder, text=True)

    def require_login(self) -> str:
        """Enables authentication. Returns the URL for the documented user."""
        self.run(self.recipe("role add"), PASSWORD="s3cret")
        self.run("etcdctl user add root:top; etcdctl user grant-role root root; etcdctl auth enable")
        self._has_users = True
        return self.url.replace("//", "//holdfast:s3cret@")

    def save_snapshot(self) -> None:
        self.run(self.recipe("snapshot save") + " 2>&1")

    def restore_snapshot(self, flags: str = "", *, bump: bool = False) -> None:
        """Starts all members from the data of save_snapshot(). `bump` needs etcd 3.5."""
        script = self.recipe("snapshot restore")
        if not bump:
            script = re.sub(r"--bump-revision \d+ --mark-compacted", "", script).replace("etcdutl", "etcdctl")
        cluster = ",".join(f"m{port}={self._advertised[port]}" for port in self.members)
        for port in self.members:
            self.wipe(port)
        for port in self.members:
            self.run(f"{script} {flags} 2>&1", NAME=f"m{port}", DATA_DIR=self._folder_of(port), PEER_URL=self._advertised[port],
                     CLUSTER=cluster, CLUSTER_TOKEN="etcd-cluster")
        for port in self.members:
            self.start(port)

    def _place(self, zones):
        def zone_of_process():
            return {program.pid: zones.zone_of(port) for port, program in list(self._programs.items())}

        super()._place(zones)
        self._advertised = {port: f"http://127.0.0.1:{zones.gate(self._peers[port][0], zone_of_process)}" for port in self.members}

    def _serves(self, port):
        return self._ask(port, "kv/range", {"key": _text(b"?")})

    def _start(self, port, members, state="new"):
        peer = f"http://127.0.0.1:{self._peers[port][0]}"
        cluster = ",".join(f"m{one}={self._advertised[one]}" for one in members)
        self._programs[port] = Program(
            ["etcd", "--name", f"m{port}", "--data-dir", self._folder_of(port), "--listen-client-urls",
             f"http://127.0.0.1:{port}", "--advertise-client-urls", f"http://127.0.0.1:{port}", "--listen-peer-urls", peer,
             "--initial-advertise-peer-urls", self._advertised[port], "--initial-cluster", cluster, "--initial-cluster-state", state,
             "--unsafe-no-fsync", "--bcrypt-cost=4", "--log-level", "error", *self.flags])

    def _ask(self, port, what, request):
        if port not in self._programs:
            return None
        with contextlib.suppress(OSError):
            token = _post(port, "auth/authenticate", {"name": "root", "password": "top"})["token"] if self._has_users else ""
            return _post(port, what, request, token)
        return None


def _post(port: int, what: str, body: dict, token: str = "") -> dict:
    request = urllib.request.Request(f"http://127.0.0.1:{port}/v3/{what}", json.dumps(body).encode(), {"Authorization": token} if token else {})
    with urllib.request.urlopen(request, timeout=2) as answer:
        return json.load(answer)


def _text(data):
    return base64.b64encode(data).decode()
