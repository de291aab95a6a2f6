# SPDX-License-Identifier: Apache-2.0
"""Requests to a daemon's --admin endpoint."""

import http.client
import json
import re
from collections import namedtuple
from urllib.parse import urlsplit

from framework.waiting import TIMEOUT

ADMIN = "--admin=127.0.0.1:0"
Response = namedtuple("Response", "status text headers")


def fetch(url, method="GET", body=None, headers=None, source=None):
    """`source` is the local address to connect from."""
    parts = urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT, source_address=source and (source, 0))
    try:
        connection.request(method, f"{parts.path}?{parts.query}", body, headers or {})
        response = connection.getresponse()
        return Response(response.status, response.read().decode(), response.headers)
    finally:
        connection.close()


class Metrics:
    """One scrape."""

    def __init__(self, daemon):
        response = fetch(f"{daemon.admin}/metrics")
        assert response.status == 200
        self.text = response.text
        self.series = [(name, dict(re.findall(r'(\w+)="([^"]*)"', labels)), float(value))
                       for name, labels, value in re.findall(r"^(\w+)(\{.*\})? (\S+)$", self.text, re.MULTILINE)]

    def __call__(self, name, **labels):
        """The sum of the series that have these labels. There must be one."""
        values = [value for its_name, its_labels, value in self.series
                  if its_name == name and labels.items() <= its_labels.items()]
        assert values, f"no series {name}{labels}"
        return sum(values)

    def nonzero(self, name, label):
        return {labels[label]: value for its_name, labels, value in self.series if its_name == name and value}


def audit_record(daemon, action):
    """The first audit record of that action."""
    return json.loads(daemon.log.wait_for(f'"level":"audit","action":"{action}"'))
