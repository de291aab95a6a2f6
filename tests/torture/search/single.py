# SPDX-License-Identifier: Apache-2.0
"""One Redis server without a replica."""
from typing import ClassVar

from servers import RedisTopology, Server


class Single(RedisTopology):
    WEIGHTS: ClassVar = {"stall": 4, "restart": 8}
    HAZARDS: ClassVar = {**RedisTopology.HAZARDS, "evict-any": 3, "delete": 3}

    def start(self, _seed: int, _lease: float) -> None:
        self.url = self.add_server().url

    def primaries(self) -> list[Server]:
        return [server for server in self.servers if server.responds]

    def rejoin(self, _server: Server) -> tuple[str, ...]:
        return ()

    def is_available(self) -> bool:
        return self.servers[0].is_primary()
