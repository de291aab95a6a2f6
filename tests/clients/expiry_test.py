# SPDX-License-Identifier: Apache-2.0
"""The end of a lock's validity frees no key, and the end of its work is no failure (docs/library-contract.md)."""

import contextlib
import signal
import threading

import pytest
from google.protobuf.duration_pb2 import Duration

from support.daemon import Daemon
from support.redis_server import RedisServer
from support.relay import Relay
from support.waiting import TIMEOUT, boot_now, boot_to, stays, until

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


def test_an_expired_lock_keeps_all_its_keys_until_it_is_released(connect, fake, driver, request):
    request.applymarker(pytest.mark.xfail(driver.language == "node", reason="it frees a plain handle one lease after its expiry", strict=True))
    late, limited = fake(), fake()
    late.valid_for = None
    limited.max_holds["short"] = Duration(seconds=2)
    unrenewed, several = connect(late.address, ttl_ms=60_000), connect(limited.address, ttl_ms=60_000)
    unrenewed.call("acquire", "k", lease_ms=2000)
    several.call("acquire", "long", "short")
    assert unrenewed.call("await_loss", "k")["reason"] == "LEASE_EXPIRED"
    assert several.call("await_loss", "long")["reason"] == "MAX_HOLD"
    streams = late.stream_of("k"), limited.stream_of("long")
    stays(lambda: all(map(gives_nothing_up, streams)), 2.5, "the work may run for more than another lease")
    assert (unrenewed.error("release", "k"), several.error("release", "long")) == ("lost", "lost")
    until(lambda: streams[0].commands("lost_ack"), 20, "the loss is acknowledged")
    until(lambda: "long" in [command.hold_id for command in streams[1].commands("release", "lost_ack")], 20, "the other key is freed")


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
