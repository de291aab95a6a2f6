# SPDX-License-Identifier: Apache-2.0
"""The daemons, and the operations on them."""
import math
import re
import signal
import threading
import time
from datetime import datetime

from framework.daemon import BIN, Daemon
from framework.relay import Relay
from framework.waiting import boot_now
from schedule import NotApplicable, pick

WEIGHTS = {"daemon-joins": 3, "daemon-crashes": 3, "daemon-drains": 3, "daemon-pauses": 3}
OPERATIONS = {*WEIGHTS, "connections-break"}
SIZE = 4  # two of them join later


class Member:
    def __init__(self, name, folder):
        self.name, self.address = name, f"unix://{folder}/{name}.sock"
        self.link = Relay(f"{folder}/{name}.link", f"{folder}/{name}.sock")
        self.lives = []
        self.started_at = []
        self.env = None
        self.busy = False
        self.url = None  # of its store, if that is not the first one
        self.faults = []  # [from, until, kind]

    def first_contacts(self) -> list[float]:
        """When each of its lives first reached the store, by its log. One that never did counts from its start."""
        def contact(life: Daemon, start: float) -> float:
            logged = re.search(r"^(\S+) info +the store is reachable", life.log.text(), re.MULTILINE)
            return boot_now() - (time.time() - datetime.fromisoformat(logged[1]).timestamp()) if logged else start

        return [contact(life, start) for life, start in zip(self.lives, self.started_at, strict=True)]


class Fleet:
    def __init__(self, url, lease, folder, timeline, options, older=None):
        self.alone: Member | None = None  # in serve_alone()
        self._older = older
        self.url, self._lease, self._timeline, self._options = url, lease, timeline, options
        self.members = [Member(f"daemon{number}", folder) for number in range(SIZE)]
        self.quiet = Member("quiet", folder)  # like a sidecar that is seldom used, it learns little from the store's responses

    def start(self):
        for member in (*self.members[:2], self.quiet):
            self._start(member, "--no-grace").wait_serving(30)

    def running(self):
        """Those that take the main load, and the operations."""
        return [member for member in self.members if member.lives]

    def started(self):
        return [member for member in (*self.members, self.quiet) if member.lives]

    def close(self):
        for member in self.started():
            member.lives[-1].kill()
        for member in (*self.members, self.quiet):
            member.link.close()

    def crashed(self):
        """The daemons that have exited by themselves."""
        return [member.name for member in self.started() if member.lives[-1].program.process.poll() is not None]

    def daemon_joins(self, _choice):
        member = pick([member for member in self.members if not member.lives], 0)
        self._start(member)
        return member.name

    def daemon_crashes(self, choice):
        member = self._begin(choice, "crash")
        member.lives[-1].kill()
        self._timeline.after((0, 1.5)[choice // 6], lambda: self._restart(member))
        return member.name

    def daemon_drains(self, choice):
        member = self._begin(choice, "drain")
        program = member.lives[-1].program
        program.signal(signal.SIGTERM)
        self._timeline.when(lambda: program.process.poll() is not None, lambda: self._restart(member))
        return member.name

    def daemon_pauses(self, choice):
        member, seconds = self._begin(choice, "pause"), (1.5, 3, 4.5)[choice // 4]

        def resume():
            member.lives[-1].program.go_on()
            self._end(member, "continues")

        member.lives[-1].program.stop()
        self._timeline.after(seconds, resume)
        return f"{member.name} for {seconds} s"

    def serve_alone(self, seconds, before, after):
        """A new daemon runs between `before()` and `after(resume)` and dies, while all others are frozen."""
        others, added = self.started(), pick([member for member in self.members if not member.lives], 0)
        if any(member.busy for member in others):
            raise NotApplicable
        for member in others:
            member.faults.append([boot_now(), math.inf, "pause"])
            member.lives[-1].program.stop()
        before()
        self.alone = added
        self._start(added)
        self._timeline.run(seconds)
        added.faults.append([boot_now(), math.inf, "crash"])
        added.lives[-1].kill()
        self.alone = None

        def resume():
            for member in others:
                member.lives[-1].program.go_on()
                self._end(member, "continues")
            self._restart(added)

        after(resume)

    def connections_break(self, choice):
        """Cuts the remote client's connections several times, so also during the next operation. The timeline stands still
        during some operations, so timers do it."""
        for member in self.members:
            if choice % 2:
                member.link.lose_answers()
            for delay in (0.2, 1 + choice / 12, 3):
                threading.Timer(delay, member.link.cut).start()
        return "after losing responses" if choice % 2 else "at once"

    def reconfigure(self, member, url):
        """Gives a daemon another --store, and restarts it if it runs."""
        self._timeline.run(30, until=lambda: not member.busy)
        member.url = url
        if member.lives:
            member.busy = True
            member.faults.append([boot_now(), math.inf, "drain"])
            program = member.lives[-1].program
            program.signal(signal.SIGTERM)
            assert self._timeline.run(30, until=lambda: program.process.poll() is not None), f"{member.name} does not exit"
            self._restart(member)

    def _begin(self, choice, kind):
        member = pick(self.running(), choice)
        if member.busy:
            raise NotApplicable
        member.busy = True
        member.faults.append([boot_now(), math.inf, kind])
        return member

    def _end(self, member, how):
        member.busy = False
        member.faults[-1][1] = boot_now()
        self._timeline.note(f"{member.name} {how}")

    def _restart(self, member):
        self._start(member)
        self._end(member, "is back")

    def _start(self, member, *options):
        # The first to join is older, and a restart is an upgrade or a rollback.
        is_older = self._older and (member is self.members[2]) != (len(member.lives) % 2 == 1)
        member.lives.append(Daemon(member.url or self.url, f"--max-lease={self._lease}s", "--drain-limit=500ms", *self._options, *options,
                                   listen=member.address, env=member.env, programs=self._older if is_older else BIN, ready=False))
        member.started_at.append(boot_now())
        return member.lives[-1]
