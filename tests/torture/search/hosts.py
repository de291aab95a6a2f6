# SPDX-License-Identifier: Apache-2.0
"""The machines of the Redis servers: their zones and their clocks."""
import tempfile
from collections.abc import Hashable

from framework.wall_clock import WallClock
from framework.zones import ZoneLink

ZONES = 3


class Hosts:
    """Takes the place of framework.zones.Zones. Each daemon is a zone of its own, so that a cut can leave it on either side, or on both."""

    def __init__(self, folder: str, *, zoned: bool, own_clocks: bool) -> None:
        """Relays and clocks cost processor time, so a sequence asks only for those that it needs."""
        self.zoned = zoned
        self.zone_of: dict[int, int] = {}  # by port
        self.first_shift = 0  # of the clock of a server that is added now, in seconds
        self.cut_off: set[Hashable] = set()
        self.on_both_sides: set[Hashable] = set()
        self._clocks: dict[int, tuple[WallClock, int]] = {}  # by port, each with its shift
        self._folder, self._own_clocks = folder, own_clocks
        self._links = [ZoneLink(self, zone, folder, 0) for zone in range(ZONES) if zoned]

    def place(self, zone: int, *ports: int) -> dict[str, str]:
        """Returns the environment of a server in that zone, which listens on these ports."""
        self.zone_of.update(dict.fromkeys(ports, zone % ZONES))
        env = self._links[zone % ZONES].env if self.zoned else {}
        if not self._own_clocks:
            return env
        clock = WallClock(tempfile.mkdtemp(dir=self._folder))
        self._clocks[ports[0]] = clock, 0
        self.step_clock(ports[0], self.first_shift)
        return {**env, **clock.env, "LD_PRELOAD": f"{env.get('LD_PRELOAD', '')} {clock.env['LD_PRELOAD']}"}

    def step_clock(self, port: int, seconds: int) -> None:
        clock, shift = self._clocks[port]
        self._clocks[port] = clock, shift + seconds
        clock.jump(shift + seconds)

    def separates(self, zone: Hashable, port: int) -> bool:
        cut_off = self.cut_off
        return zone not in self.on_both_sides and (zone in cut_off) != (self.zone_of.get(port) in cut_off)

    def close(self) -> None:
        for link in self._links:
            link.close()
