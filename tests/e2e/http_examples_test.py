# SPDX-License-Identifier: Apache-2.0
"""Real curl, PHP and Ruby clients, with the code from docs/http.md."""

import json
import os
import re
import signal
from contextlib import ExitStack

import pytest

from support.http_api import DOCUMENT, Api, process
from support.process import Program
from support.waiting import TIMEOUT

COMMANDS = {"sh": ["sh", "-c"], "php": ["php", "-r"], "ruby": ["ruby", "-e"]}


@pytest.fixture
def api(stack: ExitStack, memory: str) -> Api:
    return Api.start(stack, memory)


def example(api: Api, language: str, then: str = "") -> Program:
    page = (DOCUMENT.parents[2] / "docs/http.md").read_text()
    code = "".join(re.findall(rf"^```{language}\n(.*?)^```", page, re.MULTILINE | re.DOTALL)).removeprefix("<?php")
    return Program([*COMMANDS[language], code.replace("7422", api.url.rpartition(":")[2]) + then], env={"no_proxy": "*"})


@pytest.mark.parametrize(("language", "output"), [("sh", '{"released":true}'), ("php", "writing with token"), ("ruby", "writing with token")])
def test_the_example_waits_works_and_releases(api: Api, language: str, output: str) -> None:
    holder = api.post("acquire", key="report")
    with example(api, language) as program:
        api.wait_queue("report", 1)
        api.release(holder)
        program.out.wait_for(output, TIMEOUT)
        assert (program.wait(), program.err.all()) == (0, [])
    assert api.lock("report")["free"]


@pytest.mark.parametrize(("language", "code"), [
    ("php", '$hold = new Hold("k"); pcntl_fork() or exit; pcntl_wait($status); echo "working\n"; sleep(60);'),
    ("ruby", 'with_lock("k") { fork or exit; Process.wait; puts "working"; $stdout.flush; sleep 60 }')], ids=["php", "ruby"])
def test_the_lock_ends_with_the_worker_and_not_with_its_child(api: Api, language: str, code: str) -> None:
    with example(api, language, code) as worker:
        worker.out.wait_for("working", TIMEOUT)
        assert not api.lock("k")["free"]
        worker.signal(signal.SIGKILL)
        api.wait_free("k")


def test_php_needs_no_access_to_proc_and_keeps_no_released_hold(api: Api) -> None:
    code = """ini_set('open_basedir', '/nowhere'); clearstatcache();
        $hold = new Hold('k'); $hold->release(); $weak = WeakReference::create($hold); unset($hold); exit($weak->get() ? 1 : 0);"""
    with example(api, "php", code) as program:
        assert (program.wait(), program.err.all()) == (0, [])


def test_php_reads_each_line_at_once_through_fopen(api: Api) -> None:
    code = """$request = ['method' => 'POST', 'header' => 'Content-Type: application/json', 'content' => '{"key": "k", "lease": "6s"}'];
        $lines = fopen($argv[1], 'r', context: stream_context_create(['http' => $request]));
        while ($line = fgets($lines)) echo $line;"""
    with Program([*COMMANDS["php"], code, f"{api.url}/v1/hold"]) as program:
        program.out.wait_for('"event":"valid"', TIMEOUT)


@pytest.mark.parametrize("named", [False, True])
@pytest.mark.parametrize("unix", [False, True])
def test_the_death_of_a_relay_frees_nothing(stack: ExitStack, memory: str, folder: str, unix: bool, named: bool) -> None:
    api = Api.start(stack, memory, *([f"--http=unix://{folder}/http"] if unix else []))
    fields = {"key": "k", "process": process(os.getpid())} if named else {"key": "k"}
    target = ["--unix-socket", f"{folder}/http", "http://localhost/v1/hold"] if unix else [f"{api.url}/v1/hold"]
    with Program(["curl", "--no-buffer", "--json", json.dumps(fields), *target], env={"no_proxy": "*"}) as relay:
        grant = json.loads(relay.out.wait_for("granted", TIMEOUT))
        relay.signal(signal.SIGKILL)
    assert api.post("acquire", key="k", wait="500ms").outcome == (409, "WAIT_EXPIRED")
    assert api.post("release", handle=grant["handle"]).outcome == (200, None) and api.lock("k")["free"]
