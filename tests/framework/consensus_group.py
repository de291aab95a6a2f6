# SPDX-License-Identifier: Apache-2.0
"""What the groups of etcd and ZooKeeper servers have in common."""

import contextlib
import re
import shutil
import subprocess
from typing import Self

from framework import ROOT
from framework.ports import free_ports
from framework.process import Program
from framework.waiting import TIMEOUT, until
from framework.zones import Zones


class ConsensusGroup:
    """A member is named by its client port. Member number N is in zone N. Subclasses provide `scheme`, leader(), records(), _start() and _serves()."""

    def __init__(self, folder: str, members: int, peer_ports: int, zones: Zones) -> None:
        self._folder = folder
        self.members = free_ports(members)
        self.url = f"{self.scheme}://{','.join(f'127.0.0.1:{port}' for port in self.members)}/holdfast"
        self._peers = {port: free_ports(peer_ports) for port in self.members}
        self._programs: dict[int, Program] = {}
        self._place(zones)
        self.recreate()
        self.wait_whole()

    def kill(self, port: int) -> None:
        self._programs.pop(port).kill()

    def stop(self, port: int) -> None:
        self._programs[port].stop()

    def go_on(self, port: int) -> None:
        self._programs[port].go_on()

    def start(self, port: int) -> None:
        self._start(port, self.members)

    def start_alone(self, port: int) -> None:
        """As a cluster of its own."""
        self._start(port, [port])

    def start_again(self, port: int) -> None:
        self.start(port)
        self.wait_whole()

    def wipe(self, port: int) -> None:
        if port in self._programs:
            self.kill(port)
        shutil.rmtree(self._folder_of(port), ignore_errors=True)

    def recreate(self) -> None:
        """Starts the same cluster without its data."""
        for port in self.members:
            self.wipe(port)
        for port in self.members:
            self._start(port, self.members)

    def back_up(self) -> None:
        """Copies the members' data as of one moment, like a disk snapshot."""
        for port in self.members:
            self.stop(port)
        for port in self.members:
            _copy(self._folder_of(port), f"{self._folder_of(port)}.backup")
        for port in self.members:
            self.go_on(port)

    def restore(self) -> None:
        """Starts all members from the data of back_up()."""
        for port in self.members:
            self.wipe(port)
        for port in self.members:
            _copy(f"{self._folder_of(port)}.backup", self._folder_of(port))
            self.start(port)

    def recipe(self, words: str) -> str:
        """The example of the store's page that contains these words."""
        page = (ROOT / f"docs/stores/{self.scheme}.md").read_text()
        (found,) = (block for block in re.findall(r"```\w+\n(.*?)\n```", page, re.DOTALL) if words in block)
        return found

    def wait_leader(self) -> int:
        """leader() gives None during an election, and also if a busy leader responds late."""
        return until(self.leader, TIMEOUT, "there is a leader")

    def wait_whole(self) -> None:
        try:
            until(lambda: all(self._serves(port) for port in self.members), 2 * TIMEOUT, "every member serves")
        except AssertionError as error:
            states = [f"{port}: exit code {program.process.poll()}\n{program.err.text()}" for port, program in self._programs.items()]
            raise AssertionError("\n".join([str(error), *states])) from None

    def left_over(self, within: float) -> list[str]:
        """The records that are still there after that time."""
        with contextlib.suppress(AssertionError):
            until(lambda: not self.records(), within, "nothing is left")
        return self.records()

    def close(self) -> None:
        for program in self._programs.values():
            program.kill()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _place(self, zones: Zones) -> None:
        self._envs = {port: zones.place(zone, port, *self._peers[port]) for zone, port in enumerate(self.members)}

    def _folder_of(self, port: int) -> str:
        return f"{self._folder}/{self.scheme}-{port}"


def _copy(source: str, target: str) -> None:
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)
