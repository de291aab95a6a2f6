# SPDX-License-Identifier: Apache-2.0
"""The tutorial and the steps to production work as written, and print what the pages show."""

import os
import pathlib
import re
import shlex
import subprocess

import pytest

from framework import health
from framework.daemon import BIN
from framework.ports import free_ports
from framework.process import Program
from framework.redis_server import RedisNode
from framework.transcript import Shell, shows, steps
from framework.waiting import START_TIMEOUT, TIMEOUT, until

ROOT = pathlib.Path(__file__).resolve().parents[3]
PROGRAMS = os.path.abspath(BIN)
TUTORIAL = (ROOT / "docs/tutorial.md").read_text(encoding="utf-8")
TWO_HOSTS = (ROOT / "docs/production.md").read_text(encoding="utf-8").partition("\n## On Kubernetes")[0]
GRACE_PERIOD = 60


def block(text, language):
    (found,) = re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    return found


def script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def path_with_programs(folder, *daemon_options):
    """A PATH whose programs end with the shell that started them, so that a failed test leaves no background job."""
    for name, options in (("holdfast", ()), ("holdfastd", daemon_options)):
        script(pathlib.Path(folder, "bin", name), f'exec setpriv --pdeathsig KILL -- {shlex.join([f"{PROGRAMS}/{name}", *options])} "$@"')
    return f"{folder}/bin:{os.environ['PATH']}"


@pytest.mark.parametrize(("screen", "matches"), [
    ("$ run\n[1] 42\ntoken 7 for 1.5s, and more\n124\n$", True),
    ("$ run\ntoken 7 for 1.5s, and more\n125\n$", False),
    ("$ run\ntoken 7 for 1.5s, and more\n124\na warning\n$", False),
    ("$ run\n124\n$", False),
])
def test_only_what_varies_may_differ_from_the_page(screen, matches):
    assert shows(screen, ["$ run", "token 12 for 80ms, …", "124"]) == matches


def test_the_tutorial(stack, folder):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    env = {"PATH": path_with_programs(folder, f"--listen={address}"), "HOLDFAST_ADDRESS": address, "TMPDIR": folder}
    terminals = {name: stack.enter_context(Shell(folder, env)) for name in ("terminal 1", "terminal 2")}

    def is_held():
        return "held by" in subprocess.check_output([f"{PROGRAMS}/holdfast", f"--address={address}", "inspect", "report"], text=True)

    for name, line in steps(TUTORIAL):
        terminals[name].follow(line)
        # A reader types more slowly than a background job starts.
        if line.startswith("$ holdfastd"):
            until(lambda: health.check(address, "holdfast.v1.LockService") == "SERVING", START_TIMEOUT, "the daemon serves")
        elif line.endswith("& holder=$!"):
            until(is_held, TIMEOUT, "the first job holds the lock")

    screens = "".join(terminal.wait_for_prompt() for terminal in terminals.values())
    tokens = [int(token) for token in re.findall(r"token (\d+)", screens)]
    assert len(tokens) == 3 and tokens == sorted(set(tokens))


class Host:
    """Stands for a machine with the Debian packages. Its absolute paths are below `root`, and `restart` does systemd's part."""

    def __init__(self, stack, root, redis_port):
        self._stack, self.root, self._redis_port, self._daemon = stack, root, redis_port, None
        for directory in ("etc/holdfast", "run/holdfast"):
            (root / directory).mkdir(parents=True)
        self.write("/etc/holdfast/holdfastd.yaml", (ROOT / "deploy/debian/holdfastd.yaml").read_text())
        self.write("/etc/holdfast/cli.conf", block(TWO_HOSTS, "ini"))
        self.env = {"PATH": path_with_programs(root), "HOLDFAST_CLI_CONFIG": f"{root}/etc/holdfast/cli.conf"}
        self.shell = stack.enter_context(Shell(root, self.env))
        self.restart()

    def localize(self, text):
        text = text.replace("/usr/bin/", f"{PROGRAMS}/").replace("redis.internal:6379", f"127.0.0.1:{self._redis_port}")
        return re.sub(r"/etc/holdfast/|/run/holdfast/|/usr/local/bin/", lambda path: f"{self.root}{path[0]}", text)

    def write(self, path, text):
        pathlib.Path(self.localize(path)).write_text(self.localize(text))

    def restart(self):
        if self._daemon:
            self._daemon.kill()
        command = re.search(r"^ExecStart=(.*)", (ROOT / "deploy/systemd/holdfastd.service").read_text(), re.MULTILINE)[1]
        socket = re.search(r"^ListenStream=(/.*)", (ROOT / "deploy/systemd/holdfastd.socket").read_text(), re.MULTILINE)[1]
        arguments = shlex.split(self.localize(f"{command} --listen=unix://{socket}"))
        self._daemon = self._stack.enter_context(Program(arguments, env={"STATE_DIRECTORY": f"{self.root}/state"}))
        self._daemon.out.wait_for("serving: ")

    def start(self, command):
        return self._stack.enter_context(Program(["sh", "-c", self.localize(command)], env=self.env))

    def await_serving(self):
        address = self.localize("unix:///run/holdfast/holdfast.sock")
        until(lambda: health.check(address, "holdfast.v1.LockService") == "SERVING", GRACE_PERIOD + TIMEOUT, "the grace period ends")


@pytest.fixture
def hosts(stack, folder):
    redis = stack.enter_context(RedisNode(folder, config=block(TWO_HOSTS, "conf"), password="PASSWORD")).start()
    return {f"host {name}": Host(stack, pathlib.Path(folder, name), redis.port) for name in "AB"}


def test_the_steps_for_two_hosts(hosts, folder):
    for host in hosts.values():
        host.write("/etc/holdfast/holdfastd.yaml", block(TWO_HOSTS, "yaml"))
        host.restart()
    for host in hosts.values():
        host.await_serving()

    for name, line in steps(TWO_HOSTS):
        hosts[name].shell.follow(hosts[name].localize(line))
    assert hosts["host B"].shell.wait_for_prompt().rstrip().endswith("host B has the lock\n$")

    runs = pathlib.Path(folder, "runs")
    for name, host in hosts.items():
        script(pathlib.Path(host.localize("/usr/local/bin/report")), f"echo {name} >>{runs}")
    cron_job = block(TWO_HOSTS, "crontab").split(maxsplit=5)[5]
    assert hosts["host A"].start(cron_job).wait() == 0
    late = hosts["host B"].start(cron_job)
    assert (late.wait(), late.out.wait_end(), late.err.wait_end()) == (124, "", "")
    assert runs.read_text() == "host A\n"


def test_the_check_exposes_hosts_that_share_no_store(hosts):
    hold, attempt = [line[2:] for _, line in steps(TWO_HOSTS) if line.startswith("$ holdfast run check")][:2]
    hosts["host A"].start(f"exec {hold}").out.wait_for("holding")
    assert hosts["host B"].start(attempt).wait() == 0
