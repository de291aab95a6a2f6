# SPDX-License-Identifier: Apache-2.0
"""A Prometheus that scrapes daemons and evaluates the shipped rules without their delays."""

import json
import pathlib
import re
from urllib.parse import urlencode, urlsplit

from framework.admin_http import fetch
from framework.process import Program
from framework.waiting import until

MONITORING = pathlib.Path(__file__).resolve().parents[2] / "deploy/monitoring"
RULES = (MONITORING / "alerts.yaml").read_text(encoding="utf-8")


class Prometheus:
    """Ready once it has a baseline for the daemons' counters. `others` are addresses of further targets."""

    def __init__(self, folder, *daemons, others=()):
        folder = pathlib.Path(folder)
        targets = [urlsplit(daemon.admin).netloc for daemon in daemons]
        (folder / "rules.yaml").write_text(re.sub(r" +for: .*\n", "", RULES).replace("> 3600", "> 3"))
        (folder / "prometheus.yaml").write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yaml"],
            "scrape_configs": [{"job_name": "holdfast", "static_configs": [{"targets": [*targets, *others]}]}],
        }))
        self._program = Program(["prometheus", f"--config.file={folder}/prometheus.yaml",
                                 f"--storage.tsdb.path={folder}/tsdb", "--web.listen-address=127.0.0.1:0"])
        self._address = re.search(r"127\.0\.0\.1:\d+", self._program.err.wait_for("Listening on", 60))[0]
        self._program.err.wait_for("Server is ready", 60)
        until(lambda: len(self.query("count_over_time(holdfast_build_info[1m]) >= 2")) == len(targets), 60, "two scrapes")

    def api(self, path, **parameters):
        answer = json.loads(fetch(f"http://{self._address}/api/v1/{path}?{urlencode(parameters)}").text)
        assert answer["status"] == "success", (parameters, answer)
        return answer["data"]

    def query(self, expression):
        return self.api("query", query=expression)["result"]

    def alerts(self):
        """The labels of each alert that fires."""
        return [alert["labels"] for alert in self.api("alerts")["alerts"] if alert["state"] == "firing"]

    def firing(self):
        return {labels["alertname"] for labels in self.alerts()}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._program.kill()
