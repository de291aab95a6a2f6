# SPDX-License-Identifier: Apache-2.0
"""A ZooKeeper on loopback: one server, or an ensemble."""

import contextlib
import os
import re
import socket
import subprocess

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

from framework.consensus_group import ConsensusGroup
from framework.process import Program
from framework.waiting import until
from framework.zones import NO_ZONES

_JARS = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"
_SETTINGS = ("tickTime=200", "initLimit=50", "syncLimit=10", "maxClientCnxns=0", "4lw.commands.whitelist=*", "minSessionTimeout=400",
             "maxSessionTimeout=40000")
# The timers of the sample configuration that ZooKeeper ships.
SAMPLE_SETTINGS = ("tickTime=2000", "initLimit=10", "syncLimit=5", "4lw.commands.whitelist=*")


class ZooKeeperGroup(ConsensusGroup):
    scheme = "zookeeper"

    def __init__(self, folder, members=1, settings=_SETTINGS, zones=NO_ZONES):
        self._settings = settings
        super().__init__(folder, members, peer_ports=2, zones=zones)

    def leader(self, among=None):
        return next((port for port in among or self.members if self._mode(port) in ("leader", "standalone")), None)

    def records(self):
        """What is there for locks. A list of paths."""
        with self._client() as client:
            return [path for path in self._below(client, "/holdfast/records") if not path.startswith("/holdfast/records/!")]

    def last_event(self):
        """A number that grows with each published watch event."""
        with self._client() as client:
            parent = client.exists("/holdfast/news")
            return (parent.cversion + parent.numChildren) // 2

    def metric(self, name):
        return int(re.search(rf"^zk_{name}\s+(\d+)", self._say(self.wait_leader(), b"mntr"), re.M)[1])

    def wait_for_change(self, path, within):
        with self._client() as client:
            version = client.exists(path).version
            until(lambda: client.exists(path).version != version, within, f"{path} changes")

    def delete(self, path):
        with self._client() as client:
            client.delete(path, recursive=True)

    def put(self, values):
        with self._client() as client:
            for path, value in sorted(values.items()):
                client.create(path, value, makepath=True)

    def delete_records(self):
        with self._client() as client:
            client.delete("/holdfast/records/default", recursive=True)

    def expire_sessions(self):
        """Ends all sessions but its own, as if their clients had been silent for too long. Returns how many."""
        ended = 0
        for port in self.members:
            for session in re.findall(r"sid=0x([0-9a-f]+)", self._say(port, b"cons")):
                number = int(session, 16)
                thief = KazooClient(f"127.0.0.1:{port}", client_id=(number, _password_of(number)))
                thief.start(15)
                thief.stop()
                thief.close()
                ended += 1
        return ended

    def run(self, commands: str) -> None:
        """Runs them in ZooKeeper's shell."""
        subprocess.run(["java", "-XX:TieredStopAtLevel=1", "-cp", f"{_JARS}:/usr/share/java/commons-cli.jar", "org.apache.zookeeper.ZooKeeperMain",
                        "-server", f"127.0.0.1:{self.wait_leader()}"], input=f"{commands}\nquit\n", text=True, check=True, timeout=120)

    def require_login(self) -> str:
        """Makes everything but the root path read-only. Returns the URL for the documented user."""
        self.run(self.recipe("create /holdfast") + "\nsetAcl / world:anyone:r")
        return self.url.replace("//", "//holdfast:PASSWORD@")

    @contextlib.contextmanager
    def _client(self):
        client = KazooClient(f"127.0.0.1:{self.wait_leader()}")
        client.start(15)
        try:
            yield client
        finally:
            client.stop()
            client.close()

    def _below(self, client, path):
        try:
            children = client.get_children(path)
        except NoNodeError:  # it may go while this looks
            return
        if not children and path.count("/") > 4:
            yield path
        for child in children:
            yield from self._below(client, f"{path}/{child}")

    def _start(self, port, members):
        folder = self._folder_of(port)
        os.makedirs(folder, exist_ok=True)
        config = [f"dataDir={folder}", f"clientPort={port}", "clientPortAddress=127.0.0.1", "admin.enableServer=false",
                  "forceSync=no", *self._settings]
        if len(members) > 1:
            config += [f"server.{n}=127.0.0.1:{peer}:{election}" for n, (peer, election) in enumerate(self._peers.values(), 1)]
            with open(f"{folder}/myid", "w", encoding="ascii") as file:
                file.write(str(self.members.index(port) + 1))
        with open(f"{folder}/zoo.cfg", "w", encoding="ascii") as file:
            file.write("\n".join(config))
        self._programs[port] = Program(
            ["java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
             "-cp", f"{folder}:{_JARS}", "org.apache.zookeeper.server.quorum.QuorumPeerMain", f"{folder}/zoo.cfg"],
            env=self._envs[port])

    def _serves(self, port):
        return self._mode(port) is not None

    def _mode(self, port):
        """`ruok` answers before the server serves."""
        said = self._say(port, b"srvr")
        return next((line.split()[1] for line in said.splitlines() if line.startswith("Mode:")), None)

    def _say(self, port, word):
        if port not in self._programs:
            return ""
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 1) as connection:
            connection.sendall(word)
            connection.settimeout(1)
            return b"".join(iter(lambda: connection.recv(4096), b"")).decode()
        return ""


def _password_of(session):
    """The servers make it of the session's number, with Java's random numbers."""
    state = ((session ^ 0xB3415C00) ^ 0x5DEECE66D) & (1 << 48) - 1
    password = b""
    for _ in range(4):
        state = state * 0x5DEECE66D + 0xB & (1 << 48) - 1
        password += (state >> 16).to_bytes(4, "little")
    return password
