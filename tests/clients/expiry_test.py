# SPDX-License-Identifier: Apache-2.0
"""The end of a lock's validity frees no key at once, and the end of its work is no failure (docs/internals/library-contract.md)."""

import contextlib
import signal
import threading

import pytest
from google.protobuf.duration_pb2 import Duration

import fake_daemon
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.relay import Relay
from framework.waiting import TIMEOUT, boot_now, boot_to, stays, until

SESSIONS = {"default": {}, "grace": {"reconnect_grace_ms": 2000}, "release on disconnect": {"release_on_disconnect": True}}
PREFACE, FRAME_HEADER, DATA, END_STREAM = 24, 9, 0, 1  # of HTTP/2


class HalfCloses(threading.local):
    """A relay's `requests`, which has a thread for each connection. A gRPC server cannot tell a half-close before a reset."""

    def __init__(self, seen):
        self.seen, self.sent, self.next_frame = seen, b"", PREFACE

    def __call__(self, data):
        self.sent += data
        while len(header := self.sent[self.next_frame:self.next_frame + FRAME_HEADER]) == FRAME_HEADER:
            if header[3] == DATA and header[4] & END_STREAM:
                self.seen.set()
            self.next_frame += FRAME_HEADER + int.from_bytes(header[:3])
        return data


def gives_nothing_up(stream):
    return not stream.commands("release", "lost_ack") and not any(request.close for request in stream.requests)


def hold_in_every_way(connect, address):
    """Returns the clients by the key that each holds."""
    clients = {}
    for session, options in SESSIONS.items():
        for op in ("acquire", "enter"):
            clients[f"{op} {session}"] = client = connect(address, ttl_ms=3000, **options)
            client.call(op, f"{op} {session}")
    return clients


@pytest.mark.rows("Dropping a stream")
def test_a_silent_session_expires_without_a_word(connect, stack, folder, fake):
    daemon, half_closed = fake(f"unix://{folder}/fake"), threading.Event()
    stack.enter_context(contextlib.closing(Relay(f"{folder}/relay", f"{folder}/fake", requests=HalfCloses(half_closed))))
    clients = hold_in_every_way(connect, f"unix://{folder}/relay")
    daemon.ignores.add("ping")
    for key, client in clients.items():
        assert client.call("await_loss", key)["reason"] == "SESSION_CLOSED"
        assert "release on disconnect" in key or daemon.stream_of(key).ended.wait(TIMEOUT), key
    stays(lambda: all(map(gives_nothing_up, daemon.calls)) and not half_closed.is_set(), 0.5, "nothing frees a key")
    for key, client in clients.items():
        assert client.error("release", key) == "lost"


def test_a_session_that_expires_in_a_stall_keeps_its_stream_for_the_acknowledgement(connect, driver, fake):
    daemon = fake()
    client = connect(daemon.address, ttl_ms=3000)
    client.call("enter", "k")
    stream = daemon.stream_of("k")
    driver.process.send_signal(signal.SIGSTOP)
    boot_to(boot_now() + 3.1)
    driver.process.send_signal(signal.SIGCONT)
    assert client.call("await_loss", "k")["reason"] == "SESSION_CLOSED"
    pings = len(stream.commands("ping"))
    stays(lambda: gives_nothing_up(stream) and not stream.ended.is_set(), 1.2, "the key is kept for the work")
    assert client.error("release", "k") == "lost"
    until(lambda: stream.commands("lost_ack"), 20, "the loss is acknowledged")
    assert len(stream.commands("ping")) == pings


def test_an_expired_block_keeps_its_key_and_a_plain_handle_at_least_for_a_lease(connect, fake, driver, monkeypatch):
    lease, max_hold, margin = 3, 2, 0.2
    late, limited = fake(), fake()
    late.valid_for = None
    limited.max_holds["short"] = Duration(seconds=max_hold)
    monkeypatch.setattr(fake_daemon, "MINUTE", Duration(seconds=lease))  # the default lease, because `enter` sets none
    clients = {key: connect(daemon.address, ttl_ms=60_000) for key, daemon in {"block": late, "plain": late, "long": limited}.items()}
    clients["block"].call("enter", "block")
    earliest = {"plain": boot_now() + 2 * lease}
    clients["plain"].call("acquire", "plain", lease_ms=1000 * lease)
    earliest["long"] = boot_now() + max_hold + (0 if driver.language == "node" else lease)
    clients["long"].call("acquire", "long", "short", lease_ms=1000 * lease)
    streams = {"block": late.stream_of("block"), "plain": late.stream_of("plain"), "long": limited.stream_of("long")}

    def is_freed(key):
        return key in [command.hold_id for command in streams[key].commands("release", "lost_ack")]

    def plain_handles_are_freed():
        freed = [key for key in earliest if is_freed(key)]
        assert [key for key in freed if boot_now() < earliest[key] - margin] == []
        return len(freed) == len(earliest)

    kept = list(streams.values())
    if driver.language in ("go", "node", "python"):
        until(plain_handles_are_freed, TIMEOUT, "the plain handles are given up")
        kept = [streams["block"]]
    reasons = {key: client.call("await_loss", key)["reason"] for key, client in clients.items()}
    assert reasons == {"block": "LEASE_EXPIRED", "plain": "LEASE_EXPIRED", "long": "MAX_HOLD"}
    stays(lambda: all(map(gives_nothing_up, kept)), lease + 1, "the work may run for more than another lease")
    for key, client in clients.items():
        assert client.error("release", key) == "lost"
    until(lambda: all(map(is_freed, streams)), TIMEOUT, "all keys are freed")
    assert streams["block"].commands("lost_ack") and streams["plain"].commands("lost_ack")


@pytest.mark.rows("A session's release")
def test_finished_work_is_never_reported_as_unavailable(connect, stack, tmp_path_factory):
    """All cases share the 10 s that an unanswered release takes."""
    stalled, dead, healthy = (stack.enter_context(RedisServer(str(tmp_path_factory.mktemp("r")))) for _ in range(3))
    daemons = {fault: stack.enter_context(Daemon(redis.url, "--no-grace"))
               for fault, redis in {"stalled store": stalled, "dead store": dead, "frozen daemon": healthy}.items()}
    locks = {}
    for fault, daemon in daemons.items():
        for session, options in SESSIONS.items():
            client = connect(daemon.address, ttl_ms=60_000, connect_timeout_ms=5000, **options)
            for op, fields in (("acquire", {"lease_ms": 60_000}), ("enter", {})):
                locks[key := f"{fault}, {session}, {op}"] = client
                client.call(op, key, **fields)
    stalled.stop()
    dead.kill()
    daemons["frozen daemon"].program.stop()
    try:
        releases = {key: client.start("release", key) for key, client in locks.items()}
        assert {key: response for key, release in releases.items() if "error" in (response := release.result(TIMEOUT))} == {}
    finally:
        stalled.go_on()
        dead.start()
        daemons["frozen daemon"].program.go_on()
