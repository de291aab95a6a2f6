# SPDX-License-Identifier: Apache-2.0
"""The rules of "Choosing a daemon" in docs/internals/library-contract.md, on a simulated clock."""

import itertools
import math

import pytest

from holdfast._candidates import Candidate, Candidates
from holdfast._pb.session_pb2 import SessionResponse
from holdfast._selector import Attempt, Problem, Selector, Situation

SILENT, GOING_AWAY, IMPAIRED = Problem
LEGACY_TIMEOUT = 2.5


class Driver:
    """A session that opened at daemon "a" at time 0, and is now 100 s old. Every random pause is its longest."""

    def __init__(self, *, opened: bool = True, age: float = 100) -> None:
        self.now, self.time_left, self.problem = 0.0, 6.0, None
        self.selector = Selector(Candidate("a"), Candidates("abc").after, lambda: 1, self.now)
        self.dialed: list[Attempt] = []
        self._seen = {self.selector.current}
        if opened:
            self.open()
        self.wait(age)

    @property
    def situation(self) -> Situation:
        return Situation(self.time_left, self.problem, LEGACY_TIMEOUT)

    @property
    def addresses(self) -> str:
        return "".join(attempt.candidate.address for attempt in self.dialed)

    @property
    def gaps(self) -> list[float]:
        return [round(b.started - a.started, 6) for a, b in itertools.pairwise(self.dialed)]

    def tick(self) -> float:
        pause = self.selector.tick(self.situation, self.now)
        self.dialed += [attempt for attempt in self.selector.attempts if attempt not in self._seen]
        self._seen.update(self.dialed)
        return pause

    def wait(self, seconds: float) -> None:
        """Ticks only when the selector has asked for it, and stops early for a successor."""
        end = self.now + seconds
        while (pause := self.tick()) < end - self.now and not self.selector.successor:
            self.now += pause + 1e-9
        if not self.selector.successor:
            self.now = end
            self.tick()

    def next_attempt(self) -> Attempt:
        count = len(self.dialed)
        for _ in range(10):
            pause = self.tick()
            if len(self.dialed) > count:
                return self.dialed[-1]
            self.now += pause + 1e-9
        raise AssertionError("no attempt starts")

    def suffer(self, problem: Problem) -> Attempt:
        self.problem = problem
        return self.next_attempt()

    def say(self, attempt: Attempt, status: str, daemon: str = "") -> None:
        health = {"status": f"HEALTH_STATUS_{status}", "daemon_id": daemon or attempt.candidate.address}
        self.selector.receive(attempt, SessionResponse(events=[{"health": health}]), self.now)
        self.tick()

    def serve(self, probe: Attempt, store_time: float = 0, daemon: str = "") -> None:
        self.say(probe, "PENDING", daemon)
        self.now += store_time
        self.say(probe, "SERVING", daemon)

    def refuse(self, probe: Attempt, *, legacy: bool = False) -> None:
        self.selector.probe_ended(probe, legacy=legacy)
        self.tick()

    def open(self) -> None:
        current = self.selector.current
        opened = SessionResponse(events=[{"opened": {"daemon_id": current.candidate.address}}])
        self.selector.receive(current, opened, self.now)

    def cut(self, *, try_again: bool = False) -> Attempt:
        self.problem = None
        self.selector.stream_ended(self.situation, self.now, try_again=try_again)
        return self.next_attempt()

    def switch(self) -> Attempt:
        self.problem = None
        self.selector.switch(self.now)
        self.tick()
        return self.selector.current

    def time_to_probe(self) -> float:
        start = self.now
        return round(self.next_attempt().started - start, 6)


@pytest.fixture
def driver() -> Driver:
    return Driver()


def test_a_healthy_stream_is_not_probed(driver: Driver) -> None:
    assert driver.tick() == math.inf and not driver.dialed


@pytest.mark.parametrize("problem", Problem)
def test_a_stream_stays_while_no_probe_is_answered(driver: Driver, problem: Problem) -> None:
    stream = driver.selector.current
    driver.suffer(problem)
    driver.wait(60)
    assert driver.selector.current is stream and not driver.selector.successor
    assert driver.addresses.startswith("bcabca")


@pytest.mark.parametrize("problem", Problem)
def test_probes_end_with_the_problem(driver: Driver, problem: Problem) -> None:
    driver.suffer(problem)
    driver.problem = None
    assert driver.tick() == math.inf and not driver.selector.probes


@pytest.mark.parametrize(
    ("problem", "daemon", "responses", "moves"),
    [
        (SILENT, "b", "PENDING", True),
        (SILENT, "b", "IMPAIRED", False),
        (SILENT, "a", "IMPAIRED", True),
        (SILENT, "b", "legacy", True),
        (GOING_AWAY, "b", "PENDING", False),
        (GOING_AWAY, "b", "PENDING SERVING", True),
        (GOING_AWAY, "b", "PENDING IMPAIRED", False),
        (GOING_AWAY, "a", "IMPAIRED", True),
        (GOING_AWAY, "b", "legacy", True),
        (IMPAIRED, "b", "PENDING", False),
        (IMPAIRED, "b", "PENDING SERVING", True),
        (IMPAIRED, "b", "PENDING IMPAIRED", False),
        (IMPAIRED, "a", "PENDING SERVING", False),
        (IMPAIRED, "b", "legacy", True),
    ],
)
def test_who_succeeds_a_stream(driver: Driver, problem: Problem, daemon: str, responses: str, moves: bool) -> None:
    probe = driver.suffer(problem)
    for response in responses.split():
        driver.refuse(probe, legacy=True) if response == "legacy" else driver.say(probe, response, daemon)
    driver.wait(10)
    assert driver.selector.successor is (probe if moves else None)
    assert (probe in driver.selector.probes) == moves


def test_an_impaired_session_tries_an_old_daemon_only_once(driver: Driver) -> None:
    driver.refuse(driver.suffer(IMPAIRED), legacy=True)
    driver.switch()
    driver.cut()
    driver.open()
    driver.refuse(driver.suffer(IMPAIRED), legacy=True)
    assert not driver.selector.successor


def test_a_connection_that_is_going_away_does_not_succeed_another(driver: Driver) -> None:
    probe = driver.suffer(GOING_AWAY)
    probe.going_away = True
    driver.serve(probe)
    assert not driver.selector.successor


def test_a_response_from_before_the_silence_does_not_count(driver: Driver) -> None:
    driver.say(driver.suffer(IMPAIRED), "PENDING", "a")
    driver.problem = SILENT
    driver.tick()
    assert not driver.selector.successor


@pytest.mark.parametrize(
    ("time_left", "store_time", "moves"), [(6, 1.9, True), (6, 2.1, False), (60, 4.9, True), (60, 5.1, False)]
)
def test_serving_must_come_in_time(driver: Driver, time_left: float, store_time: float, moves: bool) -> None:
    driver.time_left = time_left
    driver.serve(driver.suffer(GOING_AWAY), store_time)
    assert bool(driver.selector.successor) == moves


@pytest.mark.parametrize(("age", "delay"), [(100, 1), (0.25, 0.25)])
def test_an_impaired_daemon_gets_a_moment_to_recover(age: float, delay: float) -> None:
    driver = Driver(age=age)
    driver.serve(driver.suffer(IMPAIRED))
    driver.wait(10)
    assert driver.now == pytest.approx(age + delay) and driver.addresses == "b"


def test_the_resume_uses_the_probes_stream_and_drops_all_others(driver: Driver) -> None:
    first, _ = driver.suffer(SILENT), driver.next_attempt()
    driver.say(first, "PENDING")
    driver.switch()
    assert driver.selector.attempts == [first]


def test_an_old_daemon_gets_a_new_stream_and_its_share_of_the_connect_timeout(driver: Driver) -> None:
    probe = driver.suffer(SILENT)
    driver.refuse(probe, legacy=True)
    resume = driver.switch()
    assert resume is not probe and resume.candidate == probe.candidate
    assert driver.time_to_probe() == LEGACY_TIMEOUT


@pytest.mark.parametrize(
    ("problem", "time_left", "longest"),
    [(SILENT, 6, 0.5), (SILENT, 1, 0.25), (IMPAIRED, 1, 1), (IMPAIRED, 6, 3), (GOING_AWAY, math.inf, 5)],
)
def test_pauses_between_refused_probes_double(driver: Driver, problem: Problem, time_left, longest) -> None:
    driver.time_left, driver.problem = time_left, problem
    for _ in range(10):
        driver.refuse(driver.next_attempt())
    assert driver.gaps == [min(0.05 * 2**count, longest) for count in range(9)]


@pytest.mark.parametrize(("time_left", "dial_timeout"), [(0.2, 0.1), (2, 0.5), (60, 1)])
def test_unanswered_probes_are_a_dial_timeout_apart_and_eight_stay(driver: Driver, time_left, dial_timeout) -> None:
    driver.time_left, driver.problem = time_left, SILENT
    probes = [driver.next_attempt() for _ in range(12)]
    assert driver.gaps == [dial_timeout] * 11 and driver.selector.probes == probes[-8:]


@pytest.mark.parametrize(("try_again", "addresses"), [(False, "bcabca"), (True, "abcabc")])
def test_a_break_resumes_at_once_and_then_backs_off(driver: Driver, try_again: bool, addresses: str) -> None:
    assert driver.cut(try_again=try_again).started == 100
    for _ in range(5):
        driver.cut()
    assert driver.addresses == addresses and driver.gaps == [0.05, 0.1, 0.2, 0.4, 0.5]


def test_streams_that_break_right_after_they_open_back_off_too(driver: Driver) -> None:
    for lifetime in (0, 0, 2, 0, 0):
        driver.cut()
        driver.open()
        driver.wait(lifetime)
    assert driver.gaps == [0.05, 0.1, 2, 0.05]


def test_probes_make_no_resume_skip_a_candidate(driver: Driver) -> None:
    driver.suffer(SILENT)
    assert driver.cut().candidate.address == "b"


def test_a_new_session_tries_the_candidates_without_pauses_or_probes() -> None:
    driver = Driver(opened=False)
    driver.cut()
    driver.cut()
    assert driver.addresses == "bc" and driver.gaps == [0]


def test_a_resume_is_waited_for_while_its_daemon_works_on_it(driver: Driver) -> None:
    driver.time_left = 1
    resume = driver.cut()
    for _ in range(40):
        driver.say(resume, "PENDING")
        driver.wait(0.5)
    assert driver.dialed == [resume] and driver.time_to_probe() == 0.5


def test_an_unanswered_resume_is_probed_after_a_dial_timeout_and_has_no_deadline(driver: Driver) -> None:
    driver.time_left = 2
    resume = driver.cut()
    assert driver.time_to_probe() == 0.5
    driver.wait(600)
    assert driver.selector.current is resume


def test_each_replaced_resume_doubles_the_timeout_until_one_opens(driver: Driver) -> None:
    driver.cut()
    timeouts = []
    for _ in range(6):
        timeouts.append(driver.time_to_probe())
        driver.say(driver.dialed[-1], "PENDING")
        driver.switch()
    assert timeouts == [1, 2, 4, 8, 8, 8]
    driver.open()
    driver.cut()
    assert driver.time_to_probe() == 1


@pytest.mark.parametrize(("store_time", "moves"), [(0.2, True), (0.5, False)])
def test_an_impaired_resume_moves_at_once_to_a_much_faster_store(driver: Driver, store_time, moves: bool) -> None:
    resume = driver.cut()
    driver.wait(0.9)
    driver.say(resume, "IMPAIRED")
    probe = driver.dialed[-1]
    driver.serve(probe, store_time)
    assert probe is not resume and driver.selector.successor is (probe if moves else None)
