# SPDX-License-Identifier: Apache-2.0
"""PHP-FPM workers and two daemons, with the configurations of deploy/proxies between them."""

import http.client
import itertools
import os
import pathlib
import signal
from contextlib import ExitStack, closing, suppress

import pytest

from harness import HERE, TIMEOUT, Callers, Counter, Instance
from support.admin_http import ADMIN, Metrics
from support.http_api import Api
from support.ports import free_ports
from support.process import Program
from support.redis_server import RedisServer
from support.waiting import boot_now, boot_to, until

pytestmark = pytest.mark.skipif("php" not in os.environ["HOSTS"].split(), reason="HOSTS leaves out php")


class Proxy(Api):
    """The shipped configuration with other addresses. A single daemon stands for both."""

    def __init__(self, stack: ExitStack, kind: str, folder: str, apis: list[Api]) -> None:
        super().__init__(stack, apis[0].daemon)
        self._address = f"127.0.0.1:{free_ports(1)[0]}"
        self.folder = pathlib.Path(folder, self._address.rpartition(":")[2])
        self.folder.mkdir()
        (shipped,) = (HERE.parents[1] / "deploy/proxies").glob(f"{kind}.*")
        text = shipped.read_text().replace("127.0.0.1:7422", self._address)
        for name, api in (("holdfastd-1", apis[0]), ("holdfastd-2", apis[-1])):
            text = text.replace(f"{name}:7422", api.url.removeprefix("http://"))
        file = self.folder / shipped.name
        if kind == "nginx":
            paths = "".join(f"{use}_temp_path .;" for use in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
            file.write_text(f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths}\n{text} }}")
            stack.enter_context(Program(["/usr/sbin/nginx", "-e", "stderr", "-p", self.folder, "-c", file]))
        else:
            file.write_text(f"global\n    maxconn 500\n{text}")
            stack.enter_context(Program(["/usr/sbin/haproxy", "-db", "-f", file]))
        until(self._is_healthy, TIMEOUT, f"{kind} serves")

    @property
    def url(self) -> str:
        return f"http://{self._address}"

    def _is_healthy(self) -> bool:
        with suppress(OSError), closing(http.client.HTTPConnection(self._address, timeout=TIMEOUT)) as connection:
            connection.request("GET", "/v1/health")
            return connection.getresponse().status == 200
        return False


@pytest.fixture(params=["nginx", "haproxy"])
def kind(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def apis(stack: ExitStack, folder: str) -> list[Api]:
    store = stack.enter_context(RedisServer(folder)).url
    return [Api.start(stack, store, f"--http=127.0.0.1:{port}", "--behind-proxy", ADMIN) for port in free_ports(2)]


def workers_behind(stack: ExitStack, proxy: Proxy, counter: Counter, name: str = "php") -> Instance:
    (proxy.folder / "php").mkdir()
    instance = stack.enter_context(closing(Instance("php/fpm", name, counter, {"FOLDER": str(proxy.folder / "php"), "HOLDFAST_URL": proxy.url})))
    instance.await_ready()
    return instance


def test_two_daemons_do_about_as_many_jobs_as_one(stack: ExitStack, kind: str, folder: str, apis: list[Api], counter: Counter) -> None:
    setups = [workers_behind(stack, Proxy(stack, kind, folder, apis[:count]), counter, str(count)) for count in (1, 2)]
    seconds = dict.fromkeys("12", 0.0)
    for php in (setups + setups[::-1]) * 5:  # short turns, so that both meet the same load on the machine
        began, callers = boot_now(), Callers(php, php)
        boot_to(began + 1)
        assert callers.finish() == {200}
        seconds[php.name] += boot_now() - began
    one, two = (counter.writes[name] / seconds[name] for name in "12")
    print(f"{kind}: {one:.0f} jobs/s with one daemon, {two:.0f} with two, ratio {two / one:.2f}")
    assert Metrics(apis[1].daemon)("holdfast_acquires_total") > counter.writes["2"] / 4, "both daemons serve"
    assert two >= 0.8 * one and counter.lost_updates == 0


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGKILL], ids=["term", "kill"])
def test_no_update_is_lost_while_the_daemons_restart_in_turn(stack: ExitStack, kind: str, folder: str, apis: list[Api], counter: Counter, stop: int) -> None:
    php = workers_behind(stack, Proxy(stack, kind, folder, apis), counter)
    callers = Callers(php, php)
    for api in apis * 2:
        counter.await_writes(php)
        api.daemon.program.signal(stop)
        assert api.daemon.program.wait() in (0, -signal.SIGKILL)
        counter.await_writes(php)
        api.daemon.start()
    counter.await_writes(php)
    assert callers.finish() == {200}
    assert counter.lost_updates == 0 and all(a < b for a, b in itertools.pairwise(counter.tokens))


@pytest.mark.parametrize("name", ["acquire", "hold"])
def test_a_waiter_that_has_gone_leaves_the_queue(stack: ExitStack, kind: str, folder: str, apis: list[Api], name: str) -> None:
    proxy = Proxy(stack, kind, folder, apis[:1])
    apis[0].post("acquire", key="k", lease="60s")
    waiters = [proxy.begin(name, key="k", wait="5m") for _ in range(3)]
    apis[0].wait_queue("k", 3)
    for waiter in waiters:
        waiter.close()
    until(lambda: apis[0].lock("k")["queue_length"] == 0, 20, "the waits are cancelled")


def test_a_wait_outlasts_the_default_timeouts_and_lines_arrive_at_once(stack: ExitStack, folder: str, apis: list[Api]) -> None:
    holder = apis[0].post("hold", key="k")
    waiters = [Proxy(stack, kind, folder, apis).begin("hold", key="k", mode="shared", wait="5m") for kind in ("nginx", "haproxy")]
    boot_to(boot_now() + 62)  # nginx has 60 s, and Debian's HAProxy 50 s
    apis[0].release(holder)
    assert [(waiter.wait().body["event"], waiter.line()["event"]) for waiter in waiters] == [("granted", "valid")] * 2
