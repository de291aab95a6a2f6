# SPDX-License-Identifier: Apache-2.0
"""The same commands under flock and under holdfast run. Each call of `differs` is an intended difference."""

import os
import signal

import pytest

from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.process import is_there
from framework.waiting import boot_now, boot_to, process_ends, until

CTRL_C, CTRL_Z, CTRL_BACKSLASH = "\x03", "\x1a", "\x1c"


@pytest.fixture(params=["flock", "holdfast"])
def tool(request):
    return request.param


@pytest.fixture
def differs(tool):
    return lambda **expected: expected[tool]


@pytest.fixture
def jobs(tmp_path, memory, tool):
    with Daemon(memory) as daemon, Jobs(tmp_path, daemon.address, tool) as made:
        yield made


def assert_signals(jobs, expected):
    """Also allows time for a surplus one."""
    until(lambda: len(jobs.signals()) >= len(expected), 60, f"the worker gets {expected}")
    boot_to(boot_now() + 1.5)
    assert jobs.signals() == expected


def assert_locked_until_the_worker_ends(jobs):
    assert is_there(jobs.worker()) and jobs.is_locked()
    jobs.finish()
    until(lambda: not jobs.is_locked(), 60, "the lock is free")


@pytest.mark.parametrize("line", [
    "{} grep -E '^Sig(Blk|Ign)' /proc/self/status",
    "env --ignore-signal=HUP,INT,PIPE,TSTP --block-signal=USR1,TERM {} grep -E '^Sig(Blk|Ign)' /proc/self/status",
    "env --ignore-signal=CHLD {} sh -c 'exit 3'",
    "umask 027; ulimit -Sn 200; nice {} sh -c 'umask; pwd; nice; cat /proc/self/limits'",
    "test \"$({} cut -d' ' -f5-8 /proc/self/stat)\" = \"$(cut -d' ' -f5-8 /proc/self/stat)\"",
    "A='x y' B= {} env | grep -vE '^(_=|HOLDFAST_)' | sort | cksum",
    "{} sh -c 'cat <&7; echo out >&8' 7<<<in 8>&2",
    "{} cat <(echo substituted)",
    "seq 3 | (read -r first; {} true; cat)",
    "seq 100000 | {} cat | cksum",
    "set -o pipefail; {} yes | head -1",
    "echo 'echo no interpreter line' >plain; chmod +x plain; {} ./plain",
    "{} bash -c 'exec > >(cat); echo last words; exit 4'",
])
def test_a_command_behaves_as_without_a_lock(jobs, line):
    line = "export ASAN_OPTIONS=disable_coredump=0; " + line  # the sanitizer would change the core size limit
    assert jobs.run(line.format("$LOCK")) == jobs.run(line.format(""))


@pytest.mark.parametrize("closed", ["", "<&- 2>&-"])
def test_the_command_inherits_only_the_callers_descriptors(jobs, differs, closed):
    plain, locked = (jobs.run(f"{lock} ls /proc/self/fd {closed}")[1].split() for lock in ("", "$LOCK"))
    assert len(locked) - len(plain) == differs(flock=1, holdfast=0)


def test_a_missing_command(jobs, differs):
    assert jobs.run("$LOCK ./missing")[0] == differs(flock=69, holdfast=127)


@pytest.mark.parametrize("name", ["TERM", "INT", "HUP", "QUIT", "USR1"])
def test_a_signal_to_the_group_arrives_once(jobs, differs, name):
    number, job = signal.Signals["SIG" + name], jobs.start("ulimit -c 0; exec $LOCK ./worker 3")
    jobs.worker()
    os.killpg(job.pid, number)
    assert_signals(jobs, [name])
    assert_locked_until_the_worker_ends(jobs)
    assert job.wait(60) == differs(flock=-number, holdfast=3)


def test_a_signal_to_the_wrapper_alone(jobs, differs):
    job = jobs.start("exec $LOCK sh -c './worker; true'")
    jobs.worker()
    job.signal(signal.SIGTERM)
    assert_signals(jobs, differs(flock=[], holdfast=["TERM"]))
    assert_locked_until_the_worker_ends(jobs)


def test_nohup_protects_the_job(jobs):
    job = jobs.start("exec nohup $LOCK ./worker 3")
    jobs.worker()
    os.killpg(job.pid, signal.SIGHUP)
    assert_signals(jobs, [])
    jobs.finish()
    assert job.wait(60) == 3


@pytest.mark.parametrize("kill", [os.kill, os.killpg])
def test_a_killed_wrapper(jobs, differs, kill):
    job = jobs.start("exec $LOCK sh -c 'setsid ./worker & wait'")
    worker = jobs.worker()
    kill(job.pid, signal.SIGKILL)
    if differs(flock=False, holdfast=True):
        until(lambda: not jobs.is_locked(), 60, "the lock is free")
        assert not is_there(worker)
    else:
        assert_locked_until_the_worker_ends(jobs)


@pytest.mark.parametrize(("starter", "code", "is_stopped"), [("", 0, False), ("setsid", 0, False), ("setsid", 1, False), ("", 1, True)])
def test_a_process_that_is_left_behind(jobs, differs, starter, code, is_stopped):
    job = jobs.start(f"exec $LOCK sh -c '{starter} ./worker & until test -s log; do sleep 0.1; done; exit {code}'")
    worker = jobs.worker()
    if is_stopped:
        assert_signals(jobs, differs(flock=[], holdfast=["TERM"]))
        assert_locked_until_the_worker_ends(jobs)
    assert job.wait(60) == code
    if not is_stopped:
        assert jobs.is_locked() == differs(flock=True, holdfast=False)
        assert is_there(worker) and jobs.signals() == []


@pytest.mark.parametrize("code", [0, 1])
def test_ctrl_c_keeps_the_lock_for_a_scripts_background_jobs(jobs, differs, code):
    terminal = jobs.terminal(f"$LOCK bash -c 'trap \"exit {code}\" INT; ./worker & wait'")
    jobs.worker()
    terminal.type(CTRL_C)
    assert_signals(jobs, differs(flock=[], holdfast=["TERM"]))
    assert_locked_until_the_worker_ends(jobs)


@pytest.mark.parametrize(("key", "name"), [(CTRL_C, "INT"), (CTRL_BACKSLASH, "QUIT")])
def test_signals_from_the_terminal_arrive_once(jobs, key, name):
    terminal = jobs.terminal("ulimit -c 0; $LOCK ./worker")
    jobs.worker()
    terminal.resize(150, 30)
    until(jobs.signals, 60, "it learns the new size")
    terminal.type(key)
    assert_signals(jobs, ["WINCH", name])


@pytest.mark.parametrize("code", [0, 3, 130])
def test_a_command_that_handles_ctrl_c_keeps_its_exit_code(jobs, differs, code):
    terminal = jobs.terminal(f"trap : INT; $LOCK ./worker {code}; echo code-$?-end; read -r", interactive=False)
    jobs.worker()
    terminal.type(CTRL_C)
    until(jobs.signals, 60, "it is interrupted")
    jobs.finish()
    assert f"code-{differs(flock=130, holdfast=code)}-end" in terminal.wait_for("-end")


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("code", [0, 1, 130])
def test_ctrl_c_ends_a_loop(jobs, differs, shell, code):
    """Without any wrapper, bash also goes on after a command that has handled Ctrl-C."""
    terminal = jobs.terminal(f"{shell} -c 'for host in 1 2; do $LOCK ./worker {code}; echo next-$host; done'")
    jobs.worker()
    terminal.type(CTRL_C)
    until(jobs.signals, 60, "it is interrupted")
    jobs.finish()
    screen = terminal.wait_until(lambda text: text.count("ready>") == 2)
    assert ("next-1" in screen) == differs(flock=False, holdfast=shell == "bash" and code != 130)


@pytest.mark.parametrize("line", ["$LOCK ./ask", "echo data | $LOCK ./ask", "$LOCK sh -c 'echo; ./worker' | (read -r; ./ask)"])
def test_a_prompt_or_a_pager_can_use_the_terminal(jobs, line):
    jobs.script("ask", "#!/bin/sh\nexec </dev/tty; stty -echo; echo Password:; read -r word; echo got $word\n")
    terminal = jobs.terminal(line)
    terminal.wait_for("Password:")
    terminal.type("word\n")
    assert "Stopped" not in terminal.wait_for("got word")


@pytest.mark.parametrize("line", ["$LOCK ./ask", "sh -c '$LOCK ./ask; true'", "set -b; $LOCK ./ask &"])
def test_a_stopped_job_returns_the_terminal_and_can_be_continued(jobs, line):
    jobs.script("ask", "#!/bin/sh\necho Name:; read -r word; echo got $word\n")
    terminal = jobs.terminal(line)
    terminal.wait_for("Name:")
    if not line.endswith("&"):
        terminal.type(CTRL_Z)
    terminal.wait_for("Stopped")
    assert jobs.is_locked()
    terminal.type("echo shell-$((6*7)); fg; echo code-$?\n")
    terminal.wait_for("shell-42")
    terminal.type("word\n")
    assert "got word" in terminal.wait_for("code-0")


def test_a_job_that_stays_stopped(jobs, differs):
    terminal = jobs.terminal("${LOCK/--wait=0/--lease=10s} ./worker")
    worker = jobs.worker()
    terminal.type(CTRL_Z)
    terminal.wait_for("Stopped")
    assert process_ends(worker, differs(flock=1, holdfast=60)) == differs(flock=False, holdfast=True)
    jobs.finish()
    terminal.type("fg; echo code-$?\n")
    terminal.wait_for(differs(flock="code-0", holdfast="code-125"))


def test_ctrl_z_does_nothing_without_job_control(jobs):
    terminal = jobs.terminal("exec $LOCK ./worker 3", interactive=False)
    jobs.worker()
    terminal.type(CTRL_Z)
    terminal.wait_for("^Z")
    jobs.finish()
    assert terminal.process.wait(60) == 3
