# SPDX-License-Identifier: Apache-2.0
"""monitoring.rules.alerts changes the rules of deploy/monitoring/alerts.yaml."""

import json
import re

import pytest
import yaml

from chart import CHART
from cluster import ROOT
from framework.admin_http import fetch
from framework.daemon import Daemon

SHIPPED = {rule["alert"]: rule for group in yaml.safe_load((ROOT / "deploy/monitoring/alerts.yaml").read_text())["groups"]
           for rule in group["rules"] if "alert" in rule}


def rules(charts, alerts, shape="central"):
    objects = charts.render(shape, {"monitoring.rules.enabled": True, "monitoring.rules.alerts": alerts})
    (spec,) = (one["spec"] for one in objects if one["kind"] == "PrometheusRule")
    return {rule["alert"]: rule for group in spec["groups"] for rule in group["rules"] if "alert" in rule}


@pytest.mark.parametrize("shape", ["central", "sidecar"])
@pytest.mark.parametrize(("alert", "threshold", "changes"), [
    ("HoldfastAcquireSuccessRateLow", "0.99", {"< 0.95": "< 0.99"}),
    ("HoldfastLongWaits", 30, {"> 10": "> 30", 'le=~\\"10(': 'le=~\\"30(', "than 10 s": "than 30 s"}),
    ("HoldfastLateRenewals", 3, {"> 0": "> 3"}),
    ("HoldfastLongHold", 7200, {"> 3600": "> 7200"}),
    ("HoldfastEventLoopLag", 0.25, {'le=~\\"1(': 'le=~\\"0.25(', "than a second": "than 0.25 s"}),
    ("HoldfastCertificateExpiring", 2592000, {"< 7 * 86400": "< 2592000", "than a week": "than 2592000 s"}),
])
def test_a_threshold_changes_its_rule_and_nothing_else(charts, shape, alert, threshold, changes):
    expected = json.dumps(SHIPPED[alert])
    for old, new in changes.items():
        assert old in expected
        expected = expected.replace(old, new)
    assert rules(charts, {alert: {"threshold": threshold}}, shape) == SHIPPED | {alert: json.loads(expected)}


@pytest.mark.parametrize("alert", SHIPPED)
def test_a_threshold_is_used_or_refused(charts, alert):
    try:
        assert "300" in rules(charts, {alert: {"threshold": 300}})[alert]["expr"]
    except RuntimeError as error:
        assert f"{alert} has no threshold" in str(error)


def test_an_alert_can_be_delayed_relabelled_or_dropped(charts):
    changed = rules(charts, {"HoldfastLongHold": {"enabled": False}, "HoldfastDown": {
        "for": "10m", "labels": {"severity": "page", "team": "a"}, "annotations": {"runbook_url": "https://wiki.example"}}})
    assert set(SHIPPED) - set(changed) == {"HoldfastLongHold"}
    down = SHIPPED["HoldfastDown"]
    assert changed["HoldfastDown"] == down | {"for": "10m", "labels": {"severity": "page", "team": "a"},
                                              "annotations": down["annotations"] | {"runbook_url": "https://wiki.example"}}


@pytest.mark.parametrize(("alerts", "named"), [
    ({"HoldfastLongHolds": {"for": "1m"}}, 'unknown alert "HoldfastLongHolds"'),
    ({"HoldfastLongHold": {"treshold": 1}}, "treshold"),
    ({"HoldfastLongHold": {"threshold": "2h"}}, "threshold"),
    ({"HoldfastLongWaits": {"threshold": 20}}, "bound of the histogram"),
])
def test_a_wrong_change_is_named(charts, alerts, named):
    with pytest.raises(RuntimeError, match=named):
        rules(charts, alerts)


def test_the_chart_knows_the_daemons_histogram_bounds(folder):
    with Daemon(f"memory:{folder}/state", "--admin=127.0.0.1:0") as daemon:
        bounds = re.findall(r'holdfast_event_loop_lag_seconds_bucket\{le="([0-9.]+)"', fetch(f"{daemon.admin}/metrics").text)
    assert f'"{" ".join(bounds)}"' in (CHART / "templates/_alerts.tpl").read_text()
