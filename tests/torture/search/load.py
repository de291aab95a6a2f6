# SPDX-License-Identifier: Apache-2.0
"""Clients that lock ever-new keys, so that every moment has recent grants, long holds and rivals for both."""
import itertools
import math
import random
import threading
from contextlib import suppress
from dataclasses import dataclass

import grpc
from holdfast.v1 import types_pb2

from framework.raw_session import RawSession
from framework.requests import Refused, outcome, seconds
from framework.resuming import DEFAULT_FEATURES
from framework.unary_client import UnaryClient
from framework.waiting import boot_now

TICK = 0.2
KEY_INTERVAL = 0.15
STOPPING = 1.5  # how long work goes on after the client is notified of a loss
NOT_RESUMED = "not kept by a resume"
NOT_RECLAIMED = "not reclaimed from its grant"
DEFAULT_CLIENTS = ("direct", "remote")
TAGS = ("b", "c", "a")  # one hash slot on each of three shards
_LIGHT = 4  # a light load has so many times fewer keys and requests
_RIVAL_DELAY = 12  # in ticks
ANCHOR = "anchor"  # in the keys that are held throughout, and have no rival
KINDS = ("mutex", "permit1", "mutex", "rw", "permit2")


@dataclass
class Use:
    """One grant, and the time for which its client relied on it."""
    key: str
    fields: dict  # of the request: its mode and limit
    token: int
    client: str
    daemon: object  # the fleet's Member that served it last
    sent: float
    began: float
    planned_end: float
    ended: float = 0
    reentry: bool = False  # its owner still held the key, because a release or a grant was lost
    loss: str = ""  # the daemon's reason, or "expired" by the client's own clock
    lost_at: float = 0
    valid_until: float = 0
    valid_for: float = 0  # what was left of its validity when it was lost

    @property
    def shared(self):
        return self.fields.get("mode") == types_pb2.MODE_SHARED

    @property
    def permits(self):
        """0: not a semaphore."""
        return self.fields.get("limit", 0)


def tag_of(key):
    return key[1] if key.startswith("{") else ""


class Load:
    def __init__(self, fleet, lease, seed, *, sticky, only, light, renews_released):
        """With `sticky`, a lock stays with the daemon that granted it for as long as that daemon runs. `only` is one of KINDS, or None.
        With `renews_released`, each sessionless lock is renewed once more after its release, as by a job that is delivered twice."""
        self.fleet, self.lease, self.sticky, self.renews_released = fleet, lease, sticky, renews_released
        self.thinning = _LIGHT if light else 1
        self.revived = []  # when such a renewal succeeded, and the Use
        self._kinds = (only,) if only else KINDS
        self.uses, self.lost = [], []
        self.winding_down = False  # the clients release everything, but keep their sessions
        self.stop = threading.Event()
        self._began = boot_now()
        clients = [SessionClient(self, name, random.Random(f"{seed}r{n}"), None) for n, name in enumerate(("graced", *DEFAULT_CLIENTS))]
        for member in fleet.members:
            clients.append(SessionClient(self, f"session@{member.name}", random.Random(f"{seed}s{member.name}"), member))
        # In sessions of their own, because a pong reports the shortest validity among a session's locks.
        clients += [SessionClient(self, f"{ANCHOR}@{member.name}", random.Random(seed), member) for member in fleet.members[:2]]
        clients.append(SessionlessClient(self, random.Random(f"{seed}u")))
        self._errors = []
        self._threads = [threading.Thread(target=self._run, args=(client,), daemon=True) for client in clients]
        for thread in self._threads:
            thread.start()

    def close(self):
        self.stop.set()
        for thread in self._threads:
            thread.join(15)
        if self._errors:
            raise self._errors[0]

    def requests(self, chance, count):
        """Some keys with their modes. Half are new, and the others up to two leases old. Those just lost are always among them."""
        if self.winding_down:
            return
        yield from {use.key: use.fields for use in self.lost[-8:] if ANCHOR not in use.key and boot_now() < use.lost_at + STOPPING}.items()
        if self.thinning > 1 and chance.randrange(self.thinning):
            return
        interval = KEY_INTERVAL * self.thinning
        newest = int((boot_now() - self._began) / interval)
        ages = {chance.randrange(6 if n % 2 else int(2 * self.lease / interval)) for n in range(count)}
        for number in (newest - age for age in ages if age <= newest):
            kind, tag = self._kinds[number % len(self._kinds)], (*TAGS, None)[number % (len(TAGS) + 1)]
            key = f"{{{tag}}}{kind}-{number}" if tag else f"{kind}-{number}"
            if kind.startswith("permit"):
                yield key, {"mode": types_pb2.MODE_PERMIT, "limit": int(kind[-1])}
            else:
                yield key, {"mode": types_pb2.MODE_SHARED} if kind == "rw" and chance.random() < 0.6 else {}

    def begin_use(self, chance, client, daemon, key, fields, token, sent):
        now = boot_now()
        use = Use(key, fields, token, client, daemon, sent, now,
                  now + chance.choice([0.3, 0.3, 1.5, self.lease * 0.9, self.lease * 1.5]), ended=now)
        if ANCHOR in key:
            use.planned_end = math.inf
        self.uses.append(use)
        return use

    def _run(self, client):
        try:
            while not self.stop.wait(TICK):
                client.tick()
            client.close()
        except Exception as error:  # noqa: BLE001 - close() raises it on the main thread
            self._errors.append(error)


class SessionClient:
    """With a `home` daemon it opens plain sessions there. Without one it resumes its session at any daemon: "graced" with a
    reconnect grace, "direct" as the libraries do by default, and "remote" likewise through a link that can be cut."""

    def __init__(self, load, name, chance, home):
        self._load, self._name, self._chance, self._home = load, name, chance, home
        self._is_default = name in DEFAULT_CLIENTS
        self._session = self._daemon = None
        self._asked = {}  # by key: the future and the request's fields
        self._held = {}  # by hold id: its Use
        self._releases = []
        self._ids = itertools.count()

    def tick(self):
        session = self._session
        if session:
            self._collect()
            self._work()
            moves = not self._home and self._chance.random() < 0.02 and not self._load.sticky
            if not session.ended.done() and (moves or session.draining.done() and not self._home):
                session.break_off()
                session.ended.result(10)
        if session and not session.ended.done():
            self._ask()
        else:
            with suppress(Refused, TimeoutError):
                self._connect()

    def close(self):
        if self._session:
            self._work()
            self._session.close()

    def _connect(self):
        old, lease = self._session, self._load.lease
        # As a load balancer would, skip the daemons that are down.
        daemons = [member for member in self._load.fleet.running() if not member.busy and self._home in (None, member)]
        if not daemons:
            return
        daemon = self._chance.choice(daemons)
        resumes = old if old and not self._home and boot_now() < old.clock.until else None
        if old:
            old.unanswered().clear()
            self._collect()
        settings = {"features": DEFAULT_FEATURES} if self._is_default else {"reconnect_grace": 0 if self._home else lease}
        address = daemon.address
        if self._name == "remote":
            address, settings["process"] = f"unix://{daemon.link.path}", None
        self._session = RawSession(address, resumes=resumes, within=10, acks=False, ttl=lease, lease=lease, **settings)
        self._session.ping()
        self._daemon = daemon
        for hold_id, use in list(self._held.items()):
            if hold_id in self._session.holds:
                use.daemon = daemon
                continue
            if resumes and not use.loss and old.holds[hold_id].is_valid():
                use.daemon = daemon
                self._note_loss(use, NOT_RECLAIMED if self._is_default else NOT_RESUMED)
            del self._held[hold_id]
        if old:
            old.close()

    def _ask(self):
        busy = {use.key for use in self._held.values()} | set(self._asked)
        with self._session.batched():
            for key, fields in self._requests():
                if key not in busy:
                    busy.add(key)
                    # An owner that returns to a key tests the reclaim of one hold beside the record of an earlier one.
                    owner = f"{self._name}-{self._session.session_id}-{self._chance.choice([0, next(self._ids)])}"
                    wait = 1 if self._chance.random() < 0.2 else None
                    self._asked[key] = self._session.begin_acquire(key, owner=owner, wait=wait, **fields), fields

    def _requests(self):
        if ANCHOR in self._name and not self._load.winding_down:
            return [(f"{{{tag}}}{self._name}", {}) for tag in TAGS]
        return self._load.requests(self._chance, 8)

    def _collect(self):
        for key, (future, fields) in list(self._asked.items()):
            if not future.done():
                continue
            del self._asked[key]
            if future.exception() is None and outcome(future.result()) == "ACQUIRED":
                hold = self._session.holds[future.result().grant.hold_id]
                if hold.is_valid():
                    use = self._load.begin_use(self._chance, self._name, self._daemon, key, fields, hold.token, future.sent)
                    use.reentry, use.valid_until = hold.count > 1, hold.valid_until
                    self._held[hold.hold_id] = use
                else:
                    self._release(self._session, hold, hold.count)

    def _work(self):
        session, now = self._session, boot_now()
        while self._load.winding_down and self._releases and self._releases[0][2].done():
            owner, hold, release, count = self._releases.pop(0)
            # The daemon retries a release that failed in an outage, but that takes off only one count.
            remaining = count - 1 if release.exception() else release.result().remaining_count
            if owner is session and hold.hold_id not in self._held and remaining:
                self._release(session, hold, remaining)
        for hold_id, use in list(self._held.items()):
            hold = session.holds[hold_id]
            # A pong does not extend a hold that is lost.
            use.valid_until = min(use.valid_until, hold.valid_until) if hold.lost or use.loss else hold.valid_until
            valid = now < use.valid_until
            if valid:
                use.ended = now
            if not use.loss and (hold.lost or not valid) and not (self._home and session.ended.done()):
                self._note_loss(use, hold.lost or "expired")
            stopped = now >= use.lost_at + STOPPING if use.loss else now >= use.planned_end or self._load.winding_down
            if valid and not stopped:
                continue
            del self._held[hold_id]
            hold.given_back = True
            if hold.lost:
                session.begin(lost_ack={"hold_id": hold_id})
            else:
                self._release(session, hold, hold.count)

    def _release(self, session, hold, count):
        """An owner that has taken the key again after a lost response keeps a count, which it releases at the end."""
        hold.given_back = True
        self._releases.append((session, hold, session.begin_release(hold), count))

    def _note_loss(self, use, reason):
        use.loss, use.lost_at = reason, boot_now()
        use.valid_for = max(0, use.valid_until - use.lost_at)
        self._load.lost.append(use)


class SessionlessClient:
    """Acquires at any daemon. In half of the seeds it also renews at any, which no daemon can put back after a failover."""

    def __init__(self, load, chance):
        self._load, self._chance = load, chance
        self._clients = {member: UnaryClient(member.address) for member in (*load.fleet.members, load.fleet.quiet)}
        self._calls = []  # the future, and what to do with its response
        self._held = []  # [use, grant, valid until, when to renew]
        self._released = []  # (when to renew, use, grant)
        self._ticks = 0
        self._roams = chance.random() < 0.5 and not load.sticky

    def tick(self):
        for call in [call for call in self._calls if call[0].done()]:
            self._calls.remove(call)
            with suppress(grpc.RpcError):
                call[1](call[0].result())
        now = boot_now()
        for held in list(self._held):
            use, grant, valid_until, renew_at = held
            use.ended = max(use.began, min(now, valid_until))
            if now >= min(valid_until, use.planned_end) or self._load.winding_down:
                self._held.remove(held)
                self._release(use, grant)
            elif now >= renew_at:
                held[3] = now + self._load.lease / 3
                self._renew(held, now)
        for released in [released for released in self._released if released[0] <= now]:
            self._released.remove(released)
            self._renew_released(*released[1:])
        if self._load.winding_down:
            return
        for key, fields in self._load.requests(self._chance, 4):
            self._acquire(self._any(), key, fields, now)
        # These leases are left to expire, and have one rival. Its daemon has never used their hash slot.
        self._ticks += 1
        if self._ticks % self._load.thinning:
            return
        self._acquire(self._any(), f"rare-{self._ticks}", {}, now, untouched=True)
        if self._ticks > _RIVAL_DELAY:
            self._acquire(self._load.fleet.quiet, f"rare-{self._ticks - _RIVAL_DELAY}", {}, now)

    def close(self):
        for client in self._clients.values():
            client.close()

    def _any(self):
        return self._chance.choice(self._load.fleet.running())

    def _daemon_for(self, use):
        return self._any() if self._roams else use.daemon

    def _client_for(self, use):
        return self._clients[self._daemon_for(use)]

    def _acquire(self, daemon, key, fields, sent, untouched=False):
        lease = self._load.lease

        def on_response(response):
            grant = response.grant
            valid_until = sent + seconds(grant.waited) + seconds(grant.lease) - seconds(grant.safety_margin)
            if outcome(response) == "ACQUIRED" and boot_now() < valid_until:
                use = self._load.begin_use(self._chance, "sessionless", daemon, key, fields, grant.fencing_token, sent)
                if untouched:
                    use.planned_end = valid_until
                self._held.append([use, grant, valid_until, sent + (lease if untouched else self._chance.choice([lease / 3, lease]))])

        self._calls.append((self._clients[daemon].begin_acquire(key, timeout=2, lease=lease, **fields), on_response))

    def _release(self, use, grant):
        daemon = self._daemon_for(use)
        # An unconfirmed daemon grants nothing, so a promotion can lose its writes without a full grace period.
        may_be_lost = daemon is self._load.fleet.alone

        def on_response(_):
            if self._load.renews_released and not may_be_lost:
                self._released.append((boot_now() + self._chance.uniform(0, self._load.lease / 2), use, grant))

        self._calls.append((self._clients[daemon].begin_release(grant, timeout=2), on_response))

    def _renew_released(self, use, grant):
        self._calls.append((self._client_for(use).begin_renew(grant, timeout=2), lambda _: self._load.revived.append((boot_now(), use))))

    def _renew(self, held, sent):
        def on_response(response):
            if boot_now() < held[2]:
                held[2] = max(held[2], sent + seconds(response.lease) - seconds(response.safety_margin))

        self._calls.append((self._client_for(held[0]).begin_renew(held[1], timeout=2), on_response))
