# SPDX-License-Identifier: Apache-2.0
"""Independent Redis servers under a Redlock, and changes to the daemons' lists of them."""
from typing import ClassVar

from fleet import Fleet

from framework.redis_server import store_url
from framework.waiting import boot_now
from schedule import NotApplicable, Timeline, pick
from servers import RedisTopology, Server

_SPARES = 3
_RECONNECTING = 0.5  # after a stall, which the daemons may have answered with a new connection


class Redlock(RedisTopology):
    SIZE = 3
    WEIGHTS: ClassVar = {"kill": 6, "stall": 5, "restart": 8, "other-list": 3, "replace": 2}
    fleet: Fleet

    def __init__(self, folder: str, timeline: Timeline) -> None:
        super().__init__(folder, timeline)
        self._listed: list[Server] = []
        self._spares: list[Server] = []
        self._lease = 0.0
        self._reconnected_at: dict[Server, float] = {}
        self._awaited: list[Server] = []

    @property
    def url(self) -> str:
        return store_url(self._listed)

    def start(self, _seed: int, lease: float) -> None:
        self._lease = lease
        self._listed = [self.add_server() for _ in range(self.SIZE)]
        self._spares = [self.add_server() for _ in range(_SPARES)]

    def primaries(self) -> list[Server]:
        return [server for server in self._listed if server.responds]

    def rejoin(self, _server: Server) -> tuple[str, ...]:
        return ()

    def is_available(self) -> bool:
        """A request that is sent without a quorum waits for a stalled server, even if another one returns meanwhile."""
        now = boot_now()
        usable = [server for server in self._listed if now > self._reconnected_at.get(server, 0) and server.try_call("PING") == "PONG"]
        if 2 * len(usable) <= len(self._listed):
            self._awaited = [server for server in self._listed if server.stalled]
            return False
        self._awaited = [server for server in self._awaited if server.stalled]
        return not self._awaited

    def _resume(self, server: Server) -> None:
        if server.stalled:
            self._reconnected_at[server] = boot_now() + _RECONNECTING
        super()._resume(server)

    def kill(self, choice: int) -> str:
        """The server returns after 2 s, or when the sequence ends."""
        server = pick(self.primaries(), choice)
        server.kill()
        if choice >= 8:
            self.timeline.after(2, lambda: self._revive(server))
        return str(server)

    def other_list(self, choice: int) -> str:
        """For some seconds, a daemon runs on a list whose quorum can be disjoint from that of the others."""
        self._await_spares()
        listed, spares = self._listed, self._spares
        servers = (listed[:2] + spares, listed[1:] + spares[:1], listed + spares[:2])[choice % 3]
        # Daemons can meet only on a server that both reach, and that has kept its data.
        if not any(server.uptime() > self._lease for server in servers if server in listed):
            raise NotApplicable
        member = pick(self.fleet.running(), choice // 3)
        self.fleet.reconfigure(member, store_url(servers))
        self.timeline.run(3)
        self.fleet.reconfigure(member, self.url)
        return f"{member.name} on {', '.join(map(str, servers))}"

    def replace(self, choice: int) -> str:
        """Follows docs/stores/redlock.md. It replaces a dead server if there is one."""
        self._await_spares()
        old = pick([server for server in self._listed if not server.program] or self._listed, choice)
        new = self._spares.pop(0)
        self._spares.append(self.add_server())
        self._roll_out([*self._listed, new])
        self.timeline.run(2 * self._lease + 1)
        self._roll_out([server for server in self._listed if server is not old])
        old.kill()
        return f"{old} with {new}"

    def _await_spares(self) -> None:
        """Until they are too old for a grace period."""
        self.timeline.run(self._lease + 3, until=lambda: self._spares[-1].uptime() > self._lease + 1)

    def _roll_out(self, servers: list[Server]) -> None:
        self._listed = servers
        for member in (*self.fleet.members, self.fleet.quiet):
            self.fleet.reconfigure(member, self.url)
            self.timeline.run(0.5)


class RedlockOfFive(Redlock):
    SIZE = 5
