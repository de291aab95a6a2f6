# SPDX-License-Identifier: Apache-2.0
"""A failover together with a second operation. The test moves an address, so it decides who is promoted and when."""
import signal
from contextlib import ExitStack, closing

import pytest
from holdfast.v1 import types_pb2

from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.requests import Refused, outcome
from framework.sentinel_group import NAME, SentinelGroup
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, stays, until

MAX_LEASE = 60  # so a grant within a test shows that no full grace period ran
PERMIT = {"mode": types_pb2.MODE_PERMIT, "limit": 1}


class Fleet:
    def __init__(self, stack, folder, **group):
        self._stack = stack
        self.group = stack.enter_context(closing(SentinelGroup(folder, down_after_ms=600_000, **group)))
        self.servers = self.group.servers
        self._address = stack.enter_context(closing(Relay(f"{folder}/address", ("127.0.0.1", self.servers[0]))))
        self.url = self.group.url if self.group.sentinels else f"redis+unix://{self._address.path}"
        until(lambda: self.call(self.servers[-1], "INFO", "server")["uptime_in_seconds"] >= 5, TIMEOUT, "the replicas have aged")

    def call(self, server, *command):
        return self.group.clients[server].execute_command(*command)

    def daemon(self, *options, **how):
        return self._stack.enter_context(Daemon(self.url, f"--max-lease={MAX_LEASE}s", *options, **how))

    def client(self, daemon):
        return self._stack.enter_context(UnaryClient(daemon.address))

    def session(self, daemon, **fields):
        return self._stack.enter_context(RawSession(daemon.address, **fields))

    def promote(self, server):
        """The former primary lives on, and is not told."""
        self.call(server, "REPLICAOF", "NO", "ONE")
        self._address.lead_to(("127.0.0.1", server))
        self._address.cut()

    def detach(self, replica):
        self.call(replica, "CONFIG", "SET", "masterauth", "wrong")
        self.call(replica, "CLIENT", "KILL", "TYPE", "master")


@pytest.fixture
def fleet(folder):
    with ExitStack() as stack:
        yield lambda sentinels=0, replicas=1: Fleet(stack, folder, sentinels=sentinels, replicas=replicas)


def assert_grace_period(client):
    def reason():
        try:
            return outcome(client.try_acquire("free", lease=0.1))
        except Refused as refused:
            return refused.reason

    until(lambda: reason() == "GRACE_PERIOD", 20, "a grace period begins")
    stays(lambda: reason() == "GRACE_PERIOD", 3, "it does not end early")


def test_a_failback_to_a_primary_that_was_once_promoted_has_a_grace_period(fleet):
    fleet = fleet(replicas=2)
    _, first, second = fleet.servers
    daemon = fleet.daemon("--no-grace")
    client = fleet.client(daemon)
    fleet.group.wait_synced()
    fleet.promote(first)
    client.acquire("on the first", wait=20)
    fleet.call(second, "REPLICAOF", "127.0.0.1", first)
    until(lambda: fleet.call(second, "HGET", "holdfast:#replicas", "of") == fleet.call(first, "HGET", "holdfast:#replicas", "of")
          and fleet.call(second, "HEXISTS", "holdfast:#replicas", f"127.0.0.1:{second}"), TIMEOUT, "the replica is listed")
    fleet.promote(second)
    session = fleet.session(daemon)
    until(lambda: fleet.call(second, "HGET", "holdfast:#state", "inc") != fleet.call(first, "HGET", "holdfast:#state", "inc"), 20,
          "the daemon has moved")
    hold = session.acquire("held", wait=20)
    fleet.promote(first)
    until(lambda: fleet.call(first, "EXISTS", "holdfast:default:held"), 20, "the lock is reclaimed")
    assert_grace_period(client)
    assert hold.is_valid()


def test_a_failback_that_no_running_daemon_saw_has_a_grace_period(fleet):
    fleet = fleet(sentinels=1)
    first, second = fleet.servers
    (sentinel,) = fleet.group.sentinels
    daemon = fleet.daemon("--no-grace")
    daemon.program.signal(signal.SIGTERM)
    daemon.program.wait()
    # Another sentinel's announcements, as after two failovers in a row.
    for epoch, primary in enumerate((second, first), 1):
        hello = f"127.0.0.1,{sentinel},{'a' * 40},{epoch},{NAME},127.0.0.1,{primary},{epoch}"
        fleet.call(sentinel, "PUBLISH", "__sentinel__:hello", hello)
    assert fleet.group.clients[sentinel].sentinel_master(NAME)["config-epoch"] == 2
    later = fleet.daemon(ready=False)
    later.log.wait_for("failed over to another server and back")
    assert_grace_period(fleet.client(later))


def test_an_epoch_that_the_previous_release_left_behind_starts_no_grace_period(fleet):
    fleet = fleet(sentinels=1)
    first, second = fleet.servers
    (sentinel,) = fleet.group.sentinels
    fleet.daemon("--no-grace")
    stale = fleet.call(first, "HGET", "holdfast:#state", "epoch")
    fleet.group.wait_synced()
    fleet.call(sentinel, "SENTINEL", "FAILOVER", NAME)
    until(lambda: fleet.call(second, "HGET", "holdfast:#state", "epoch") != stale, 30, "the daemon has moved")
    fleet.call(second, "HSET", "holdfast:#state", "epoch", stale)
    later = fleet.daemon(ready=False)
    fleet.client(later).acquire("free", wait=10)
    assert "another server and back" not in later.log.text()


def test_a_permit_that_changed_hands_unreplicated_stays_with_its_holder(fleet):
    fleet = fleet()
    one, two = fleet.daemon("--no-grace"), fleet.daemon()
    former, holder = fleet.session(one, ttl=30), fleet.session(two)
    earlier = former.acquire("pool", **PERMIT)
    fleet.group.wait_synced()
    fleet.detach(fleet.servers[1])
    former.release(earlier)
    hold = holder.acquire("pool", **PERMIT)
    one.program.stop()  # so the reclaim comes before the repeated release
    fleet.promote(fleet.servers[1])
    until(lambda: fleet.call(fleet.servers[1], "HEXISTS", "holdfast:default:pool", hold.owner), 20, "the permit is reclaimed")
    one.program.go_on()
    rival = fleet.client(one)
    rival.acquire("free", wait=20)
    assert outcome(rival.try_acquire("pool", **PERMIT)) == "BUSY" and hold.is_valid()
    holder.release(hold)
    rival.acquire("pool", **PERMIT)


def test_a_second_failover_to_a_replica_that_missed_the_first_covers_sessionless_locks(fleet):
    fleet = fleet(replicas=2)
    _, second, third = fleet.servers
    client = fleet.client(fleet.daemon("--no-grace"))
    fleet.group.wait_synced()
    fleet.detach(third)
    fleet.promote(second)
    until(lambda: fleet.call(second, "HGET", "holdfast:#state", "parent"), 20, "the daemon has moved")
    client.acquire("job", wait=20)
    fleet.promote(third)
    assert_grace_period(client)


@pytest.mark.parametrize("event", ["a replica dies", "a replica stalls", "a failover"])
@pytest.mark.parametrize("earlier_daemon", ["is restarted", "goes on"])
def test_a_new_daemon_serves_soon_after(fleet, event, earlier_daemon):
    fleet = fleet()
    replica = fleet.servers[1]
    daemon = fleet.daemon("--no-grace")
    session = fleet.session(daemon, reconnect_grace=30)
    hold = session.acquire("job")
    fleet.group.wait_synced()
    if event == "a failover":
        fleet.promote(replica)
        until(lambda: fleet.call(replica, "HGET", "holdfast:#state", "parent"), 20, "the daemon has moved")
        fleet.client(daemon).acquire("after", wait=20)
    elif event == "a replica dies":
        fleet.group.kill(replica)
    else:
        fleet.group.stop(replica)
        until(lambda: fleet.call(fleet.servers[0], "INFO", "replication")["slave0"]["lag"] >= 2, TIMEOUT, "the replica lags")
    session.break_off()
    if earlier_daemon == "is restarted":
        daemon.program.signal(signal.SIGTERM)
        daemon.program.wait()
    new = fleet.daemon(ready=False)
    fleet.client(new).acquire("free", wait=MAX_LEASE / 3)
    resumed = fleet.session(new, resumes=session)
    assert resumed.renew(resumed.holds[hold.hold_id]).HasField("lease")


def test_a_new_daemon_that_finds_the_promoted_replica_first_does_not_lengthen_the_pause(fleet):
    fleet = fleet()
    earlier = fleet.daemon("--no-grace")
    fleet.group.wait_synced()
    earlier.program.stop()
    fleet.promote(fleet.servers[1])
    new = fleet.daemon(ready=False)
    new.log.wait_for("a replica was promoted")
    earlier.program.go_on()
    fleet.client(new).acquire("free", wait=MAX_LEASE / 3)


def test_a_replica_that_missed_a_new_daemon_ends_no_grace_period_early(fleet):
    fleet = fleet()
    client = fleet.client(fleet.daemon("--no-grace"))
    fleet.group.wait_synced()
    fleet.detach(fleet.servers[1])
    new = fleet.daemon(ready=False)
    fleet.client(new).acquire("job", wait=20)
    new.kill()
    fleet.promote(fleet.servers[1])
    assert_grace_period(client)


def stop(daemon):
    daemon.program.signal(signal.SIGTERM)
    daemon.program.wait()


def test_a_stopped_daemon_is_not_waited_for_and_the_locks_that_it_left_stay(fleet):
    fleet = fleet()
    client, leaving = fleet.client(fleet.daemon("--no-grace")), fleet.daemon()
    grant = fleet.client(leaving).acquire("sessionless", lease=MAX_LEASE, wait=20)
    session = fleet.session(leaving, reconnect_grace=MAX_LEASE, lease=MAX_LEASE)
    session.acquire("resumable")
    session.break_off()
    stop(leaving)
    fleet.group.wait_synced()
    fleet.promote(fleet.servers[1])
    client.acquire("free", wait=MAX_LEASE / 3)
    assert [outcome(client.try_acquire(key)) for key in ("sessionless", "resumable")] == ["BUSY", "BUSY"]
    assert client.release(grant) == 0


def test_a_stop_that_the_replica_missed_is_waited_for(fleet):
    fleet = fleet()
    client, leaving = fleet.client(fleet.daemon("--no-grace")), fleet.daemon()
    fleet.group.wait_synced()
    fleet.detach(fleet.servers[1])
    fleet.client(leaving).acquire("job", lease=MAX_LEASE)
    stop(leaving)
    fleet.promote(fleet.servers[1])
    assert_grace_period(client)


def test_a_daemon_that_stops_before_it_has_restored_everything_is_waited_for(fleet):
    fleet = fleet()
    staying, leaving = fleet.daemon("--no-grace"), fleet.daemon()
    session = fleet.session(leaving, reconnect_grace=MAX_LEASE, lease=MAX_LEASE)
    session.acquire("job", wait=20)
    session.break_off()
    fleet.session(staying, resumes=session)  # the former daemon cannot reclaim the lock any more
    fleet.group.wait_synced()
    fleet.promote(fleet.servers[1])
    for daemon in (staying, leaving):
        daemon.log.wait_for("grace for")
    until(lambda: leaving.health() == "NOT_SERVING" and fleet.call(fleet.servers[1], "HGET", "holdfast:#state", "parent"), 20,
          "the grace period has begun")
    stop(leaving)
    assert_grace_period(fleet.client(staying))


def test_a_large_registry_is_read_in_portions_and_each_entry_still_counts(fleet):
    fleet = fleet()
    primary, replica = (fleet.group.clients[server] for server in fleet.servers)
    client = fleet.client(fleet.daemon("--no-grace", "--roster=off"))  # a keeper reads all entries
    ends = (primary.time()[0] + 2 * MAX_LEASE) * 1000
    primary.hset("holdfast:#daemons", mapping={f"{number:016x}:60000": f"{ends} stopped" for number in range(2000)})
    primary.hset("holdfast:#daemons", mapping={f"{number:016x}:60000": "1 " for number in range(2000, 4000)})
    last = fleet.daemon("--roster=off")
    assert 3500 < primary.hlen("holdfast:#daemons") < 4000, "an opening removes the expired entries of one portion"
    fleet.group.wait_synced()
    last.program.stop()
    fleet.promote(fleet.servers[1])
    assert_grace_period(client)
    last.program.go_on()
    client.acquire("free", wait=MAX_LEASE / 3)
    assert replica.hlen("holdfast:#daemons") == 2002
