# SPDX-License-Identifier: Apache-2.0
"""Runs `holdfast doctor`, and checks what holds for every report."""

import json

from framework.cli import holdfast
from framework.waiting import TIMEOUT, until


class Report:
    def __init__(self, daemon, *arguments):
        run = holdfast(daemon.address, "--json", "doctor", *arguments)
        self.text = run.stdout
        self.findings = [json.loads(line) for line in run.stdout.splitlines()]
        # Round trips depend on the load of the test machine.
        self.problems = {one["check"]: one["severity"] for one in self.findings
                         if one["severity"] in ("warning", "error") and "round trip takes" not in one["message"]}
        severities = {one["severity"] for one in self.findings}
        assert run.returncode == (2 if "error" in severities else 1 if "warning" in severities else 0), run.stderr
        assert all(one["why"] and one["fix"] for one in self.findings if one["severity"] in ("warning", "error"))

    def checks(self, severity):
        return {one["check"] for one in self.findings if one["severity"] == severity}

    def names(self, severity, check, words):
        return any((one["severity"], one["check"]) == (severity, check) and words in f"{one['subject']}: {one['message']}"
                   for one in self.findings)

    def __repr__(self):
        return self.text


def assert_quiet(daemon, *checks):
    """No warning, error or skipped check, and each of `checks` has run."""
    report = Report(daemon)
    assert report.problems == {} and report.checks("skipped") == set(), report
    assert report.checks("ok") >= {"daemon", "store", "renewals", "recent-losses", "hot-key", *checks}, report


def assert_names(daemon, severity, check, words, *arguments):
    """Waits for a finding, because a store can take a moment to show a planted fault."""
    reports = []

    def is_named():
        reports.append(Report(daemon, *arguments))
        return reports[-1].names(severity, check, words)

    try:
        until(is_named, TIMEOUT, f"{severity} {check}: {words}")
    except AssertionError as error:
        raise AssertionError(f"{error}\n{reports[-1:]}") from None
    return reports[-1]
