# SPDX-License-Identifier: Apache-2.0
"""The chart accepts a policy if and only if the daemon does."""

import base64
import re
import subprocess

import pytest
import yaml

from cluster import ROOT
from framework.daemon import BIN

HASH = "2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae"
POLICY = f"""\
default-quotas: {{sessions: 100, holds: 1000000, waiters: unlimited, watches: 0}}
identities:
  billing:
    certificate: spiffe://example.org/ns/billing/*
    quotas:
      acquires-per-second: 2000
  on-call:
    token-sha256: {HASH}
    unix-user: 1000680000
    unix-group: [7420, root]
  anonymous:
    quotas: {{holds: 1}}
rules:
  - identity: billing
    namespace: default
    prefix: [reports/, 2024]
    allow: [acquire, inspect, watch]
  -
    identity: ["*", anonymous]
    namespace: "*"
    allow: force-release
  - {{identity: on-call, allow: admin}}
"""
VALID = [("", ""), ("\n", "\r\n"), ("default-quotas", "\ufeff# comment\n---\ndefault-quotas"), ("admin}\n", "admin}\n---\n# end\n"),
         (HASH, HASH.upper()), ("allow: admin", 'allow: admin, namespace: "*", prefix: ""'), ("sessions: 100", 'sessions: "100"'),
         ("\n  - ", "\n  -   #\n    "), ("  anonymous:\n    quotas: {holds: 1}", "  nobody:")]
INVALID = [
    ("rules:", "rule:"), ("identities:", "identity:"), ("default-quotas", "default_quotas"), ("sessions", "session"),
    ("sessions: 100", "sessions: -1"), ("sessions: 100", "sessions: 1.5"), ("sessions: 100", "sessions: 1000000001"),
    ("unlimited", "none"), ("per-second", "per-minute"), ("certificate", "cert"), ("spiffe", "URI:spiffe"), ("ns/", "*/"),
    ("billing/*", "billing*"), (HASH, "the-token"), ("unix-user", "unix_user"), ("[7420, root]", "[]"), ("[7420, root]", "[[1]]"),
    ("root", "roott"), ("1000680000", "staff"),
    ("    quotas:\n", "    unix-group: 7420\n    quotas:\n"), ("quotas: {holds: 1}", "unix-user: 1"), ("  anonymous:", "  any one:"),
    ("identity: billing", "identity: biling"), ("    namespace: default\n", ""), ("namespace: default", "namespace: Default"),
    ("prefix:", "prefixes:"), ("reports/", "reports/*"), ("[reports/, 2024]", ""), ("acquire,", "aquire,"),
    ("    allow: force-release\n", ""), ("allow: admin", "allow: admin, namespace: default"), ("allow: admin", "allow: admin, prefix: a"),
    ('namespace: "*"', "namespace: *"), ("  - {identity: on-call, allow: admin}", "  - admin"), (POLICY[POLICY.index("rules:"):], ""),
]
# These exist only in text.
INVALID_TEXT = [("rules:", "rules: []\nrules:"), ("  anonymous:", "  billing:"), ("admin}\n", "admin}\n---\nrules: []\n"),
                ("    namespace: default\n", "    namespace: default\n    namespace: other\n"), ("\n", "\r"), (POLICY, "# nothing\n"),
                ("    namespace: default\n", "    <<: {namespace: default}\n")]


def daemon_accepts(text, folder):
    (folder / "policy.yaml").write_bytes(text.encode())
    run = subprocess.run([f"{BIN}/holdfastd", f"--policy={folder}/policy.yaml", "--check-policy"], capture_output=True, check=False)
    return run.returncode == 0


def rendered(charts, policy):
    (secret,) = (one for one in charts.render("central", {"policy": policy}) if one["metadata"]["name"].endswith("-policy"))
    return base64.b64decode(secret["data"]["policy.yaml"]).decode()


@pytest.mark.parametrize("change", VALID, ids=repr)
def test_a_valid_policy_reaches_the_daemon(charts, tmp_path, change):
    text = POLICY.replace(*change)
    assert daemon_accepts(text, tmp_path)
    assert rendered(charts, text) == text
    from_values = rendered(charts, yaml.safe_load(text.removesuffix("---\n# end\n")))
    assert daemon_accepts(from_values, tmp_path)
    assert "unix-user: 1000680000" in from_values


@pytest.mark.parametrize("change", INVALID + INVALID_TEXT, ids=lambda change: repr(change)[-60:])
def test_an_invalid_policy_is_refused(charts, tmp_path, change):
    text = POLICY.replace(*change)
    assert not daemon_accepts(text, tmp_path)
    forms = [text] if change in INVALID_TEXT or change[1] == "namespace: *" else [text, yaml.safe_load(text)]
    for policy in forms:
        with pytest.raises(RuntimeError, match=r"execution error at \S+ policy"):
            rendered(charts, policy)


def test_the_documented_policy_is_accepted(charts):
    text = re.search(r"## The policy file\n\n```yaml\n(.*?)```", (ROOT / "docs/security.md").read_text(), re.DOTALL)[1]
    assert rendered(charts, text) == text


@pytest.mark.parametrize("place", [HASH, "certificate", "force-release"])
def test_a_misplaced_token_is_not_printed(charts, place):
    token = "s3cret" * 8
    with pytest.raises(RuntimeError) as error:
        rendered(charts, POLICY.replace(place, token))
    assert token[:12] not in str(error.value)
