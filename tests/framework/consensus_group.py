# SPDX-License-Identifier: Apache-2.0
"""What the groups of etcd and ZooKeeper servers have in common."""

import contextlib
import shutil
from typing import Self

from framework.ports import free_ports
from framework.process import Program
from framework.waiting import TIMEOUT, until
from framework.zones import Zones


class ConsensusGroup:
    """A member is named by its client port. Member number N is in zone N. Subclasses provide `scheme`, records(), _start() and _serves()."""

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
