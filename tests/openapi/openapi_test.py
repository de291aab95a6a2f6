# SPDX-License-Identifier: Apache-2.0
"""schemathesis sends valid and invalid requests for the served document, and applies all its checks."""

import json
import os
import re
import tempfile

import schemathesis
from schemathesis.checks import not_a_server_error
from schemathesis.specs.openapi.checks import positive_data_acceptance

import requests
from framework.process import Program

FOLDER = tempfile.TemporaryDirectory(prefix="holdfast-")
CONFIG = schemathesis.Config.from_dict({
    "generation": {"max-examples": int(os.environ.get("EXAMPLES", "200"))},
    # A valid request can meet a locked key, or repeat an earlier one's Idempotency-Key.
    "checks": {"positive_data_acceptance": {"expected-statuses": ["200", "409", "410", "422"]}}})
# The rules that JSON Schema cannot state. The document has them in its descriptions.
UNSTATED = re.compile(r"""handle\ must\ be\ the\ unchanged\ handle
    | (wait|lease|max_hold|min_hold)\ must\ (be\ from|be\ at\ most|be\ 0|not\ be)""", re.VERBOSE)


class Session(requests.Session):
    """Reads only the first line of a hold, and frees each granted key, so that no request waits."""

    def send(self, request, **options):
        response = super().send(request, **options | {"stream": True})
        if response.headers.get("Content-Type") == "application/x-ndjson":
            response._content, response._content_consumed = next(response.iter_lines()), True
            response.raw.close()
        if b'"handle":' in response.content and not request.url.endswith("openapi.json"):
            name = {field: value for field, value in json.loads(request.body).items() if field in ("key", "namespace")}
            self.post(request.url.rpartition("/")[0] + "/force-release", json=name | {"immediate": True}).raise_for_status()
        return response


@schemathesis.deserializer("application/x-ndjson")
def first_line(_context, response):
    return json.loads(response.content)


def served_document():
    """The tests are made from it, so the daemon starts before they are collected. It ends with this process."""
    options = ["--listen=127.0.0.1:0", "--http=127.0.0.1:0", "--no-grace", f"--store=memory:{FOLDER.name}/state"]
    daemon = Program([f"{os.environ['HOLDFAST_BIN']}/holdfastd", *options])
    url = daemon.out.wait_for(lambda line: line.startswith("http: ")).removeprefix("http: ")
    return schemathesis.openapi.from_url(f"{url}/v1/openapi.json", config=CONFIG)


def breaks_unstated_rule(case, response):
    if response.status_code != 400:
        return False
    problem = response.json()
    fields = {**(case.query or {}), **(case.body if isinstance(case.body, dict) else {})}
    value = fields.get(problem.get("field"))
    counts_bytes = isinstance(value, str) and not value.isascii() and f"bytes, not {len(value.encode(errors='replace'))}" in problem["detail"]
    overflows = "must be a duration" in problem["detail"] and isinstance(value, str) and re.search(r"\d{14}", value)
    return bool(counts_bytes or overflows or UNSTATED.match(problem["detail"]))


schema = served_document()


@schema.parametrize()
def test_the_daemon_matches_its_document(case):
    with Session() as session:
        response = case.call(session=session)
    excluded = [positive_data_acceptance] if breaks_unstated_rule(case, response) else []
    # A wait of microseconds ends before any store responds.
    if response.status_code == 503 and "wait" in case.body and "did not respond in time" in response.json()["detail"]:
        excluded = [positive_data_acceptance, not_a_server_error]
    case.validate_response(response, excluded_checks=excluded)
