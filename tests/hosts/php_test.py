# SPDX-License-Identifier: Apache-2.0
"""PHP-FPM workers, with the class from examples/php, share a counter with a gRPC client."""

import os
import signal
import subprocess
from contextlib import ExitStack, closing

import pytest

from framework.cli import holdfast
from framework.http_api import Api
from framework.waiting import until
from harness import TIMEOUT, Callers, Counter, Instance, status

pytestmark = pytest.mark.skipif("php" not in os.environ["HOSTS"].split(), reason="HOSTS leaves out php")


class GrpcClient:
    """Increments the counter under `holdfast run`."""

    name = "grpc"

    def __init__(self, api: Api, counter: Counter) -> None:
        self._address, self._url = api.daemon.address, f"{counter.url}/{self.name}"

    def call(self) -> int:
        work = 'value=$(curl -fsS "$0") && curl -fsS -X POST "$0?value=$((value + 1))&token=$HOLDFAST_TOKEN"'
        run: subprocess.CompletedProcess[str] = holdfast(
            self._address, "run", "--wait=25s", "counter", "--", "sh", "-c", work, self._url, env={"no_proxy": "*"})
        return run.returncode


@pytest.fixture(params=["127.0.0.1:0", "unix://{}/http"], ids=["tcp", "unix"])
def api(request: pytest.FixtureRequest, stack: ExitStack, folder: str) -> Api:
    return Api.start(stack, f"memory:{folder}/state", f"--http={request.param.format(folder)}")


@pytest.fixture
def php(stack: ExitStack, folder: str, api: Api, counter: Counter) -> Instance:
    instance = stack.enter_context(closing(Instance("php/fpm", "php", counter, {"FOLDER": folder, "HOLDFAST_URL": api.url})))
    instance.await_ready()
    return instance


def test_no_update_is_lost_while_holders_and_waiters_are_killed(php: Instance, api: Api, counter: Counter) -> None:
    grpc = GrpcClient(api, counter)
    for _ in range(3):
        with counter.stalling(php) as request:
            workers, clients = Callers(php), Callers(grpc)
            api.wait_queue("counter", 6)
            lock = api.lock("counter")
            waiter = next(one for one in lock["waiters"] if not one["client"]["name"])
            for worker in (waiter, *lock["holders"]):
                assert os.getpgid(worker["client"]["pid"]) == php.program.pid
                os.kill(worker["client"]["pid"], signal.SIGKILL)
            until(lambda held=lock: api.lock("counter")["fencing_token"] != held["fencing_token"], 10, "the key is free before its lease ends")
        assert status(request) == 502
        counter.await_writes(php, grpc, count=10)
        assert (workers.finish(), clients.finish()) == ({200, 502}, {0})
    assert counter.lost_updates == 0 and counter.tokens == sorted(set(counter.tokens))


def test_a_worker_that_outlives_a_fatal_error_releases(php: Instance, api: Api) -> None:
    assert php.call("POST", "/fatal") == 500
    api.wait_free("counter")


def test_a_worker_notices_a_loss_before_it_writes(php: Instance, api: Api, counter: Counter) -> None:
    with counter.stalling(php) as request:
        assert holdfast(api.daemon.address, "force-release", "counter", within=TIMEOUT).returncode == 0
    assert (status(request), counter.tokens) == (500, [])
    api.wait_free("counter")
