# SPDX-License-Identifier: Apache-2.0
"""The session's part in choosing a daemon, on a simulated clock: problems of its stream, releases and `close`."""

import pytest

from holdfast import _calls, _holds, _session
from holdfast._calls import AcquireCall
from holdfast._config import Config
from holdfast._holds import Claim
from holdfast._pb.session_pb2 import SessionOpen, SessionRequest, SessionResponse
from holdfast._request import Request
from holdfast._selector import Problem
from holdfast._session import Session
from holdfast._warnings import Warnings

RESUMABLE, UNMOVABLE = ["resume", "detach", "health"], ["detach", "health"]


class Daemon:
    """Plays the daemon and the clock of one session."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now, self.stalled, self.answers_pings = 1000.0, 0.0, True
        for module in (_calls, _holds, _session):
            monkeypatch.setattr(module, "clock", lambda: self.now)
        self.pings: list[int] = []

    def open(self, features: list[str] = RESUMABLE, ttl: int = 12) -> Session:
        self.session = Session(Config(None, {"ttl": ttl}), {}, Warnings(print), lambda: self.now - self.stalled)
        self.session.open_request(SessionOpen())
        self.say(opened={"ttl": {"seconds": ttl}, "features": features, "store_id": b"store"})
        return self.session

    def say(self, **event: object) -> None:
        self.session.receive(SessionResponse(events=[event]))

    def impair(self) -> None:
        self.say(health={"status": "HEALTH_STATUS_IMPAIRED"})

    def grant(self, key: str = "k", lease: int = 60) -> Claim:
        call = AcquireCall(Claim(Request("", key, 0, {}), None), 0, 5)
        self.session.acquire(call)
        self.session.batch()
        grant = {"hold_id": key, "key": key, "lease": {"seconds": lease}}
        self.say(reply={"request_id": call.request_id, "acquire": {"outcome": "OUTCOME_ACQUIRED", "grant": grant}})
        call.claim.delivered = True
        return call.claim

    def fail_release(self, claim: Claim, reason: str = "STORE_UNREACHABLE") -> None:
        (call,) = self.session.release(claim, undo=False)
        self.session.batch()
        self.say(reply={"request_id": call.request_id, "error": {"code": 14, "reason": f"ERROR_REASON_{reason}"}})
        assert call.finished and not call.error

    def wait(self, seconds: float) -> None:
        for _ in range(round(seconds * 8)):
            self.now += 0.125
            self.session.tick()
            batch = self.session.batch() or SessionRequest()
            self.pings += [command.request_id for command in batch.commands if command.HasField("ping")]
            while self.answers_pings and self.pings:
                self.say(pong={"request_id": self.pings.pop(0)})

    def ignore_next_ping(self) -> None:
        self.answers_pings = False
        while not self.pings:
            self.wait(0.125)

    def repeated_releases(self) -> list[str]:
        assert self.session.leave()
        message = self.session.open_request(SessionOpen())
        assert [hold.count for hold in message.open.resume.holds] == [1] * len(message.commands)
        return [command.release.key for command in message.commands]


@pytest.fixture
def daemon(monkeypatch: pytest.MonkeyPatch) -> Daemon:
    return Daemon(monkeypatch)


@pytest.mark.parametrize(("ttl", "lease", "limit"), [(12, 60, 3), (12, 6, 1), (0, 60, 10)])
def test_a_stream_is_silent_while_a_ping_is_overdue(daemon: Daemon, ttl: int, lease: int, limit: int) -> None:
    session = daemon.open(ttl=ttl)
    daemon.grant(lease=lease)
    daemon.ignore_next_ping()
    daemon.wait(limit - 0.125)
    assert not session.problem
    daemon.wait(0.125)
    assert session.problem is Problem.SILENT and session.online
    daemon.say(pong={"request_id": daemon.pings[-1]})
    assert not session.problem


def test_a_stall_of_the_client_is_no_silence(daemon: Daemon) -> None:
    session = daemon.open()
    daemon.grant()
    daemon.ignore_next_ping()
    daemon.now, daemon.stalled = daemon.now + 5, 5
    daemon.wait(1)
    assert not session.problem and not session.ended


def test_time_left_and_the_probe_follow_the_first_hold_to_expire(daemon: Daemon) -> None:
    session = daemon.open()
    daemon.grant("long", lease=60)
    daemon.grant("short", lease=6)
    daemon.wait(1)
    probe = session.probe_request()
    assert session.time_left == 5 and probe.probe.key == "short" and probe.commands[0].HasField("ping")
    assert probe.probe.store_id == b"store"


@pytest.mark.parametrize("problem", [Problem.SILENT, Problem.GOING_AWAY])
def test_an_idle_session_ends_instead_of_moving(daemon: Daemon, problem: Problem) -> None:
    session = daemon.open()
    daemon.answers_pings, session.going_away = problem is not Problem.SILENT, problem is Problem.GOING_AWAY
    daemon.wait(8)
    assert session.ended


def test_a_session_that_cannot_move_keeps_its_holds_and_takes_no_more(daemon: Daemon) -> None:
    session = daemon.open(UNMOVABLE)
    claim = daemon.grant()
    daemon.impair()
    assert session.problem is Problem.IMPAIRED and not session.leave()
    assert session.retired and session.online and not session.problem and not claim.check()


def test_a_session_that_cannot_move_does_so_if_it_holds_nothing(daemon: Daemon) -> None:
    session = daemon.open(UNMOVABLE)
    daemon.impair()
    assert session.leave() and session.resumable


@pytest.mark.parametrize(
    ("recovers", "seconds", "repeated"), [(False, 50, ["k"]), (False, 61, []), (True, 0, ["k"]), (True, 5, [])]
)
def test_a_release_that_missed_the_store_is_repeated(daemon: Daemon, recovers: bool, seconds: int, repeated) -> None:
    daemon.open()
    claim = daemon.grant(lease=60)
    daemon.impair()
    daemon.fail_release(claim)
    if recovers:
        daemon.say(health={"status": "HEALTH_STATUS_SERVING"})
    daemon.wait(seconds)
    assert daemon.repeated_releases() == repeated


def test_a_release_that_a_shard_refused_is_repeated(daemon: Daemon) -> None:
    daemon.open()
    daemon.fail_release(daemon.grant(), "STORE_REFUSED")
    assert daemon.repeated_releases()


def test_close_waits_two_seconds_to_leave_an_impaired_daemon(daemon: Daemon) -> None:
    session = daemon.open()
    daemon.grant()
    daemon.impair()
    session.close()
    daemon.wait(1.875)
    assert not session.closing
    daemon.wait(0.375)
    assert session.closing


def test_an_unanswered_close_looks_for_a_daemon_for_the_connect_timeout(daemon: Daemon) -> None:
    session = daemon.open()
    daemon.grant()
    daemon.answers_pings = False
    session.close()
    daemon.wait(1.125)
    assert session.closing and session.problem is Problem.SILENT
    daemon.wait(3.75)
    assert not session.ended
    daemon.wait(0.5)
    assert session.ended
