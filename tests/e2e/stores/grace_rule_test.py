# SPDX-License-Identifier: Apache-2.0
"""The table of the rule that decides a Redis primary's grace period, run by Redis's own Lua."""
import json
import pathlib

import pytest

from framework.daemon import Daemon
from framework.redis_server import RedisNode, RedisServer
from framework.waiting import TIMEOUT, until

RULE = pathlib.Path(__file__).resolve().parents[3] / "src/store/redis/scripts/failover/grace_rule.lua"
CALL = "local rule = (function() %s end)() local grace, early = rule(cjson.decode(ARGV[1])) return {grace, early and 1 or 0}"
NOW, FULL = 1000, 1060
EARLY = (FULL, 1)
NONE = (0, 0)
SETTLED = {"now": NOW, "span": 60, "marker": "same", "grace": 0, "early": False, "opened_at": 100, "raised_by": 0,
           "origin": "here", "left_at": 995, "holds_until": 1020, "registered": True, "missed_reset": False,
           "same_clock": True, "no_grace": False}
PROMOTED = {"marker": "other", "origin": "parent"}
RESTARTED = {"marker": "other", "origin": "new", "doubt": "no replica"}
JUST_OPENED = {"origin": "parent", "opened_at": 998, "grace": 1058, "early": True}

CASES = {
    "a reconnection": ({}, NONE),
    "a new daemon": ({"origin": "new"}, NONE),
    "one promotion from a settled primary": (PROMOTED, EARLY),
    "a new daemon finds the promotion": ({**PROMOTED, "origin": "new", "same_clock": False}, EARLY),
    "a replica with another clock": ({**JUST_OPENED, "same_clock": False}, (1058, 0)),
    "a second daemon finds it": (JUST_OPENED, (1058, 1)),
    "a server that is no recent replica": ({**PROMOTED, "doubt": "restarted"}, (FULL, 0)),
    "a promotion during a grace period": ({**PROMOTED, "grace": 1010}, (FULL, 0)),
    "a promotion during one that may end early": ({**PROMOTED, "grace": 1010, "early": True}, (FULL, 0)),
    "a replica that missed a primary": ({**PROMOTED, "origin": "elsewhere"}, (FULL, 0)),
    "the same, opened by another daemon": ({**JUST_OPENED, "origin": "elsewhere"}, (1058, 0)),
    "a replica that missed a reset": ({**PROMOTED, "missed_reset": True, "holds_until": 0}, (FULL, 0)),
    "a replica that lacks a holder's entry": ({**PROMOTED, "registered": False}, (FULL, 0)),
    "one that lacks the entry of an idle daemon": ({**PROMOTED, "registered": False, "holds_until": 0}, EARLY),
    "a failback": ({"origin": "elsewhere"}, (FULL, 0)),
    "a failback to a primary that was once promoted": ({"origin": "elsewhere", "early": True}, (FULL, 0)),
    "a failback that only the sentinels saw": ({"origin": "new", "doubt": "epoch"}, (FULL, 0)),
    "a daemon that slept through old failovers": ({"origin": "elsewhere", "left_at": 50, "holds_until": 0}, NONE),
    "a daemon that went on at the old primary": ({"origin": "parent", "early": True}, (1020, 0)),
    "a flush": ({"marker": "none", "uptime": 500}, (FULL, 0)),
    "a restart long ago": ({**RESTARTED, "uptime": 500}, NONE),
    "a recent restart": ({**RESTARTED, "uptime": 20}, (1040, 0)),
    "a restart during a longer grace period": ({**RESTARTED, "uptime": 20, "grace": 1050, "early": True}, (1050, 0)),
    "an old, empty server": ({"marker": "none", "origin": "new", "uptime": 500}, NONE),
    "a server that is just old enough": ({"marker": "none", "origin": "new", "uptime": 60, "no_grace": True}, NONE),
    "a restart just long enough ago": ({**RESTARTED, "uptime": 60}, NONE),
    "a young server": ({"marker": "none", "origin": "new", "uptime": 20}, (1040, 0)),
    "an empty server with a past": ({"marker": "none", "origin": "new", "doubt": "flushed"}, (FULL, 0)),
    "a greater max lease during a grace period": ({"grace": 1010, "early": True, "raised_by": 30}, (1040, 0)),
    "the operator's word": ({**PROMOTED, "doubt": "restarted", "no_grace": True}, NONE),
}


def test_each_case_gets_its_grace_period(folder):
    with RedisServer(folder) as server:
        decided = {name: tuple(server.client.eval(CALL % RULE.read_text(), 0, json.dumps(SETTLED | facts)))
                   for name, (facts, _) in CASES.items()}
    assert decided == {name: expected for name, (_, expected) in CASES.items()}


@pytest.mark.parametrize("past", ["alone", "had a replica", "restored elsewhere"])
def test_a_new_daemon_counts_from_the_restart_only_on_a_server_that_was_alone(folder, stack, past):
    def node(*options):
        return stack.enter_context(RedisNode(folder, *options)).start()

    disk = ("--dir", folder, "--dbfilename", "kept.rdb")
    server = node(*disk)
    if past == "had a replica":
        replica = node("--replicaof", "127.0.0.1", server.port)
        until(lambda: replica.client.info("replication")["master_link_status"] == "up", TIMEOUT, "it follows")
    with Daemon(f"redis://127.0.0.1:{server.port}", "--no-grace", "--max-lease=2s"):
        server.client.save()
    if past == "had a replica":
        replica.kill()
    server.kill()
    server = node(*disk) if past == "restored elsewhere" else server.start()
    until(lambda: server.client.info("server")["uptime_in_seconds"] > 3, TIMEOUT, "every lease has ended")
    with Daemon(f"redis://127.0.0.1:{server.port}", "--max-lease=2s") as daemon:
        reason = "restarted over --max-lease ago; grace for 0" if past == "alone" else "; grace for 2s"
        assert reason in daemon.log.wait_for("incarnation")


def test_a_running_daemon_names_a_restart_as_a_cause(folder):
    with RedisNode(folder, "--dir", folder, "--dbfilename", "kept.rdb") as server:
        server.start()
        with Daemon(f"redis://127.0.0.1:{server.port}", "--no-grace") as daemon:
            server.save()
            server.restart()
            assert "it has restarted" in daemon.log.wait_for("the primary has changed")
