# SPDX-License-Identifier: Apache-2.0
"""holdfast run in a restart or with a broken connection: the command outlives its daemon, and never its lock."""

import os
import signal
import stat
from contextlib import ExitStack, closing, contextmanager

import pytest

from framework.cli import holdfast, start_holdfast
from framework.daemon import Daemon
from framework.preload import preload
from framework.process import is_there
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, process_ends, stays, until

# Says its pid, ends with 7 when it is told to, and says when it is stopped.
WORK = "trap 'echo TERM' TERM; trap 'kill $!; exit 7' USR1; echo pid $$; while :; do sleep 60 & wait $!; done"
GRACE = "--reconnect-grace=15s"


def pid_of(ran):
    return int(ran.out.wait_for("pid ").split()[1])


@contextmanager
def delaying(guard):
    """Keeps its pipes open, so that it does not notice the end of its run. The kernel would continue a stopped orphan."""
    with ExitStack() as stack:
        for entry in os.scandir(f"/proc/{guard}/fd"):
            if int(entry.name) > 2 and stat.S_ISFIFO(entry.stat().st_mode):
                stack.callback(os.close, os.open(entry.path, os.O_WRONLY))
        yield


def ends_well(ran):
    """The command is there, ends by itself, and so does the run."""
    assert "TERM" not in ran.out.text()
    ran.signal(signal.SIGUSR1)
    assert ran.wait(10) == 7, ran.err.text()


@pytest.mark.parametrize(("number", "flags"), [(signal.SIGKILL, [GRACE]), (signal.SIGKILL, []), (signal.SIGTERM, [GRACE]),
                                               (signal.SIGTERM, []), (signal.SIGTERM, ["--release-on-disconnect"])])
def test_the_command_runs_on_and_keeps_its_lock_while_the_daemon_is_restarted(store, number, flags):
    with Daemon(store, "--no-grace") as daemon:
        with start_holdfast(daemon.address, "run", "k", *flags, "--", "bash", "-c", WORK) as ran:
            pid = pid_of(ran)
            with UnaryClient(daemon.address) as client:
                token = client.inspect("k").fencing_token
            for times in (1, 2):
                said = len(ran.err.all())
                daemon.program.signal(number)
                daemon.program.wait(5)
                assert "the lock stays valid for another" in ran.err.wait_for("disconnected from the daemon", TIMEOUT, said)
                daemon.start()
                ran.err.wait_for("reconnected to a daemon", 5, said)
            with UnaryClient(daemon.address) as client:
                assert client.inspect("k").fencing_token == token and is_there(pid)
                assert outcome(client.try_acquire("k")) == "BUSY"
                ends_well(ran)
                assert client.inspect("k").free


def test_a_run_without_a_grace_that_has_moved_is_freed_at_once_when_it_is_killed(memory):
    with Daemon(memory) as daemon, start_holdfast(daemon.address, "run", "k", "--", "bash", "-c", WORK) as ran:
        pid_of(ran)
        daemon.program.signal(signal.SIGTERM)
        daemon.program.wait(5)
        daemon.start()
        ran.err.wait_for("reconnected to a daemon", 5)
        with UnaryClient(daemon.address) as client:
            stays(lambda: not client.inspect("k").free, 0.5, "the resume is confirmed, and the lock is held")
            ran.kill()
            client.wait_free("k", 5)


@pytest.mark.timed
@pytest.mark.parametrize("listen", ["unix://{}/direct", "127.0.0.1:0"])
@pytest.mark.parametrize("restarts", [0, 2])
def test_a_killed_run_keeps_its_key_until_its_guard_has_ended_the_command(memory, folder, listen, restarts):
    with Daemon(memory, listen=listen.format(folder)) as daemon, \
            start_holdfast(daemon.address, "run", "k", "--", "bash", "-c", f"echo guard $PPID; {WORK}") as ran:
        pid, guard = pid_of(ran), int(ran.out.wait_for("guard ").split()[1])
        for _ in range(restarts):
            said = len(ran.err.all())
            daemon.restart()
            ran.err.wait_for("reconnected to a daemon", 5, said)
        with UnaryClient(daemon.address) as client:
            with delaying(guard):
                ran.signal(signal.SIGKILL)
                stays(lambda: is_there(pid) and not client.inspect("k").free, 1, "the command runs under its lock")
            client.wait_free("k", 2)
            assert not is_there(pid)


def test_a_run_that_has_moved_by_a_probe_keeps_its_key_until_its_guard_has_ended_the_command(stack, redis_server, folder):
    link = stack.enter_context(closing(Relay(f"{folder}/link.sock", redis_server.socket)))
    first, second = (stack.enter_context(Daemon(url, "--no-grace")) for url in (f"redis+unix://{link.path}", redis_server.url))
    ran = stack.enter_context(
        start_holdfast(f"{first.address},{second.address}", "run", "k", "--", "bash", "-c", f"echo guard $PPID; {WORK}"))
    pid, guard = pid_of(ran), int(ran.out.wait_for("guard ").split()[1])
    link.refusing = True
    link.cut()
    ran.err.wait_for("reconnected to a daemon")
    with UnaryClient(second.address) as client:
        with delaying(guard):
            ran.signal(signal.SIGKILL)
            stays(lambda: is_there(pid) and not client.inspect("k").free, 1, "the command runs under its lock")
        client.wait_free("k", 5)
        assert not is_there(pid)


def test_the_command_outlasts_twelve_seconds_without_a_daemon(memory):
    """The worst phase for rare pings: the first is just before a renewal, and the crash just before the second."""
    with Daemon(memory) as daemon, UnaryClient(daemon.address) as client:
        gate = client.acquire("k")
        with start_holdfast(daemon.address, "run", "k", "--wait=30s", "--", "bash", "-c", WORK) as ran:
            client.wait_queue("k", 1)
            stays(lambda: not ran.out.all(), 1.5, "it waits")
            client.release(gate)
            pid_of(ran)
            stays(lambda: "TERM" not in ran.out.text(), 17, "the command runs")
            daemon.kill()
            stays(lambda: "TERM" not in ran.out.text(), 12, "the command runs without a daemon")
            daemon.start()
            ran.err.wait_for("reconnected to a daemon", 5)
            ends_well(ran)


def test_a_cut_connection_keeps_the_command_and_its_lock(memory, folder):
    with Daemon(memory, listen=f"unix://{folder}/holdfast.sock") as daemon, UnaryClient(daemon.address) as client, \
            closing(Relay(f"{folder}/link.sock", f"{folder}/holdfast.sock")) as link, \
            start_holdfast(f"unix://{link.path}", "run", "k", "--", "bash", "-c", WORK) as ran:
        pid_of(ran)
        link.cut()
        ran.err.wait_for("reconnected to a daemon", 5)
        assert outcome(client.try_acquire("k")) == "BUSY"
        ends_well(ran)
        assert client.inspect("k").free


def test_a_resume_on_another_store_says_so(memory, folder):
    with Daemon(memory) as daemon, start_holdfast(daemon.address, "run", "k", "--on-lost=kill", "--", "bash", "-c", WORK) as ran:
        pid_of(ran)
        daemon.kill()
        with Daemon(f"memory:{folder}/other", listen=daemon.address):
            assert ran.wait(10) == 125 and "another store" in ran.err.wait_end()


def test_a_host_name_leads_past_its_frozen_daemon(redis_server, folder):
    env = {**preload(folder, "two_addresses_shim"), "GRPC_DNS_RESOLVER": "native"}
    with Daemon(redis_server.url, "--no-grace") as first:
        port = first.address.rpartition(":")[2]
        with Daemon(redis_server.url, "--no-grace", listen=f"127.0.0.2:{port}"), \
                start_holdfast(f"localhost:{port}", "run", "k", "--", "bash", "-c", WORK, env=env) as ran:
            pid_of(ran)
            first.program.stop()
            ran.err.wait_for("reconnected to a daemon", 15)
            ends_well(ran)
            assert holdfast(f"localhost:{port}", "inspect", "k", env=env).returncode == 0


@pytest.mark.timed
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_a_run_without_a_grace_stops_its_command_in_time_if_no_daemon_returns(memory, number):
    with Daemon(memory) as daemon, start_holdfast(daemon.address, "run", "k", "--lease=4s", "--", "bash", "-c", WORK) as ran:
        pid = pid_of(ran)
        daemon.program.signal(number)
        daemon.program.wait(5)
        assert process_ends(pid, 4), "it outlives the lock"
        assert ran.wait(8) == 125


@pytest.mark.parametrize("flags", [[], [GRACE]])
def test_two_never_run_at_once_however_often_the_daemon_is_killed(store, folder, flags):
    log, never = f"{folder}/serial", f"{folder}/never"
    os.mkfifo(never)
    work = f'echo "in $HOLDFAST_TOKEN" >>{log}; read -t 0.3 _ <>{never}; echo "out $HOLDFAST_TOKEN" >>{log}'
    with Daemon(store, "--no-grace") as daemon:
        with UnaryClient(daemon.address) as client:
            gate = client.acquire("k")
            runs = [start_holdfast(daemon.address, "run", "k", *flags, "--wait=60s", "--", "bash", "-c", work) for _ in range(8)]
            client.wait_queue("k", 8)
            client.release(gate)
        for count in (1, 4, 6, 9, 13):
            until(lambda: os.path.exists(log) and len(open(log).readlines()) >= count, TIMEOUT, f"{count} lines")
            daemon.restart()
        assert [ran.wait(30) for ran in runs] == [0] * 8
    words = [line.split() for line in open(log)]
    tokens = [int(token) for word, token in words if word == "in"]
    assert [word for word, _ in words] == ["in", "out"] * 8 and tokens == sorted(set(tokens))


@pytest.mark.timed
@pytest.mark.parametrize("mode", ["--shared", "--permits=2"])
def test_each_mode_and_several_keys_are_kept_and_waited_for(redis_server, mode):
    with Daemon(redis_server.url, "--no-grace") as daemon, UnaryClient(daemon.address) as client:
        with start_holdfast(daemon.address, "run", "a", "--key=b", mode, GRACE, "--", "bash", "-c", WORK) as ran:
            pid_of(ran)
            held = client.acquire("c", lease=30)
            with start_holdfast(daemon.address, "run", "b", "--key=c", mode, GRACE, "--wait=30s", "--", "true") as waiter:
                client.wait_queue("c", 1)
                daemon.restart()
                for each in (ran, waiter):
                    each.err.wait_for("reconnected to a daemon", 5)
                with UnaryClient(daemon.address) as again:
                    assert [outcome(again.try_acquire(key)) for key in ("a", "b")] == ["BUSY"] * 2
                    again.wait_queue("c", 1)
                    again.release(held)
                    assert waiter.wait(5) == 0, waiter.err.text()
                    ends_well(ran)
                    again.wait_free("a", 2)
                    again.wait_free("b", 2)


def test_the_command_goes_on_at_another_daemon_while_its_own_still_drains(redis_server, folder):
    sockets = [f"{folder}/first.sock", f"{folder}/second.sock"]
    first, second = (Daemon(redis_server.url, "--no-grace", listen=f"unix://{path}") for path in sockets)
    with first, second, closing(Relay(f"{folder}/service.sock", sockets[0])) as service:
        with start_holdfast(f"unix://{service.path}", "run", "k", GRACE, "--", "bash", "-c", WORK) as ran, \
                RawSession(first.address) as other:
            pid_of(ran)
            hold = other.acquire("other")
            service.lead_to(sockets[1])
            first.program.signal(signal.SIGTERM)
            ran.err.wait_for("reconnected to a daemon", 5)
            assert first.program.process.poll() is None and hold.is_valid()
            ends_well(ran)
            with UnaryClient(second.address) as client:
                assert client.inspect("k").free


@pytest.mark.timed
@pytest.mark.parametrize("on_lost", ["term", "kill"])
def test_a_daemon_that_stays_away_ends_the_command_before_its_lock_ends(memory, folder, on_lost):
    with Daemon(memory, listen=f"unix://{folder}/holdfast.sock") as daemon:
        lease = 4
        with start_holdfast(daemon.address, "run", "k", f"--lease={lease}s", GRACE, f"--on-lost={on_lost}", "--", "bash",
                            "-c", WORK) as ran:
            pid = pid_of(ran)
            killed = boot_now()
            daemon.kill()
            stays(lambda: is_there(pid) and "TERM" not in ran.out.text(), lease / 3, "the lock is valid meanwhile")
            assert process_ends(pid, killed + lease - boot_now()), "it outlives the lock"
            assert ran.wait(8) == 125
            assert ("TERM" in ran.out.wait_end()) == (on_lost == "term")
            assert "lost the lock k" in ran.err.wait_end()


@pytest.mark.timed
def test_a_lock_ends_with_its_session_where_the_lease_is_longer(memory, folder):
    with Daemon(memory, listen=f"unix://{folder}/holdfast.sock") as daemon:
        with start_holdfast(daemon.address, "run", "k", "--reconnect-grace=2s", "--on-lost=continue", "--", "bash", "-c",
                            WORK) as ran:
            pid = pid_of(ran)
            killed = boot_now()
            daemon.kill()
            ran.err.wait_for("continues without it", 11)
            assert boot_now() - killed < 10, "the longer of ttl and grace"
            assert is_there(pid)
            ran.signal(signal.SIGUSR1)
            assert ran.wait(10) == 7


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_who_waits_in_line_waits_on_while_the_daemon_is_restarted(store, number):
    with Daemon(store, "--no-grace") as daemon:
        with start_holdfast(daemon.address, "run", "k", GRACE, "--", "bash", "-c", WORK) as holder:
            pid_of(holder)
            with start_holdfast(daemon.address, "run", "k", GRACE, "--wait=30s", "--", "echo", "my turn") as waiter:
                with UnaryClient(daemon.address) as client:
                    client.wait_queue("k", 1)
                daemon.program.signal(number)
                daemon.program.wait(5)
                daemon.start()
                for ran in (holder, waiter):
                    ran.err.wait_for("reconnected to a daemon", 5)
                with UnaryClient(daemon.address) as client:
                    client.wait_queue("k", 1)
                assert "position in the wait queue is kept" in waiter.err.text() and not waiter.out.all()
                ends_well(holder)
                assert waiter.wait(5) == 0 and waiter.out.wait_end() == "my turn"


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_who_waits_without_a_grace_asks_the_next_daemon(store, number):
    with Daemon(store, "--no-grace") as daemon:
        with UnaryClient(daemon.address) as client:
            held = client.acquire("k")
            with start_holdfast(daemon.address, "run", "k", "--wait=30s", "--", "echo", "my turn") as waiter:
                client.wait_queue("k", 1)
                daemon.program.signal(number)
                daemon.program.wait(15)
                daemon.start()
                with UnaryClient(daemon.address) as other:
                    other.wait_queue("k", 1)
                    assert not waiter.out.all()
                    other.release(held)
                assert waiter.wait(5) == 0 and waiter.out.wait_end() == "my turn"


@pytest.mark.parametrize(("flags", "says"), [([], "reconnecting"), (["--release-on-disconnect"], "no daemon responds")])
def test_who_waits_asks_the_next_daemon_behind_a_port_that_is_always_open(memory, folder, flags, says):
    """As Docker's: it takes every connection, and ends it while nobody is behind it."""
    with Daemon(memory, "--no-grace", listen=f"unix://{folder}/behind.sock") as daemon, \
            closing(Relay(f"{folder}/port.sock", f"{folder}/behind.sock")) as port:
        with UnaryClient(daemon.address) as client:
            held = client.acquire("k")
            with start_holdfast(f"unix://{port.path}", "run", "k", *flags, "--wait=30s", "--", "echo", "my turn") as waiter:
                client.wait_queue("k", 1)
                daemon.kill()
                port.cut()
                waiter.err.wait_for(says, 5)
                daemon.start()
                with UnaryClient(daemon.address) as other:
                    other.wait_queue("k", 1)
                    other.release(held)
                assert waiter.wait(5) == 0 and waiter.out.wait_end() == "my turn"


@pytest.mark.timed
def test_a_wait_does_not_begin_anew_with_the_daemon(memory):
    with Daemon(memory, "--no-grace") as daemon:
        with start_holdfast(daemon.address, "run", "k", GRACE, "--", "bash", "-c", WORK) as holder:
            pid_of(holder)
            asked = boot_now()
            with start_holdfast(daemon.address, "run", "k", GRACE, "--wait=3s", "--", "echo", "my turn") as waiter:
                with UnaryClient(daemon.address) as client:
                    client.wait_queue("k", 1)
                stays(lambda: waiter.process.poll() is None, 1.5, "it waits")
                daemon.restart()
                assert waiter.wait(10) == 124
                assert boot_now() - asked < 4.2


def test_a_connection_that_leads_nowhere_is_given_up_for_a_new_one(memory, folder):
    """A machine that died says nothing, and does not end its connections."""
    with Daemon(memory, listen=f"unix://{folder}/holdfast.sock") as daemon, \
            closing(Relay(f"{folder}/link.sock", f"{folder}/holdfast.sock")) as link:
        with start_holdfast(f"unix://{link.path}", "run", "k", GRACE, "--", "bash", "-c", WORK) as ran:
            pid_of(ran)
            link.lose_answers()
            ran.err.wait_for("reconnected to a daemon", 13)
            ends_well(ran)
            with UnaryClient(daemon.address) as client:
                assert client.inspect("k").free


@pytest.mark.parametrize("meanwhile", ["nothing", "restart"])
def test_a_release_whose_answer_was_lost_is_no_loss(memory, folder, meanwhile):
    """The run asks again; a daemon that was restarted can only say that the lock is not there."""
    with Daemon(memory, "--no-grace", listen=f"unix://{folder}/holdfast.sock") as daemon, \
            closing(Relay(f"{folder}/link.sock", f"{folder}/holdfast.sock")) as link:
        with start_holdfast(f"unix://{link.path}", "run", "k", GRACE, "--", "bash", "-c", WORK) as ran:
            pid_of(ran)
            link.cut()
            ran.err.wait_for("reconnected to a daemon", 5)
            link.lose_answers()
            ran.signal(signal.SIGUSR1)
            with UnaryClient(daemon.address) as client:
                client.wait_free("k", 5)
            if meanwhile == "restart":
                daemon.restart()
            link.cut()
            assert ran.wait(5) == 7, ran.err.text()
            said = ran.err.wait_end()
            assert "lost" not in said and "could not" not in said
            with UnaryClient(daemon.address) as client:
                assert client.inspect("k").free


def test_a_signal_while_it_waits_ends_it_and_leaves_the_line(daemon, client):
    held = client.acquire("k")
    with start_holdfast(daemon.address, "run", "k", GRACE, "--wait=30s", "--", "echo", "ran") as ran:
        client.wait_queue("k", 1)
        ran.signal(signal.SIGTERM)
        assert ran.wait(5) == -signal.SIGTERM and not ran.out.text()
        client.wait_queue("k", 0)
    client.release(held)
    assert client.inspect("k").free


def test_many_waiters_that_are_interrupted_together_all_end(memory):
    """The signal closes the session, and the thread that waits for the lock sees that as a daemon's end."""
    with Daemon(memory) as daemon, UnaryClient(daemon.address) as client, ExitStack() as stack:
        client.acquire("k", lease=60)
        command = ["run", "k", "--reconnect-grace=5m", "--wait=5m", "--", "true"]
        runs = [stack.enter_context(start_holdfast(daemon.address, *command)) for _ in range(30)]
        client.wait_queue("k", len(runs), 50)
        for ran in runs:
            ran.signal(signal.SIGTERM)
        assert {ran.wait(30) for ran in runs} == {-signal.SIGTERM}
        client.wait_queue("k", 0, 30)


@pytest.mark.timed
def test_a_killed_run_leaves_its_lock_for_the_grace_and_no_process(memory):
    with Daemon(memory) as daemon, RawSession(daemon.address) as other:
        with start_holdfast(daemon.address, "run", "k", "--reconnect-grace=11s", "--", "bash", "-c", WORK) as ran:
            pid = pid_of(ran)
            waiting = other.begin_acquire("k", wait=20)
            killed = boot_now()
            ran.kill()
            assert process_ends(pid, 1)
            assert outcome(waiting.result(15)) == "ACQUIRED"
            assert 10.9 < boot_now() - killed < 12


def test_a_grace_excludes_release_on_disconnect(daemon):
    ran = holdfast(daemon.address, "run", "k", GRACE, "--release-on-disconnect", "--", "true")
    assert ran.returncode == 64 and "--reconnect-grace and --release-on-disconnect" in ran.stderr


def test_a_grace_has_bounds(daemon):
    for grace in ("1s", "11m"):
        ran = holdfast(daemon.address, "run", "k", f"--reconnect-grace={grace}", "--", "true")
        assert ran.returncode == 64 and "--reconnect-grace" in ran.stderr
