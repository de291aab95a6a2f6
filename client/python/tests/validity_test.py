# SPDX-License-Identifier: Apache-2.0
"""Replays the vectors that all libraries share. Their milliseconds are read as seconds, which keeps the sums exact."""

import json
import math
import pathlib

import pytest

from holdfast._pb.session_pb2 import Pong
from holdfast._pb.types_pb2 import Grant
from holdfast._validity import HoldValidity, SessionValidity, ping_interval

VECTORS = json.loads((pathlib.Path(__file__).parents[3] / "tests/clients/validity.json").read_text())


def fields(step):
    names = step.keys() & {"waited", "lease", "margin", "max_hold_remaining", "valid_for"}
    return {name.replace("margin", "safety_margin"): {"seconds": step[name]} for name in names}


@pytest.mark.parametrize("case", VECTORS["holds"], ids=lambda case: case["name"])
def test_hold(case):
    hold = None
    for step in case["steps"]:
        if step["op"] == "pong":
            classes = [{"lease_class": entry["lease_class"], **fields(entry)} for entry in step.get("classes", ())]
            hold.pong(step["sent"], step["at"], Pong(classes=classes, **fields(step)))
        elif hold:
            hold.regrant(step["sent"], step["at"], Grant(lease_class=step["lease_class"], **fields(step)))
        else:
            hold = HoldValidity(step["sent"], step["at"], Grant(lease_class=step["lease_class"], **fields(step)))
        assert hold.until == step["until"]


@pytest.mark.parametrize("case", VECTORS["sessions"], ids=lambda case: case["name"])
def test_session(case):
    session = SessionValidity()
    session.open(case["sent"], case["ttl"], case["reconnect_grace"], case["margin"])
    assert session.until == case["until"]
    for pong in case["pongs"]:
        session.pong(pong["sent"], pong["at"])
        assert session.until == pong["until"]


@pytest.mark.parametrize("case", VECTORS["ping_intervals"])
def test_ping_interval(case):
    arguments = (case.get(name, math.inf) / 1000 for name in ("ttl", "shortest_lease", "valid_for"))
    assert ping_interval(*arguments) * 1000 == pytest.approx(case["interval"])
