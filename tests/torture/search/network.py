# SPDX-License-Identifier: Apache-2.0
"""The operations on the links between the daemons and the store."""
import threading

from framework.store_link import StoreLink
from framework.waiting import boot_now
from framework.zones import ZoneLink
from schedule import NotApplicable, pick

OPERATIONS = ("slow-store", "slow-link", "outage")
_UNIX = "redis+unix://"


class Network:
    def __init__(self, fleet, lease, timeline):
        self._fleet, self._lease, self._timeline = fleet, lease, timeline
        self._links = {}
        self.outages = []  # (from, until); a delay of over a fifth of the lease counts as one
        self.slow = []  # (from, until), of the shorter delays
        self.until = 0

    def install(self, folder, hosts):
        """Before the daemons start. Sequences without these operations save the relays' processor time."""
        fleet = self._fleet
        target = fleet.url.removeprefix(_UNIX) if fleet.url.startswith(_UNIX) else None
        for member in (*fleet.members, fleet.quiet):
            self._links[member] = ZoneLink(hosts, member, folder, 0) if hosts.zoned else StoreLink(folder, target)
            member.env = self._links[member].env
        if target:
            fleet.url = f"redis://127.0.0.1:{self._links[fleet.quiet].port}"

    def close(self):
        for link in self._links.values():
            link.close()

    def slow_store(self, choice):
        return self._delay(list(self._links), choice)

    def slow_link(self, choice):
        member = pick(self._fleet.running(), choice // 3)
        return f"of {member.name} {self._delay([member], choice)}"

    def outage(self, choice):
        """The running daemons lose the store a second from now, so during the next operation. The lengths exceed the
        response timeout, the lease, and the life of a daemon's registration."""
        links = [self._links[member] for member in self._fleet.started()]
        seconds, state = (0.6, 1.5, 4)[choice // 4] * self._lease, ("refusing", "silent")[choice % 2]

        def begin():
            for link in links:
                setattr(link, state, True)
                if link.refusing:
                    link.cut()

        self._reserve(self.outages, 1, seconds)
        self._after(1, begin)
        return f"for {seconds:g} s, {state}"

    def _delay(self, members, choice):
        """In half of the variants nothing else happens meanwhile."""
        limit = self._lease / 5
        delay, seconds = (limit - 0.2, limit - 0.2, 1, 2, 4, 6)[choice // 2], 1.5 * self._lease
        self._reserve(self.slow if delay < limit else self.outages, 0, seconds, delay)
        for member in members:
            self._links[member].delay = delay
        if choice % 2 == 0:
            self._timeline.run(seconds)
        return f"by {delay:g} s for {seconds:g} s"

    def _reserve(self, spans, after, seconds, last_delay=0):
        now = boot_now()
        if now < self.until:
            raise NotApplicable
        self.until = now + after + seconds + last_delay
        spans.append((now + after, self.until))
        self._after(after + seconds, self._heal)

    @staticmethod
    def _after(seconds, action):
        """Not on the timeline, which stands still during some operations."""
        timer = threading.Timer(seconds, action)
        timer.daemon = True
        timer.start()

    def _heal(self):
        for link in self._links.values():
            link.delay, link.silent, link.refusing = 0, False, False
        self._timeline.note("the network is healthy")
