# SPDX-License-Identifier: Apache-2.0
"""Fixtures: one driver for each language in LANGS, and fresh daemons and clients for each test."""

import contextlib
import pathlib

import pytest

from drivers import LANGUAGES, WINDOWS, Driver
from fake_daemon import FakeDaemon
from framework.daemon import Daemon
from framework.redis_server import RedisServer
from framework.relay import Relay
from holding_relay import HoldingRelay


def pytest_configure(config):
    config.addinivalue_line("markers", "rows(*starts): checks the table rows whose first cells start so; see tables_test.py")
    config.addinivalue_line("markers", "windows: also runs under Wine, which has no Unix sockets and starts a driver slowly")


@pytest.fixture(scope="session", params=LANGUAGES)
def driver(request):
    running = Driver(request.param)
    yield running
    running.close()


@pytest.fixture
def own_driver(driver, folder):
    """One that the test may kill, and whose log it can read."""
    with contextlib.closing(Driver(driver.language, pathlib.Path(folder, "driver.log"))) as running:
        yield running
    print(running.log.read_text())


@pytest.fixture
def client_certificates(driver):
    if WINDOWS and driver.language == "dotnet":
        pytest.skip("Wine cannot import an elliptic-curve key for .NET")


@pytest.fixture
def daemon(stack, folder):
    return stack.enter_context(Daemon(f"memory:{folder}/state", listen=None if WINDOWS else f"unix://{folder}/daemon"))


@pytest.fixture
def two_daemons(stack, folder):
    redis = stack.enter_context(RedisServer(folder))
    return [stack.enter_context(Daemon(redis.url, "--no-grace", "--drain-limit=2m")) for _ in range(2)]


@pytest.fixture
def fake(stack):
    """Starts a FakeDaemon."""
    return lambda *arguments, **settings: stack.enter_context(contextlib.closing(FakeDaemon(*arguments, **settings)))


@pytest.fixture
def proxy(stack, folder, daemon):
    return stack.enter_context(contextlib.closing(Relay(f"{folder}/proxy", daemon.address.removeprefix("unix://"))))


@pytest.fixture
def relay(stack, daemon):
    return stack.enter_context(contextlib.closing(HoldingRelay(daemon.address)))


@pytest.fixture
def connect(driver, stack):
    def make(*addresses, **options):
        client = driver.connect(*addresses, **options)
        stack.callback(client.call, "close")
        return client

    return make
