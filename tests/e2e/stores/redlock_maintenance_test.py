# SPDX-License-Identifier: Apache-2.0
"""Redlock while its servers are restarted, replaced and added."""

import os
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from framework.daemon import Daemon
from framework.doctor import assert_names
from framework.raw_session import RawSession
from framework.redis_server import RedisServer, evict_volatile_keys
from framework.relay import Relay
from framework.requests import Refused, outcome
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, until

LOCK = "holdfast:default:k"


class Site:
    """Five servers, named by the letters a to e."""

    def __init__(self, folder: str, stack: ExitStack) -> None:
        self.stack = stack
        self.servers = {name: stack.enter_context(RedisServer(f"{folder}/{name}")) for name in "abcde"}
        self.urls = {name: server.url for name, server in self.servers.items()}

    def daemon(self, names: str, max_lease: int = 60, *, ready: bool = True) -> Daemon:
        url = "redlock:" + ",".join(self.urls[name] for name in names)
        return self.stack.enter_context(Daemon(url, f"--max-lease={max_lease}s", "--no-grace", ready=ready))

    def await_copies(self, names: str) -> None:
        until(lambda: all(self.servers[name].client.exists(LOCK) for name in names), 15, f"the lock is on {names}")


@pytest.fixture
def site(folder: str) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(folder, stack)


@pytest.mark.parametrize("names", ["abd", "abcde", "abC"], ids=["replaced", "grown", "other database"])
def test_a_daemon_whose_quorum_can_be_disjoint_grants_nothing(site: Site, names: str) -> None:
    site.urls["C"] = site.urls["c"] + "?db=1"
    first, second = site.daemon("abc"), site.daemon(names, ready=False)
    assert_names(second, "error", "store", f"another daemon uses the server list {site.urls['a']}")
    with UnaryClient(second.address) as client, pytest.raises(Refused, match="one server at a time"):
        client.try_acquire("k")
    with UnaryClient(first.address) as client:
        client.acquire("k")


def test_a_list_is_not_evicted(site: Site) -> None:
    first = site.daemon("abc")
    until(lambda: site.servers["c"].client.exists("holdfast:#fleet:server-lists"), 15, "the shared server has the list")
    first.kill()
    evict_volatile_keys(site.servers["c"].client)
    assert_names(site.daemon("cde", ready=False), "error", "store", "another daemon uses the server list")


def test_the_list_of_a_dead_daemon_outlasts_its_locks(site: Site) -> None:
    first = site.daemon("abc", 2)
    with UnaryClient(first.address) as client:
        sent = boot_now()
        client.acquire("k", lease=2)
    first.kill()
    with UnaryClient(site.daemon("ade", 2).address) as client:
        client.acquire("k", lease=2)
    assert boot_now() > sent + 2


def test_daemons_may_reach_a_server_under_different_names(site: Site, folder: str) -> None:
    os.symlink(site.servers["c"].socket, f"{folder}/alias.sock")
    site.urls["C"] = f"redis+unix://{folder}/alias.sock"
    with UnaryClient(site.daemon("abc").address) as one, UnaryClient(site.daemon("Cba").address) as other:
        one.acquire("k")
        assert outcome(other.try_acquire("k")) == "BUSY"


@pytest.mark.parametrize(("dead", "last"), [("c", "abd"), ("", "abcde")], ids=["replace", "grow"])
def test_a_lock_survives_changes_of_one_server_at_a_time(site: Site, dead: str, last: str) -> None:
    daemon = site.daemon("abc", 4)
    session = site.stack.enter_context(RawSession(daemon.address, ttl=4, lease=4, reconnect_grace=4))
    hold = session.acquire("k")
    if dead:
        site.await_copies("abc")
        site.servers[dead].kill()
    for names in ("abcd", last):
        previous, daemon = daemon, site.daemon(names, 4)
        with UnaryClient(daemon.address) as rival:
            assert outcome(rival.try_acquire("k", lease=4)) == "BUSY"
        previous.kill()
        session.ended.result(10)
        session = site.stack.enter_context(RawSession(daemon.address, resumes=session))
        assert not session.opened.lost
        site.await_copies(names.replace(dead, ""))
    session.release(session.holds[hold.hold_id])
    assert session.acquire("k", wait=10).token > hold.token


def test_a_rival_vote_on_the_added_server_only_delays_a_resume(site: Site) -> None:
    old, new = site.daemon("abc"), site.daemon("abcd")
    voter = site.stack.enter_context(UnaryClient(site.stack.enter_context(Daemon(site.urls["d"])).address))
    vote = voter.acquire("k", lease=60)
    session = site.stack.enter_context(RawSession(old.address, ttl=30, reconnect_grace=30))
    session.acquire("k")
    site.await_copies("abc")
    site.servers["c"].kill()
    old.kill()
    session.ended.result(10)
    with pytest.raises(Refused, match="half of the servers"):
        site.stack.enter_context(RawSession(new.address, resumes=session))
    voter.release(vote)
    assert site.stack.enter_context(RawSession(new.address, resumes=session)).opened.kept


@pytest.mark.parametrize(("dead", "restarted"), [("c", "a"), ("c", "ab"), ("", "abc")])
def test_a_lock_is_restored_on_each_server_that_restarts(site: Site, dead: str, restarted: str) -> None:
    with RawSession(site.daemon("abc").address) as session:
        hold = session.acquire("k")
        site.await_copies("abc")
        if dead:
            site.servers[dead].kill()
        for name in restarted:
            site.servers[name].restart()
            site.await_copies(name)
        session.renew(hold)
        assert hold.is_valid()


def test_a_lock_is_restored_on_a_server_that_missed_it_when_another_dies(site: Site, folder: str) -> None:
    link = Relay(f"{folder}/link.sock", f"{folder}/nowhere.sock")
    site.stack.callback(link.close)
    site.urls["c"] = f"redis+unix://{link.path}"
    with RawSession(site.daemon("abc").address, lease=12) as session:
        hold = session.acquire("k")
        site.servers["a"].kill()
        link.lead_to(site.servers["c"].socket)
        site.await_copies("c")
        session.renew(hold)
        assert hold.is_valid()
