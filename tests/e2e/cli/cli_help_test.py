# SPDX-License-Identifier: Apache-2.0
"""Completion in real shells, the man pages, and errors that name flags."""

import gzip
import os
import pathlib
import re
import subprocess
import sys

import pytest

from framework.cli import holdfast
from framework.daemon import BIN, Daemon
from framework.terminal import Terminal

ROOT = pathlib.Path(__file__).resolve().parents[3]
# What is typed before Tab, and the line after it.
COMPLETIONS = [
    ("holdfast doc", "holdfast doctor"),
    ("holdfast --address 127.0.0.1:7420 --namespace run force-r", "holdfast --address 127.0.0.1:7420 --namespace run force-release"),
    ("holdfast --namespace=ls run key --at-l", "holdfast --namespace=ls run key --at-least"),
    ("holdfast run key --on-lost k", "holdfast run key --on-lost kill"),
    ("holdfast run key --on-lost=c", "holdfast run key --on-lost=continue"),
    ("holdfast top --js", "holdfast top --json"),
    ("holdfast ping --tls-ca auth", "holdfast ping --tls-ca authority.crt"),
    ("holdfast completion fi", "holdfast completion fish"),
    ("holdfast run key -- unexpan", "holdfast run key -- unexpand"),
]


@pytest.fixture(scope="module")
def share(tmp_path_factory):
    folder = tmp_path_factory.mktemp("share")
    subprocess.run([sys.executable, "-B", ROOT / "scripts/generate_man_pages.py", folder], check=True)
    (folder / "authority.crt").touch()
    return folder


@pytest.mark.parametrize(("shell", "setup"), [
    (["bash", "--norc"], "source bash-completion/completions/holdfast"),
    (["zsh", "-f"], "bindkey -e; fpath=($PWD/zsh/vendor-completions $fpath); autoload compinit; compinit -u -D"),
])
def test_tab_completes(share, shell, setup):
    with Terminal(shell, columns=200, env={"HOME": str(share)}, cwd=share) as terminal:
        terminal.type(f"{setup}; echo ready-$((1 + 1))\n")
        terminal.wait_for("ready-2")
        for typed, completed in COMPLETIONS:
            terminal.type(f"\x15{typed}\t")
            terminal.wait_for(completed)


def test_fish_completes(share):
    for typed, completed in COMPLETIONS:
        script = "source fish/vendor_completions.d/holdfast.fish; complete -C $argv[1]"
        offered = subprocess.check_output(["fish", "--no-config", "-c", script, typed], cwd=share, text=True,
                                          env={**os.environ, "HOME": str(share), "PATH": f"{os.path.abspath(BIN)}:{os.environ['PATH']}"})
        assert offered.split()[:1] == completed.split()[-1:], typed


def test_every_option_is_in_a_man_page(share):
    overview = subprocess.check_output([f"{BIN}/holdfast", "--help"], text=True)
    commands = re.findall(r"^  ([a-z-]+) ", overview.partition("Subcommands:")[2], re.MULTILINE)
    assert {"run", "top", "doctor"} <= set(commands)
    pages = {"man1/holdfast.1": ["holdfast"], "man8/holdfastd.8": ["holdfastd"]}
    pages |= {f"man1/holdfast-{command}.1": ["holdfast", command] for command in commands}
    for name, (program, *arguments) in pages.items():
        source = gzip.decompress((share / f"man/{name}.gz").read_bytes()).decode()
        page = subprocess.run(["groff", "-man", "-Tascii", "-ww", "-P-cbou"], input=source, capture_output=True, text=True, check=True)
        assert page.stderr == "", name
        options = re.findall(r"^  (--[\w-]+)", subprocess.check_output([f"{BIN}/{program}", *arguments, "--help"], text=True), re.MULTILINE)
        assert [option for option in options if not re.search(rf"^ +{option}\b", page.stdout, re.MULTILINE)] == [], name


def test_errors_name_flags_and_leave_the_users_text_alone(memory):
    cases = {
        "run k --at-least=2m --max-hold=1m -- true": "--at-least must not be longer than --max-hold",
        "run k --at-least=48h -- true": "--at-least must be from",
        "run k --reconnect-grace=1h -- true": "--reconnect-grace must be",
        "run k --wait=48h -- true": "--wait must be from",
        "acquire k --lease=2h": "--lease must be from",
        "acquire k --max-hold=1ms": "--max-hold must be",
        "acquire min_hold --key=min_hold": "KEY and --key number 1 are both 'min_hold'",
        f"release k --owner={'o' * 16} --hold-id={'h' * 99}": "--hold-id must",
        f"ls {'p' * 600}": "PREFIX must",
    }
    with Daemon(memory) as daemon:
        for command, words in cases.items():
            run = holdfast(daemon.address, *command.split())
            assert words in run.stderr and run.returncode == 64, (command, run.stderr)
