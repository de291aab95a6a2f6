# SPDX-License-Identifier: Apache-2.0
"""`holdfast acquire`, `hold` and `release` when the response to their request is lost."""

import signal
from contextlib import closing

import pytest

from framework.daemon import Daemon
from framework.jobs import Jobs
from framework.relay import Relay
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

KEY = "contended"
HOLD = f"holdfast hold {KEY} --state-file=state --max-hold=2m --lease=60s"
ACQUIRE = f"holdfast acquire {KEY} --lease=60s"
SOON = 30  # seconds, so that the end of a lease cannot pass for a retry or an undo


@pytest.fixture
def store(redis_server):
    return redis_server.url


@pytest.fixture
def lossy(stack, folder, store):
    """A relay to a daemon of its own. It loses the responses from the first request for KEY on, on that connection."""
    behind = stack.enter_context(Daemon(store, "--no-grace", listen=f"unix://{folder}/behind.sock"))
    armed = [True]

    def on_request(data):
        if KEY.encode() in data and armed:
            armed.clear()
            relay.lose_answers()
        return data

    relay = stack.enter_context(closing(Relay(f"{folder}/lossy.sock", behind.address.removeprefix("unix://"), on_request)))
    return relay


def hold_counts(client: UnaryClient, key=KEY):
    return [holder.hold_count for holder in client.inspect(key).holders]


@pytest.mark.parametrize("command", [ACQUIRE, f"{ACQUIRE} --permits=2", f"{ACQUIRE} --owner=an-owner-nobody-guesses --wait=forever",
                                     f"{ACQUIRE} --key=other --wait=10m", f"{HOLD} --wait=10m", f"{HOLD} --key=other --permits=2"])
def test_a_retry_at_another_daemon_gets_the_first_hold(tmp_path, lossy, daemon, client, command):
    with Jobs(tmp_path, f"unix://{lossy.path},{daemon.address}") as jobs:
        job = jobs.start(command)
        keys = [KEY, "other"] if "other" in command else [KEY]
        until(lambda: all(hold_counts(client, key) for key in keys), TIMEOUT, "the first request is granted")
        lossy.cut()
        assert job.wait(SOON) == 0, job.err.text()
        assert [hold_counts(client, key) for key in keys] == [[1]] * len(keys)
        if "hold" in command.split():
            assert jobs.run("holdfast release --state-file=state")[0] == 0 and client.inspect(KEY).free


@pytest.mark.parametrize("command", [ACQUIRE, f"{ACQUIRE} --key=other", HOLD])
def test_an_interrupted_acquire_is_undone(tmp_path, lossy, client, command):
    with Jobs(tmp_path, f"unix://{lossy.path}") as jobs:
        job = jobs.start(f"exec {command} --wait=10m")
        until(lambda: hold_counts(client), TIMEOUT, "the request is granted")
        job.signal(signal.SIGTERM)
        assert job.wait() == -signal.SIGTERM
        until(lambda: client.inspect(KEY).free and client.inspect("other").free, SOON, "the grant is released")


def test_a_failed_acquire_is_undone(tmp_path, lossy, client):
    with Jobs(tmp_path, f"unix://{lossy.path}") as jobs:
        job = jobs.start(ACQUIRE)
        until(lambda: hold_counts(client), TIMEOUT, "the request is granted")
        lossy.cut()
        assert job.wait() == 69 and client.inspect(KEY).free


def test_a_repeated_release_that_finds_the_lock_gone_reports_no_loss(tmp_path, lossy, daemon, client):
    grant = client.acquire(KEY, lease=60)
    with Jobs(tmp_path, f"unix://{lossy.path},{daemon.address}") as jobs:
        job = jobs.start(f"holdfast release {KEY} --owner={grant.owner} --hold-id={grant.hold_id}")
        client.wait_free(KEY, SOON)
        lossy.cut()
        assert job.wait() == 69 and "unknown whether" in job.err.wait_end()
