# SPDX-License-Identifier: Apache-2.0
"""Files, addresses and other people's text cannot hang or mislead the CLI or the daemon."""

import json
import os
import re
import socket

import pytest

from framework.cli import holdfast
from framework.daemon import BIN, Daemon
from framework.process import Program

CONTROLS = "\u202e\u2066\u2028\u009b"


@pytest.fixture
def store(memory):
    return memory


@pytest.mark.parametrize(("text", "warning"), [
    ("export HOLDFAST_NAMESPACE=production", "remove `export`"),
    ("\ufeffHOLDFAST_NAMESPACE=production", "byte order mark"),
    ("HOLDFAST_NAMESPACE='production' # ours", "move it to a line of its own"),
    ('\ufeff# ours\n HOLDFAST_NAMESPACE = "production" ', None)])
def test_a_line_that_systemd_reads_differently_works_with_a_warning(daemon, tmp_path, text, warning):
    (tmp_path / "cli.conf").write_text(text + "\n", encoding="utf-8")
    result = holdfast(daemon.address, f"--config={tmp_path}/cli.conf", "--json", "acquire", "k")
    assert json.loads(result.stdout)["namespace"] == "production"
    warnings = [json.loads(line)["message"] for line in result.stderr.splitlines()]
    assert [warning in line and "cli.conf:1:" in line for line in warnings] == ([True] if warning else [])


def test_an_address_may_have_the_short_unix_scheme(memory, folder):
    with Daemon(memory, listen=f"unix://{folder}/socket"):
        for address in (f"unix:{folder}/socket", f"unix:{folder}/absent,unix:{folder}/socket", f"unix://{folder}/socket"):
            assert holdfast(address, "run", "k", "--", "true").returncode == 0


def test_unicode_controls_never_reach_the_terminal(daemon):
    key, note = "key\u202e", f"note{CONTROLS}é"
    commands = [("acquire", key, f"--note={note}"), ("inspect", key, "--history"), ("ls",), ("doctor", key), ("top", "--once"),
                ("run", key, "--wait=0", "--", "true")]
    for command in commands:
        for form in ((), ("--json",)):
            result = holdfast(daemon.address, *form, *command)
            assert "key" in result.stdout + result.stderr and not set(CONTROLS) & set(result.stdout + result.stderr), command
    state = json.loads(holdfast(daemon.address, "--json", "inspect", key).stdout)
    assert (state["key"], state["holders"][0]["note"]) == (key, note)
    holdfast(daemon.address, "force-release", key, f"--note={note}")
    assert not set(CONTROLS) & set(daemon.log.wait_for("force_release"))


@pytest.mark.parametrize("line", ["holdfast TEXT\x1b", "holdfast run k --wait=TEXT -- true", "holdfast run k -- TEXT\x1b", "holdfastd --TEXT"])
def test_an_error_escapes_the_argument_that_it_quotes(line):
    with Program(f"{BIN}/{line}".replace("TEXT", f"wrong{CONTROLS}").split(" ")) as program:
        assert not set(CONTROLS + "\x1b") & set(program.err.wait_for("wrong"))


NAMED_FILES = [
    "holdfast --config=FILE ping",
    "holdfast --address=127.0.0.1:1 --tls-ca=FILE ping",
    "holdfast --address=127.0.0.1:1 --auth-token-file=FILE ping",
    "holdfastd --check-config --config=FILE",
    "holdfastd --check-policy --policy=FILE",
    "holdfastd --check-config --tls-cert=FILE --tls-key=FILE",
    *(f"holdfastd --listen=127.0.0.1:0 --store={url}" for url in (
        "redis://SERVER?password_file=FILE", "rediss://SERVER?cacert=FILE", "etcd://u@SERVER?password_file=FILE",
        "zookeeper://u@SERVER/locks?password_file=FILE", "postgresql://u@SERVER/d?password_file=FILE",
        "postgresql://u@SERVER/d?sslrootcert=FILE"))]


@pytest.mark.parametrize("kind", ["endless", "pipe"])
def test_an_endless_file_or_an_unused_pipe_is_refused(kind, stack, tmp_path):
    path = tmp_path / "file"
    os.mkfifo(path) if kind == "pipe" else path.symlink_to("/dev/zero")
    # Some stores read their files once they have a connection.
    server = "{}:{}".format(*stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname())
    lines = [line.replace("FILE", str(path)).replace("SERVER", server) for line in NAMED_FILES]
    for program in [stack.enter_context(Program(f"{BIN}/{line}".split())) for line in lines]:
        program.err.wait_for(lambda line: str(path) in line and re.search("larger than|too long|without a writer|cannot read", line))


def test_a_pipe_with_a_writer_is_read(jobs):
    code, output, _ = jobs.run("holdfast --config=<(sleep 0.2; echo HOLDFAST_NAMESPACE=piped) --json acquire k")
    assert (code, json.loads(output)["namespace"]) == (0, "piped")
