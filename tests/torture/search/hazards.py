# SPDX-License-Identifier: Apache-2.0
"""What happens to a Redis that was not prepared for locks: cut zones, eviction, deletion and clock steps."""
import random
import threading
from collections import defaultdict
from contextlib import suppress

import redis
from fleet import Fleet
from hosts import ZONES, Hosts

from framework.waiting import boot_now, boot_to
from schedule import NotApplicable, Timeline, pick
from servers import RedisTopology, Server

OPERATIONS = ("cut-zone", "evict", "evict-any", "delete", "clock-step")


def _volatile_keys(server: Server, pattern: str) -> list[str]:
    keys = server.try_call("KEYS", pattern) or []
    return [key for key, left in zip(keys, server.call_each([("PTTL", key) for key in keys]), strict=True) if left and left > 0]


class Hazards:
    def __init__(self, store: RedisTopology, hosts: Hosts, fleet: Fleet, max_lease: float, timeline: Timeline) -> None:
        self._store, self._hosts, self._fleet, self._max_lease, self._timeline = store, hosts, fleet, max_lease, timeline
        self._pressure_until = 0.0
        self.cuts: list[tuple[float, float]] = []
        self.removals: list[tuple[float, float]] = []  # the spans in which records vanished
        self.traceless: list[float] = []  # the moments of removals that a daemon cannot notice if it starts later
        self.forward_steps: list[float] = []  # of a clock; it cannot notice these either
        self.long_steps: list[float] = []  # after these, such a daemon also reaps what the others rely on
        self.lateness = 0.0  # by how much clock steps may delay an expiry
        self.skewed_at: list[float] = []  # when only one server's clock stepped
        self.moves: dict[str, list[tuple[float, float]]] = defaultdict(list)  # by tag, those that act as a forward step

    def cut_zone(self, choice: int) -> str:
        """Cuts off a primary's zone, or in one variant the next zone, with half of the daemons. The next steps run meanwhile."""
        self.await_network()
        hosts, fleet, began = self._hosts, self._fleet, boot_now()
        zone = (hosts.zone_of[self._primary(choice).port] + (choice == 7)) % ZONES
        seconds = (0.6, 1.6, 2.4, 1.6)[choice // 3] * self._max_lease
        inside = [*fleet.members, fleet.quiet][choice % 2::2]
        hosts.on_both_sides = {inside[0]} if choice >= 9 else set()
        hosts.cut_off = {zone, *inside}

        def heal() -> None:
            hosts.cut_off = set()
            self.cuts.append((began, boot_now()))
            self._timeline.note("the cut has healed")

        self._timeline.after(seconds, heal)
        if choice % 3:
            self._timeline.after(seconds * (0.15, 0.6)[choice % 3 - 1], self._start_daemons)
        names = [member.name + " (reaches both sides)" * (member in hosts.on_both_sides) for member in inside]
        names += [str(server) for server in self._store.servers if hosts.zone_of[server.port] == zone]
        return f"{zone} for {seconds:g} s, with {', '.join(names)}"

    def await_network(self) -> None:
        self._timeline.run(3 * self._max_lease, until=lambda: not self._hosts.cut_off)

    def finish(self) -> None:
        self.await_network()
        self._timeline.run(self._pressure_until - boot_now())

    def evict(self, choice: int) -> str:
        """Keys with an expiry, on one primary or on all: every key, a random half, or those that are not locks."""
        servers = [self._primary(choice)] if choice in (3, 7) else self._primaries()
        began = boot_now()
        if choice >= 9:
            seconds = 2 * self._max_lease
            self._pressure_until = began + seconds
            threading.Thread(target=self._keep_evicting, daemon=True).start()
            return f"all but the locks, for {seconds:g} s"
        if choice < 4:
            what = self._exhaust_memory(servers, ("volatile-lru", "volatile-ttl", "volatile-random", "volatile-lfu")[choice])
        else:
            what = "half of the keys"
            for server in servers:
                self._remove(server, _volatile_keys(server, "*"), 0.5, choice)
        self.removals.append((began, boot_now()))
        return f"{what} on {', '.join(map(str, servers))}"

    def evict_any(self, choice: int) -> str:
        """As `allkeys-*` does: all keys, or a random part."""
        server, began = self._primary(choice), boot_now()
        if choice < 3:
            what = self._exhaust_memory([server], ("allkeys-lru", "allkeys-random", "allkeys-lfu")[choice])
            self.traceless.append(boot_now())
        else:
            what = f"{choice} in 15 keys"
            self._remove(server, server.call("KEYS", "*"), choice / 15, choice)
        self.removals.append((began, boot_now()))
        return f"{what} on {server}"

    def delete(self, choice: int) -> str:
        """Clears a cache by a pattern, at once or over 2 s."""
        server, began = self._primary(choice), boot_now()
        pattern = ("*mutex*", "*default*", "*#*", "*#state", "*s", "*")[choice // 2]  # "*s" matches #daemons and #replicas
        keys, batches = server.call("KEYS", pattern), (1, 10)[choice % 2]
        for batch in range(batches):
            self._timeline.run(0.2 if batch else 0)
            self._remove(server, keys[batch::batches], 1, choice)
        self.removals.append((began, boot_now()))
        if pattern == "*":
            self.traceless.append(boot_now())
        return f"{pattern} on {server}: {len(keys)} keys"

    def clock_step(self, choice: int) -> str:
        """Of one primary, or of all servers."""
        lease = round(self._max_lease)
        seconds = (lease // 2, lease + 1, -2, lease // 2, lease + 1, 3600)[choice // 2]
        of_all = choice >= 5
        servers = self._store.servers if of_all else [self._primary(choice)]
        began = boot_now()
        for server in servers:
            self._hosts.step_clock(server.port, seconds)
        if of_all:
            self._hosts.first_shift += seconds
        else:
            self.skewed_at.append(began)
        self.lateness += min(abs(seconds), lease + 1)
        if seconds > 0:
            self.removals.append((began, boot_now()))
            self.forward_steps.append(boot_now())
        if seconds > 2 * lease:
            self.long_steps.append(boot_now())
        return f"by {seconds} s on {', '.join(map(str, servers))}"

    def note_move(self, began: float, tags: set[str]) -> None:
        """These tags' slots may have moved since `began`. Between servers whose clocks differ, that acts as a step."""
        for tag in tags if self.skewed_at else ():
            self.moves[tag].append((began, boot_now()))

    def _primaries(self) -> list[Server]:
        return list(dict.fromkeys(self._timeline.run(4, until=self._store.primaries)))

    def _primary(self, choice: int) -> Server:
        return pick(self._primaries(), choice)

    def _start_daemons(self) -> None:
        with suppress(NotApplicable):
            for _ in range(2):
                self._timeline.note(f"{self._fleet.daemon_joins(0)} joins")

    def _keep_evicting(self) -> None:
        """Heartbeats soon restore the registries, so only lasting pressure hides them from the next steps."""
        while boot_now() < self._pressure_until:
            for server in list(self._store.servers):
                with suppress(redis.RedisError):
                    if server.is_primary():
                        self._remove(server, _volatile_keys(server, "*#*"), 1, 0)
            boot_to(boot_now() + 0.2)

    def _exhaust_memory(self, servers: list[Server], policy: str) -> str:
        for server in servers:
            server.try_call("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", 1)
        self._timeline.run(0.1)
        for server in servers:
            server.try_call("CONFIG", "SET", "maxmemory", 0, timeout=10)
        return f"by {policy}"

    @staticmethod
    def _remove(server: Server, keys: list[str], share: float, choice: int) -> None:
        server.call_each([("DEL", key) for key in keys if random.Random(f"{choice}{key}").random() < share])
