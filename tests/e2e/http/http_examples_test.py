# SPDX-License-Identifier: Apache-2.0
"""Real curl, PHP and Ruby clients, with the code from the manual and examples/."""

import json
import os
import re
import signal
import socket
import subprocess
import time
from contextlib import ExitStack

import pytest

from framework.access import PolicyFile, by_token, rule, token_of
from framework.certificates import Authority
from framework.http_api import DOCUMENT, Api, process
from framework.ports import free_ports
from framework.process import Program
from framework.waiting import TIMEOUT, until

COMMANDS = {"sh": ["sh", "-c"], "php": ["php", "-r"], "ruby": ["ruby", "-e"]}
ROOT = DOCUMENT.parents[2]
IMPORTS = {"php": f"require '{ROOT}/examples/php/Hold.php'; use Holdfast\\Hold;", "ruby": f"require '{ROOT}/examples/ruby/holdfast'; $stdout.sync = true;"}
# Prints "working", and waits for a line. Then it prints whether the lock is held, and the job's outcome.
JOBS = {
    "php": """$hold = Hold::acquire('k', 20) ?? exit("busy\\n"); echo "working\\n"; print_r($hold); var_export($hold); echo "\\n"; fgets(STDIN);
        echo 'held=', json_encode($hold->isHeld()), "\\n", $hold->release() ? "done\\n" : "lost\\n";""",
    "ruby": """require 'yaml'; begin
          puts(Holdfast.with_lock('k', wait: 20) { |hold| puts 'working'; p hold; puts hold.to_yaml; $stdin.gets; puts "held=#{hold.held?}"; 'done' })
        rescue Holdfast::Lost
          puts 'lost'
        end"""}


@pytest.fixture
def api(stack: ExitStack, memory: str) -> Api:
    return Api.start(stack, memory)


def example(api: Api, language: str) -> Program:
    page = (ROOT / "docs" / ("http.md" if language == "sh" else f"{language}.md")).read_text()
    code = re.findall(rf"^```{language}\n(.*?)^```", page, re.MULTILINE | re.DOTALL)[0]
    if language == "sh":
        return Program([*COMMANDS["sh"], code.replace("7422", api.url.rpartition(":")[2])], env={"no_proxy": "*"})
    (file,) = (ROOT / "examples" / language).glob("report.*")
    assert file.read_text().endswith(code)
    return Program([language, file], env={"HOLDFAST_URL": api.url})


def program_of(url: str, language: str, code: str, **env: str) -> Program:
    return Program([*COMMANDS[language], IMPORTS[language] + code], env={"HOLDFAST_URL": url, **env}, stdin=subprocess.PIPE)


def finish(job: Program) -> list[str]:
    job.process.stdin.close()
    assert job.wait() == 0, job.err.text()
    output = job.out.wait_end() + "\n"
    assert "hold1." not in output + job.err.wait_end(), "the handle is a secret"
    return output.splitlines()[-2:]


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
    ("php", '$hold = Hold::acquire("k"); pcntl_fork() or exit; pcntl_wait($status); echo "working\n"; sleep(60);'),
    ("ruby", 'Holdfast.with_lock("k") { fork or exit; Process.wait; puts "working"; $stdout.flush; sleep 60 }')], ids=["php", "ruby"])
def test_the_lock_ends_with_the_worker_and_not_with_its_child(api: Api, language: str, code: str) -> None:
    with program_of(api.url, language, code) as worker:
        worker.out.wait_for("working", TIMEOUT)
        assert not api.lock("k")["free"]
        worker.signal(signal.SIGKILL)
        api.wait_free("k")


@pytest.mark.parametrize(("language", "code"), [
    ("php", '$hold = Hold::acquire("k"); echo exec("readlink /proc/self/fd/*; echo end", $files) ? implode("\\n", $files) : "";'),
    ("ruby", 'Holdfast.with_lock("k") { system "readlink /proc/self/fd/*; echo end" }')], ids=["php", "ruby"])
def test_a_program_that_the_worker_starts_inherits_no_connection(api: Api, language: str, code: str) -> None:
    with program_of(api.url, language, code) as worker:
        files = worker.out.wait_end(TIMEOUT)
        assert "pipe:" in files and "socket:" not in files


def test_php_releases_after_the_shutdown_functions_of_the_application(api: Api) -> None:
    code = "$hold = Hold::acquire('k'); register_shutdown_function(fn () => var_export($hold->isHeld()));"
    with program_of(api.url, "php", code) as job:
        assert finish(job) == ["true"] and api.lock("k")["free"]


def test_php_keeps_no_connection_of_a_lock_that_was_left_to_expire(api: Api) -> None:
    code = """foreach (range(1, 4) as $key) {
            $hold = Hold::acquire("$key", fields: ['max_hold' => '100ms']); $files[] = count(scandir('/proc/self/fd'));
            while ($hold->remainingMaxHold() > 0) usleep(10_000);
        }
        echo max($files) - $files[0];"""
    with program_of(api.url, "php", code) as job:
        assert finish(job) == ["0"]


@pytest.mark.parametrize(("lease", "seconds"), [("30s", "$i % 2 ? 600 : 60"), ("10m", "600 + 4 * $i")], ids=["alternating", "long-lease"])
def test_php_moves_the_max_hold_often_within_the_limit_of_holds(stack: ExitStack, memory: str, lease: str, seconds: str) -> None:
    api = Api.start(stack, memory, "--max-lease=10m")
    code = f"""$hold = Hold::acquire('k', fields: ['lease' => '{lease}']);
        foreach (range(0, 79) as $i) $hold->setMaxHold({seconds}) or exit(1);
        var_export($hold->remainingMaxHold() > 500);"""
    with program_of(api.url, "php", code) as job:
        assert finish(job) == ["true"]


def test_ruby_reports_a_block_that_ends_in_a_forked_child(api: Api) -> None:
    code = "begin; Holdfast.with_lock('k') { fork and Process.wait }; puts 'done'; rescue Holdfast::Lost; puts 'lost'; end"
    with program_of(api.url, "ruby", code) as job:
        assert finish(job) == ["lost", "done"]


def test_a_release_that_reaches_no_daemon_keeps_the_finished_work(stack: ExitStack, memory: str) -> None:
    jobs = []
    for language, code in JOBS.items():  # at once, because each retries for 10 s
        api = Api.start(stack, memory + language)
        jobs.append(job := stack.enter_context(program_of(api.url, language, code)))
        job.out.wait_for("working", TIMEOUT)
        api.daemon.kill()
        job.process.stdin.close()
    for job in jobs:
        assert finish(job) == ["held=true", "done"] and "stays locked until its lease ends" in job.err.text()


@pytest.mark.parametrize("language", JOBS)
def test_a_loss_is_reported_and_acknowledged(api: Api, language: str) -> None:
    with program_of(api.url, language, JOBS[language]) as job:
        job.out.wait_for("working", TIMEOUT)
        assert api.post("force-release", key="k").body["ended"] == 1
        assert finish(job)[1] == "lost"
    api.wait_free("k")


@pytest.mark.parametrize("language", JOBS)
def test_validity_counts_from_the_attempt_that_was_answered(stack: ExitStack, language: str) -> None:
    server = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    server.settimeout(TIMEOUT)

    def accept() -> tuple[socket.socket, str]:
        connection, request = stack.enter_context(server.accept()[0]), b""
        while not request.endswith(b"}"):
            request += connection.recv(4096) or pytest.fail("the request was cut off")
        return connection, re.findall(r"Idempotency-Key: (\w+)", request.decode())[0]

    # The job reads its own deadline, so no scheduling delay matters.
    code = {"php": """$hold = Hold::acquire('k'); echo (fn () => $this->validUntil)->call($hold), "\\n"; fgets(STDIN);""",
            "ruby": "Holdfast.with_lock('k') { |hold| p hold.instance_variable_get(:@valid_until); $stdin.gets }"}[language]
    clock = time.CLOCK_MONOTONIC if language == "php" else time.CLOCK_BOOTTIME
    with program_of(f"http://127.0.0.1:{server.getsockname()[1]}", language, code) as job:
        first, key = accept()
        refused = time.clock_gettime(clock)
        first.sendall(b"HTTP/1.1 504 Gateway Timeout\r\nContent-Length: 5\r\n\r\nlate\n")
        second, same_key = accept()
        received = time.clock_gettime(clock)
        grant = {"event": "granted", "handle": "h", "fencing_token": 1, "elapsed_ms": 0, "valid_for_ms": 60_000, "max_hold_remaining_ms": 90_000}
        second.sendall(b"HTTP/1.1 200 OK\r\n\r\n" + json.dumps(grant).encode() + b"\n")
        assert key == same_key and refused < float(job.out.wait_for("", TIMEOUT)) - 60 < received


def test_an_outage_is_not_taken_for_a_locked_key(stack: ExitStack, api: Api) -> None:
    api.post("acquire", key="k")
    codes = {"php": "try { var_dump(Hold::acquire('k', 0)); } catch (RuntimeException $error) { echo $error->getMessage(); }",
             "ruby": "begin; Holdfast.with_lock('k', wait: 0) {}; rescue => error; p error.class; end"}
    urls = (api.url, f"http://127.0.0.1:{free_ports(1)[0]}")
    programs = [stack.enter_context(program_of(url, language, code)) for language, code in codes.items() for url in urls]
    for program, outcome in zip(programs, ("NULL", "cannot connect", "Busy", "Unavailable"), strict=True):
        assert outcome in program.out.wait_end(TIMEOUT)


@pytest.mark.parametrize("language", JOBS)
def test_the_examples_use_tls_and_a_token(stack: ExitStack, memory: str, folder: str, language: str) -> None:
    authority, policy = Authority(folder), PolicyFile(folder, {"a": by_token("a")}, [rule("a", "acquire")])
    chain, key = authority.issue("daemon", "IP:127.0.0.1")
    api = Api.start(stack, memory, policy.option, f"--tls-cert={chain}", f"--tls-key={key}", listen=f"unix://{folder}/grpc")
    with program_of(api.url, language, JOBS[language], HOLDFAST_TLS_CA=authority.file, HOLDFAST_AUTH_TOKEN=token_of("a")) as job:
        assert (finish(job), job.err.all()) == (["held=true", "done"], [])


def test_ruby_holds_nothing_after_its_block(api: Api) -> None:
    code = """require 'timeout'; kept = nil
        begin; Timeout.timeout(60) { Holdfast.with_lock('k') { |hold| kept = hold; p hold.held?; raise Timeout::Error } }; rescue Timeout::Error; end
        p kept.held?"""
    with program_of(api.url, "ruby", code) as job:
        assert finish(job) == ["true", "false"] and api.lock("k")["free"]


def test_php_waits_longer_than_its_default_socket_timeout(api: Api) -> None:
    holder = api.post("acquire", key="k")
    with Program(["php", "-d", "default_socket_timeout=1", "-r", IMPORTS["php"] + JOBS["php"]], env={"HOLDFAST_URL": api.url}, stdin=subprocess.PIPE) as job:
        until(lambda: any(one["waiting_for_ms"] > 1500 for one in api.lock("k")["waiters"]), 15, "one attempt outlasts the timeout")
        api.release(holder)
        assert finish(job) == ["held=true", "done"]


def test_php_needs_no_access_to_proc_and_keeps_no_released_hold(api: Api) -> None:
    code = """ini_set('open_basedir', '/nowhere'); clearstatcache();
        $hold = Hold::acquire('k'); $hold->release(); $weak = WeakReference::create($hold); unset($hold); exit($weak->get() ? 1 : 0);"""
    with program_of(api.url, "php", code) as program:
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
