# SPDX-License-Identifier: Apache-2.0
"""Under load, the metrics pass promtool and each query of the dashboard returns numbers."""

import json
import math
import re
import subprocess

import pytest

from framework.admin_http import ADMIN, Metrics
from framework.certificates import Authority
from framework.daemon import Daemon
from framework.module_process import ModuleProcess
from framework.raw_session import RawSession
from framework.waiting import until
from prometheus_server import MONITORING, Prometheus

DASHBOARD = json.loads((MONITORING / "dashboard.json").read_text(encoding="utf-8"))
VARIABLES = [variable for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query"]


def expand(expression):
    """As Grafana does with `All` selected."""
    values = {"__rate_interval": "1m", "__range": "1h", **{variable["name"]: variable["allValue"] for variable in VARIABLES}}
    return re.sub(r"\$(\w+)", lambda found: values[found[1]], expression)


@pytest.fixture
def loaded(folder, redis_server):
    certificate, key = Authority(folder).issue("daemon")
    with Daemon(redis_server.url, ADMIN, "--no-grace", f"--tls-cert={certificate}", f"--tls-key={key}",
                listen=f"unix://{folder}/holdfast.sock") as daemon, RawSession(daemon.address) as session, \
            ModuleProcess("busy", daemon.address, 16) as load:
        session.acquire("renewed", lease=3, namespace="jobs")
        load.out.wait_for(str.isdigit, 60)
        yield daemon


def test_promtool_accepts_the_metrics_under_load(loaded):
    acquires = []
    for _ in range(10):
        metrics = Metrics(loaded)
        checked = subprocess.run(["promtool", "check", "metrics"], input=metrics.text, capture_output=True, text=True, check=False)
        assert (checked.returncode, checked.stdout + checked.stderr) == (0, "")
        acquires.append(metrics("holdfast_acquires_total"))
    assert acquires == sorted(acquires) and acquires[0] < acquires[-1]


def test_each_query_returns_numbers(loaded, folder):
    with Prometheus(folder, loaded) as prometheus:
        for variable in VARIABLES:
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            assert prometheus.api(f"label/{label}/values", **{"match[]": expand(selector)})
        targets = [target for panel in DASHBOARD["panels"] for target in panel.get("targets", [])]
        assert len(targets) > 20
        for target in targets:
            def series_with_numbers(query=target["expr"]):
                return [series["metric"] for series in prometheus.query(expand(query)) if math.isfinite(float(series["value"][1]))]
            labels = until(series_with_numbers, 10, target["expr"])[0]
            assert set(re.findall(r"{{(\w+)}}", target["legendFormat"])) <= set(labels), target
