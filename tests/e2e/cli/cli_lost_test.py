# SPDX-License-Identifier: Apache-2.0
"""holdfast run when the lock is lost, or the command line itself dies: no command works on without its lock."""

import os
import signal
import sys
from contextlib import closing

import pytest

from framework.cli import holdfast, start_holdfast
from framework.daemon import Daemon
from framework.process import is_there
from framework.relay import Relay
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import boot_now, boot_to, process_ends, stays, until

# Says its pid; survives TERM, and says when it comes.
STUBBORN = "trap 'echo TERM' TERM; echo pid $$; while :; do sleep 60 & wait $!; done"
# Ends at TERM. No shell: one that has just forked swallows the signal for its child.
OBEDIENT = f"""exec {sys.executable} -c '
import os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
print("pid", os.getpid(), flush=True)
signal.sigwait([signal.SIGTERM])
print("TERM", flush=True)
exit(3)'"""


@pytest.fixture
def daemon(memory):
    with Daemon(memory) as running:
        yield running


def pid_of(ran):
    return int(ran.out.wait_for("pid ", 60).split()[1])


@pytest.mark.timed
def test_kill_9_of_the_command_line_ends_the_command_and_frees_the_key(daemon, client, open_session):
    with start_holdfast(daemon.address, "run", "k", "--", "bash", "-c", STUBBORN) as ran:
        pid = pid_of(ran)
        waiting = open_session().begin_acquire("k", wait=20)
        killed = boot_now()
        ran.kill()
        assert outcome(waiting.result(10)) == "ACQUIRED"
        assert not is_there(pid), "the key was granted on while the command still ran"
        assert boot_now() - killed < 2


# SIGKILL is not the end of a process: this one has to give back its memory first.
SLOW_TO_DIE = "import os, signal; b = bytearray(400 << 20); b[::4096] = b[::4096]; print('pid', os.getpid(), flush=True); signal.pause()"


def test_the_key_stays_until_a_killed_command_is_really_gone(daemon, client, open_session):
    with start_holdfast(daemon.address, "run", "k", "--", sys.executable, "-c", SLOW_TO_DIE) as ran:
        pid = pid_of(ran)
        waiting = open_session().begin_acquire("k", wait=20)
        ran.kill()
        assert outcome(waiting.result(10)) == "ACQUIRED"
        assert not is_there(pid), "the key was granted on while the command still ran"


# What is started with these leaves the process group of the command, and the last one its parent, too.
STARTERS = ["timeout 60 {0}; echo goes on", "setsid -fw {0}", "set -m; {0} & wait", "(setsid {0} &); sleep 60"]


@pytest.mark.parametrize("starter", STARTERS)
@pytest.mark.parametrize("end", ["forced", "killed"])
def test_nothing_that_the_command_started_outlives_the_lock(daemon, open_session, starter, end):
    script = starter.format(f'bash -c "{STUBBORN}"'.replace("$", "\\$"))
    with start_holdfast(daemon.address, "run", "k", "--lease=4s", "--", "bash", "-c", script) as ran:
        pid = pid_of(ran)
        waiting = open_session().begin_acquire("k", wait=20)
        if end == "killed":
            ran.kill()
        else:
            assert holdfast(daemon.address, "force-release", "k").returncode == 0
        assert outcome(waiting.result(15)) == "ACQUIRED"
        assert not is_there(pid), "the key was granted on while a part of the command still ran"
        assert end == "killed" or ran.wait(5) == 125


@pytest.mark.parametrize("starter", STARTERS)
def test_what_a_command_that_a_signal_ended_had_started_ends_before_the_key_is_free(daemon, open_session, starter):
    script = starter.format(f'bash -c "{STUBBORN}"'.replace("$", "\\$"))
    with start_holdfast(daemon.address, "run", "k", "--kill-after=2s", "--", "bash", "-c", script) as ran:
        pid = pid_of(ran)
        waiting = open_session().begin_acquire("k", wait=20)
        ran.signal(signal.SIGTERM)
        assert outcome(waiting.result(15)) == "ACQUIRED"
        assert not is_there(pid), "the key was granted on while a part of the command still ran"
        assert ran.wait(5) == 128 + 15


@pytest.mark.parametrize("starter", STARTERS)
def test_a_killed_guard_ends_all_that_it_guarded(daemon, client, starter):
    script = "echo command $$; " + starter.format(f'bash -c "{STUBBORN}"'.replace("$", "\\$"))
    with start_holdfast(daemon.address, "run", "k", "--", "bash", "-c", script) as ran:
        pid = pid_of(ran)
        command = int(ran.out.wait_for("command ").split()[1])
        with open(f"/proc/{command}/stat") as file:
            guard = int(file.read().rpartition(")")[2].split()[1])
        os.kill(guard, signal.SIGKILL)
        assert ran.wait(10) == 128 + 9
        assert not is_there(pid) and client.inspect("k").free


def test_a_guard_that_dies_before_it_has_said_that_the_command_runs_leaves_nothing_behind(daemon, client):
    """On one processor the command mostly kills it before that; each try is one."""
    for _ in range(8):
        with start_holdfast(daemon.address, "run", "k", "--", "bash", "-c", "echo pid $$; kill -9 $PPID; exec sleep 60",
                            before=["taskset", "-c", str(min(os.sched_getaffinity(0)))]) as ran:
            assert ran.wait(10) == 128 + 9
            assert not is_there(pid_of(ran)) and client.inspect("k").free


@pytest.mark.timed
@pytest.mark.parametrize("script, says", [(STUBBORN, "survives TERM"), (OBEDIENT, "ends at TERM")])
def test_a_killed_daemon_ends_the_command_before_its_validity_ends(memory, folder, script, says):
    with Daemon(memory, listen=f"unix://{folder}/holdfast.sock") as daemon:
        lease = 3
        with start_holdfast(daemon.address, "run", "k", f"--lease={lease}s", "--", "bash", "-c", script) as ran:
            pid = pid_of(ran)
            killed = boot_now()
            daemon.kill()
            ran.out.wait_for("TERM", lease + 1)
            assert process_ends(pid, killed + lease - boot_now()), "it outlives the lock"
            assert boot_now() < killed + lease
            assert ran.wait(5) == 125
            assert "lost" in ran.err.wait_end()


@pytest.mark.timed
@pytest.mark.parametrize("flag", ["--release-on-disconnect", "--reconnect-grace=0"])
def test_a_connection_that_is_cut_ends_the_command_at_once(memory, folder, flag):
    """The daemon lives, takes that for the end of its client, and frees the key."""
    with Daemon(memory, listen=f"unix://{folder}/holdfast.sock") as daemon, UnaryClient(daemon.address) as client:
        link = Relay(f"{folder}/link.sock", f"{folder}/holdfast.sock")
        with closing(link), start_holdfast(f"unix://{link.path}", "run", "k", flag, "--", "bash", "-c", OBEDIENT) as ran:
            pid = pid_of(ran)
            link.cut()
            cut = boot_now()
            ran.out.wait_for("TERM", 5)
            assert process_ends(pid, 5) and ran.wait(5) == 125
            assert boot_now() - cut < 2, "it worked on beside whoever has the key now"
            assert "the connection to the daemon ended" in ran.err.wait_end()
            client.acquire("k", wait=5)


@pytest.mark.timed
def test_a_max_hold_ends_the_command_with_125(daemon, client):
    asked = boot_now()
    with start_holdfast(daemon.address, "run", "k", "--max-hold=2s", "--", "bash", "-c", STUBBORN) as ran:
        pid = pid_of(ran)
        ran.out.wait_for("TERM", 4)
        assert process_ends(pid, asked + 3 - boot_now())
        assert ran.wait(5) == 125
    client.wait_free("k", 2)


def test_on_lost_continue_only_says_so(daemon, client):
    with start_holdfast(daemon.address, "run", "k", "--max-hold=1s", "--on-lost=continue", "--", "bash", "-c",
                        "echo pid $$; exec sleep 60") as ran:
        pid = pid_of(ran)
        ran.err.wait_for("lost", 5)
        assert is_there(pid) and ran.process.poll() is None
        os.kill(pid, signal.SIGKILL)
        assert ran.wait(5) == 128 + 9


def test_a_stopped_command_line_does_not_let_the_command_outlive_the_lock(daemon, client, open_session):
    with start_holdfast(daemon.address, "run", "k", "--lease=2s", "--", "bash", "-c", STUBBORN) as ran:
        pid = pid_of(ran)
        waiting = open_session().begin_acquire("k", wait=30)
        ran.stop()
        try:
            assert outcome(waiting.result(20)) == "ACQUIRED"
            assert not is_there(pid), "the key was granted on while the command still ran"
        finally:
            ran.go_on()
        assert ran.wait(10) == 125


def test_a_command_outlives_a_daemon_that_pauses_for_less_than_the_lease(daemon):
    with start_holdfast(daemon.address, "run", "k", "--", "bash", "-c", STUBBORN) as ran:
        pid = pid_of(ran)
        daemon.program.stop()
        try:
            stays(lambda: is_there(pid) and "TERM" not in ran.out.text(), 11, "the command")
        finally:
            daemon.program.go_on()
        stays(lambda: is_there(pid) and "TERM" not in ran.out.text(), 1, "the command")


def test_a_command_outlives_a_restart_of_redis(redis_server):
    with Daemon(redis_server.url, "--no-grace", "--max-lease=8s") as daemon, UnaryClient(daemon.address) as client:
        with start_holdfast(daemon.address, "run", "k", "--lease=8s", "--", "bash", "-c", STUBBORN) as ran:
            pid = pid_of(ran)
            token = client.inspect("k").fencing_token
            redis_server.restart()
            boot_to(boot_now() + 20)
            assert is_there(pid) and client.inspect("k").fencing_token == token


@pytest.mark.timed
def test_a_redis_that_stays_away_ends_the_command(redis_server):
    with Daemon(redis_server.url, "--no-grace", "--max-lease=2s") as daemon:
        with start_holdfast(daemon.address, "run", "k", "--lease=2s", "--", "bash", "-c", STUBBORN) as ran:
            pid = pid_of(ran)
            broken = boot_now()
            redis_server.kill()
            ran.out.wait_for("TERM", 4)
            assert process_ends(pid, broken + 2.5 - boot_now())
            assert ran.wait(5) == 125


@pytest.mark.timed
@pytest.mark.parametrize("on_lost", ["term", "kill"])
def test_a_command_outlives_many_leases_while_the_daemon_lives(daemon, client, on_lost):
    with start_holdfast(daemon.address, "run", "k", "--lease=1s", f"--on-lost={on_lost}", "--", "bash", "-c", STUBBORN) as ran:
        pid = pid_of(ran)
        token = client.inspect("k").fencing_token
        boot_to(boot_now() + 3)
        assert is_there(pid) and client.inspect("k").fencing_token == token
    until(lambda: not is_there(pid), 3, "the command ends with its command line")
