# SPDX-License-Identifier: Apache-2.0
"""`holdfast top`, on a terminal and in a pipe."""

import json
import re
import signal

import pytest

from framework.cli import HOLDFAST, holdfast
from framework.daemon import Daemon
from framework.terminal import Terminal
from framework.waiting import TIMEOUT

LEAVES_FULL_SCREEN = b"\x1b[?25h\x1b[?1049l"


@pytest.fixture
def daemon(memory):
    with Daemon(memory, "--no-grace") as running:
        yield running


@pytest.fixture
def top(daemon):
    with Terminal([HOLDFAST, f"--address={daemon.address}", "top", "--interval=200ms"]) as terminal:
        terminal.wait_for("0.0 grants/s")
        yield terminal


def keys_on(screen):
    return [line.split()[0] for line in screen.splitlines()[4:-1] if line]


def test_locks_waiters_rates_and_losses_appear_live(top, client, open_session):
    session = open_session(client_name="billing")
    session.acquire("a-quiet", note="pod-1")
    hold = session.acquire("b-busy", note="pod-2")
    waiter = client.begin_acquire("b-busy", wait=30)
    screen = top.wait_until(lambda text: re.search(r"b-busy +exclusive +1 .* pod-2", text) and "2 held" in text)
    assert keys_on(screen) == ["b-busy", "a-quiet"] and "1 waiting.  Daemon: 1 session" in screen
    top.type("w")
    top.wait_until(lambda text: "WAITED" in text and re.search(r"b-busy +exclusive .* grpc-python", text))
    top.type("w")
    top.type("sss")
    top.wait_until(lambda text: "sort: key" in text and keys_on(text) == ["a-quiet", "b-busy"])
    top.type("\t")
    top.wait_until(lambda text: re.search(r"open +2 +0 .* billing", text))
    top.type("\t")
    waiter.cancel()
    client.wait_queue("b-busy", 0)
    session.release(hold)
    top.wait_until(lambda text: keys_on(text) == ["a-quiet"])

    def shows_a_brief_lock(text):
        client.release(client.acquire("brief"))
        return re.search(r"brief +free +0 +[1-9]", text)

    top.wait_until(shows_a_brief_lock)
    session.acquire("overdue", feed=1)  # a max hold would race with the expiry in the store
    top.wait_for("Last loss (FEED_MISSED): overdue")


def test_scrolling_filtering_and_resizing(top, open_session):
    session = open_session()
    for call in [session.begin_acquire(f"key-{number:03}") for number in range(300)]:
        call.result(TIMEOUT)
    top.type("sss")
    top.wait_for("1-19 of 300")
    top.type("\x1b[6~\x1b[B")
    top.wait_until(lambda text: "21-39 of 300" in text and keys_on(text)[0] == "key-020")
    top.type("G")
    top.wait_for("key-299")
    top.resize(60, 10)
    top.wait_until(lambda text: keys_on(text) == [f"key-{number}" for number in range(295, 300)])
    top.type("/y-12q\x7f3\r")
    top.wait_until(lambda text: keys_on(text) == ["key-123"])
    top.resize(1, 1)
    top.type("\x1b")
    top.resize(100, 24)
    top.wait_for("of 300")


def test_users_text_stays_text(top, client):
    client.acquire("注文:42", note="\x1b]0;title\x07\x1b[2J\u009b31m" + "x" * 900)
    client.acquire("plain")
    screen = top.wait_until(lambda text: "2 held" in text and r"\x1b]0;title" in text)
    assert b"\x1b]0;" not in top.output and "\u009b".encode() not in top.output
    wide, plain = (next(line for line in screen.splitlines() if key in line) for key in ("注文", "plain"))
    assert wide.index("exclusive") + 2 == plain.index("exclusive")  # two characters take two columns each
    assert wide.endswith("~")


def test_it_outlasts_a_restart_of_the_daemon(top, daemon):
    daemon.kill()
    top.wait_for("cannot reach a daemon")
    daemon.start()
    assert holdfast(daemon.address, "acquire", "back").returncode == 0
    top.wait_until(lambda text: keys_on(text) == ["back"])


@pytest.mark.parametrize("ending", ["q", "\x03", signal.SIGTERM])
def test_it_ends_and_restores_the_terminal_while_the_daemon_stalls(top, daemon, ending):
    assert top.settings() != top.settings_at_start
    daemon.program.stop()
    if isinstance(ending, str):
        top.type(ending)
    else:
        top.process.send_signal(ending)
    top.wait_until(lambda _: top.output.endswith(LEAVES_FULL_SCREEN))
    assert top.process.wait(5) == 0
    assert top.settings() == top.settings_at_start


def test_suspending_restores_the_terminal(top):
    top.type("\x1a")
    top.wait_until(lambda _: top.output.endswith(LEAVES_FULL_SCREEN) and top.settings() == top.settings_at_start)

    def is_back(_):
        top.process.send_signal(signal.SIGCONT)
        return top.settings() != top.settings_at_start

    top.wait_until(is_back)


def test_a_pipe_gets_one_sample(daemon, client, folder):
    client.acquire("orders/1", note="pod-1")
    client.acquire("other")
    text = holdfast(daemon.address, "top", "orders/", "--interval=100ms").stdout
    assert re.search(r"^orders/1 +exclusive .* pod-1 +\S+ grpc-python\S+ \w+$", text, re.MULTILINE) and "other" not in text and "\x1b" not in text
    lines = holdfast(daemon.address, "--json", "top", "--interval=100ms").stdout.splitlines()
    assert sorted(json.loads(line)["key"] for line in lines) == ["orders/1", "other"]
    assert holdfast(f"unix://{folder}/none", "top").returncode == 69
    assert holdfast(daemon.address, "top", "--interval=0").returncode == 64
