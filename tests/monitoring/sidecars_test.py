# SPDX-License-Identifier: Apache-2.0
"""Three sidecars on one Redis: an alert leads to the holder's pod, and no lost lock goes unreported."""

import json
import signal
from contextlib import ExitStack
from urllib.parse import urlsplit

import grpc
import pytest

from framework.admin_http import ADMIN
from framework.channels import channel_to
from framework.cli import holdfast
from framework.daemon import Daemon
from framework.raw_session import RawSession
from framework.waiting import stays, until
from prometheus_server import Prometheus


class InPod(grpc.StreamStreamClientInterceptor):
    """Reports a host name, as the client libraries do."""

    def __init__(self, pod):
        self._metadata = [("holdfast-client-host", pod)]

    def intercept_stream_stream(self, proceed, details, requests):
        return proceed(details._replace(metadata=self._metadata), requests)


def session_in(pod, daemon, **fields):
    return RawSession(None, channel=grpc.intercept_channel(channel_to(daemon.address), InPod(pod)), **fields)


@pytest.fixture
def sidecars(folder, redis_server):
    with ExitStack() as stack:
        yield [stack.enter_context(Daemon(redis_server.url, ADMIN, "--no-grace", "--max-lease=5m", "--drain-limit=1ms",
                                          listen=f"unix://{folder}/{number}.sock")) for number in range(3)]


@pytest.fixture
def prometheus(folder, sidecars):
    with Prometheus(folder, *sidecars) as server:
        yield server


def wait_for_alert(prometheus, name, **labels):
    wanted = {"alertname": name, **labels}.items()
    return until(lambda: next((alert for alert in prometheus.alerts() if wanted <= alert.items()), None), 60, f"{name} {labels}")


def states_at(daemon):
    return [json.loads(line)["state"] for line in holdfast(daemon.address, "--json", "daemons").stdout.splitlines()]


def test_one_command_leads_from_a_long_wait_to_the_holders_pod(sidecars, prometheus):
    first, second, idle = sidecars
    with session_in("billing-7f9c", first, lease=300) as holder, session_in("reports-22ab", second) as waiter:
        holder.acquire("invoices", namespace="jobs")
        waiter.begin_acquire("invoices", namespace="jobs", wait=300)

        def follow_the_alert():
            alert = wait_for_alert(prometheus, "HoldfastLongWaits")
            (named,) = (daemon for daemon in sidecars if urlsplit(daemon.admin).netloc == alert["instance"])
            assert named is second
            listing = holdfast(named.address, f"--namespace={alert['lock_namespace']}", "ls")
            return next(line for line in listing.stdout.splitlines() if "held by" in line)

        assert "billing-7f9c" in follow_the_alert()
        first.kill()
        wait_for_alert(prometheus, "HoldfastLocksLostAtExit", reason="crashed")
        assert "dead" in states_at(idle)
        assert "billing-7f9c" in follow_the_alert()


def test_only_the_drain_that_loses_a_lock_alerts(sidecars, prometheus):
    holding, tidy, _ = sidecars
    with RawSession(tidy.address) as session:
        session.release(session.acquire("k"))
    tidy.program.signal(signal.SIGTERM)
    assert tidy.program.wait() == 0
    stays(lambda: prometheus.firing() <= {"HoldfastDown", "HoldfastEventLoopLag"}, 5, "no loss is reported")
    with RawSession(holding.address) as session:
        session.acquire("k")
        holding.program.signal(signal.SIGTERM)
        assert holding.program.wait() == 0
    wait_for_alert(prometheus, "HoldfastLocksLostAtExit", reason="drained")


def test_the_first_loss_in_a_namespace_alerts(sidecars, prometheus):
    with RawSession(sidecars[0].address) as session:
        session.acquire("k", namespace="new")
    wait_for_alert(prometheus, "HoldfastLocksLost", lock_namespace="new")
