# SPDX-License-Identifier: Apache-2.0
"""The CLI's configuration file, and where each setting comes from."""

import json

import pytest

from framework.cli import holdfast


@pytest.fixture
def store(memory):
    return memory


def settings(jobs, prefix="", flags=""):
    code, output, errors = jobs.run(f"env -u HOLDFAST_ADDRESS HOLDFAST_CLI_CONFIG=cli.conf {prefix} holdfast whoami --json {flags}")
    assert code == 0, errors
    return {name: (each["value"], each["source"]) for name, each in json.loads(output)["settings"].items()}


def test_flags_override_variables_and_those_the_file(jobs, daemon):
    (jobs.folder / "token").write_text("a-token-in-a-file")
    (jobs.folder / "cli.conf").write_text(f"HOLDFAST_ADDRESS={daemon.address}\nHOLDFAST_NAMESPACE=file\n"
                                          f"HOLDFAST_AUTH_TOKEN_FILE={jobs.folder}/token\n")
    assert settings(jobs) == {"address": (daemon.address, "cli.conf"), "namespace": ("file", "cli.conf"),
                              "auth-token-file": (f"{jobs.folder}/token", "cli.conf")}
    assert settings(jobs, "HOLDFAST_NAMESPACE=variable")["namespace"] == ("variable", "HOLDFAST_NAMESPACE")
    assert settings(jobs, "HOLDFAST_NAMESPACE=variable", "--namespace flag")["namespace"] == ("flag", "--namespace")
    with_token = settings(jobs, "HOLDFAST_AUTH_TOKEN=a-secret-token")
    assert with_token["auth-token"] == ("(hidden)", "HOLDFAST_AUTH_TOKEN") and "auth-token-file" not in with_token
    assert "namespace: file (from cli.conf)" in jobs.run("holdfast doctor --config=cli.conf")[1]


def test_a_job_without_the_variables_finds_the_same_lock(jobs, daemon):
    (jobs.folder / "cli.conf").write_text(f"HOLDFAST_ADDRESS={daemon.address}\nHOLDFAST_NAMESPACE=production\n")
    jobs.start("HOLDFAST_NAMESPACE=production $LOCK ./worker")
    jobs.worker()
    assert jobs.run("env -i $(command -v holdfast) --config=cli.conf run $KEY --wait=0 -- /bin/true")[0] == 124


@pytest.mark.parametrize("text", ["\ufeffHOLDFAST_NAMESPACE=ci\r\n", "# a comment\rHOLDFAST_NAMESPACE=ci\r", "  HOLDFAST_NAMESPACE = ci  # ours",
                                  'export HOLDFAST_NAMESPACE="ci"\nHOLDFAST_TLS_CA=\n', "\nHOLDFAST_NAMESPACE='ci'\t\n"])
def test_the_file_is_read_as_people_write_it(jobs, daemon, text):
    (jobs.folder / "cli.conf").write_bytes(text.encode())
    assert settings(jobs, flags=f"--address={daemon.address}")["namespace"] == ("ci", "cli.conf")


@pytest.mark.parametrize(("content", "cause"), [
    (None, "No such file"), (b"namespace: secret", ":1: expected NAME=VALUE"), (b"\nHOLDFAST_NAMESPCE=secret", ":2: unknown name"),
    (b"HOLDFAST_AUTH_TOKEN=secret", "HOLDFAST_AUTH_TOKEN_FILE"), (b"HOLDFAST_TLS_CA=secret.crt", "absolute"),
    (b"HOLDFAST_NAMESPACE=a\nHOLDFAST_NAMESPACE=secret", "twice"), (b'HOLDFAST_NAMESPACE="secret', "quote"),
    (b"HOLDFAST_NAMESPACE=a/b", "namespace"), ("HOLDFAST_NAMESPACE=secret".encode("utf-16"), "UTF-8")])
def test_a_file_that_cannot_be_used_is_an_error(daemon, tmp_path, content, cause):
    path = tmp_path / "cli.conf"
    if content is not None:
        path.write_bytes(content)
    ran = holdfast(daemon.address, f"--config={path}", "run", "k", "--", "true")
    assert ran.returncode == 64 and str(path) in ran.stderr and cause in ran.stderr and "secret" not in ran.stderr
