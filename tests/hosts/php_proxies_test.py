# SPDX-License-Identifier: Apache-2.0
"""PHP-FPM workers and two daemons, with the configurations of deploy/proxies between them."""

import http.client
import itertools
import os
import pathlib
import re
import signal
import statistics
import subprocess
from contextlib import ExitStack, closing, suppress

import pytest

from framework.admin_http import ADMIN, Metrics
from framework.certificates import Authority
from framework.http_api import Api
from framework.ports import free_ports
from framework.process import Program
from framework.redis_server import RedisServer
from framework.waiting import boot_now, boot_to, until
from harness import HERE, TIMEOUT, Callers, Counter, Instance

pytestmark = pytest.mark.skipif("php" not in os.environ["HOSTS"].split(), reason="HOSTS leaves out php")

EXAMPLES = HERE.parents[1] / "examples"


class Proxy(Api):
    """The shipped configuration with other addresses. A single daemon stands for both. `edit` is a pattern and its replacement."""

    def __init__(self, stack: ExitStack, kind: str, folder: str, apis: list[Api], edit: tuple[str, str] | None = None) -> None:
        super().__init__(stack, apis[0].daemon)
        self._address = f"127.0.0.1:{free_ports(1)[0]}"
        self.folder = pathlib.Path(folder, self._address.rpartition(":")[2])
        self.folder.mkdir()
        (shipped,) = (HERE.parents[1] / "deploy/proxies").glob(f"{kind}.*")
        text = shipped.read_text().replace("127.0.0.1:7422", self._address)
        for name, api in (("holdfastd-1", apis[0]), ("holdfastd-2", apis[-1])):
            text = text.replace(f"{name}:7422", api.url.removeprefix("http://"))
        if edit:
            text, count = re.subn(*edit, text)
            assert count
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


def jobs_per_second(php: Instance, counter: Counter) -> float:
    began, before, callers = boot_now(), counter.writes[php.name], Callers(php, php)
    counter.await_writes(php, count=60)
    assert callers.finish() == {200}
    return (counter.writes[php.name] - before) / (boot_now() - began)


@pytest.mark.parametrize("hashed", [True, False], ids=["hashed", "round-robin"])
def test_two_daemons_do_about_as_many_jobs_as_one(stack: ExitStack, kind: str, folder: str, apis: list[Api], counter: Counter, hashed: bool) -> None:
    edit = None if hashed else (r"hash \$http_holdfast_route;|balance hdr\(Holdfast-Route\)", "")
    setups = [workers_behind(stack, Proxy(stack, kind, folder, apis[:count], edit), counter, str(count)) for count in (1, 2)]
    # Short turns in both orders meet the same load on the machine, and the median ignores its bursts.
    # Further rounds remove noise, but not a real slowdown.
    rates, ratios = [], []
    while len(ratios) < 9 or (hashed and statistics.median(ratios) < 0.8 and len(ratios) < 60):
        one, two, two_again, one_again = (jobs_per_second(php, counter) for php in setups + setups[::-1])
        rates.append((one + one_again) / 2)
        ratios.append((two + two_again) / (one + one_again))
    ratio = statistics.median(ratios)
    print(f"{kind}: {statistics.median(rates):.0f} jobs/s with one daemon, ratio {ratio:.2f} with two, in {len(ratios)} rounds")
    assert counter.lost_updates == 0
    if hashed:  # round robin is only measured: it can send most acquires to one daemon, and most releases to the other
        assert Metrics(apis[1].daemon)("holdfast_acquires_total") > counter.writes["2"] / 4, "both daemons serve"
        assert ratio >= 0.8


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


def job(stack: ExitStack, language: str, code: str, **env: str) -> Program:
    command = {"php": ["php", "-r", f"require '{EXAMPLES}/php/Hold.php'; {code}"],
               "ruby": ["ruby", "-r", EXAMPLES / "ruby/holdfast.rb", "-e", f"$stdout.sync = true; {code}"]}[language]
    return stack.enter_context(Program(command, env=env, stdin=subprocess.PIPE))


def test_the_exit_of_a_forked_child_leaves_a_tls_hold_open(stack: ExitStack, folder: str, apis: list[Api]) -> None:
    authority, pem, port = Authority(folder), pathlib.Path(folder, "proxy.pem"), free_ports(1)[0]
    pem.write_text("".join(pathlib.Path(file).read_text() for file in authority.issue("proxy", "IP:127.0.0.1")))
    Proxy(stack, "haproxy", folder, apis, ("    bind .*", rf"\g<0>\n    bind 127.0.0.1:{port} ssl crt {pem}"))
    codes = {"php": """$hold = Holdfast\\Hold::acquire('php', fields: ['lease' => '6s']); pcntl_fork() or exit; pcntl_wait($status);
                sleep(8); var_export($hold->release());""",
             "ruby": "p(Holdfast.with_lock('ruby', lease: '6s') { Process.wait(fork {}); sleep 8; true })"}
    jobs = [job(stack, *one, HOLDFAST_URL=f"https://127.0.0.1:{port}", HOLDFAST_TLS_CA=authority.file) for one in codes.items()]
    assert [one.out.wait_end(TIMEOUT).strip() for one in jobs] == ["true"] * 2


def test_a_hold_outlasts_a_pause_of_its_daemon(stack: ExitStack, apis: list[Api]) -> None:
    codes = {"php": """$hold = Holdfast\\Hold::acquire('php', 0); echo "working\\n"; fgets(STDIN); var_export($hold->release());""",
             "ruby": "p(Holdfast.with_lock('ruby', wait: 0) { puts 'working'; $stdin.gets; true })"}
    jobs = [job(stack, *one, HOLDFAST_URL=apis[0].url) for one in codes.items()]
    for one in jobs:
        one.out.wait_for("working", TIMEOUT)
    paused = boot_now()
    apis[0].daemon.program.signal(signal.SIGSTOP)
    boot_to(paused + 11)  # beyond the timeout for a response
    apis[0].daemon.program.signal(signal.SIGCONT)
    boot_to(paused + 31)  # beyond the first lease
    for one in jobs:
        one.process.stdin.close()
    assert [one.out.wait_end(TIMEOUT).split() for one in jobs] == [["working", "true"]] * 2


def test_a_frozen_daemon_gets_no_requests(stack: ExitStack, kind: str, folder: str, apis: list[Api]) -> None:
    proxy = Proxy(stack, kind, folder, apis)
    apis[0].daemon.program.signal(signal.SIGSTOP)
    stack.callback(apis[0].daemon.program.signal, signal.SIGCONT)
    if kind == "haproxy":
        boot_to(boot_now() + 6)  # twice what its checks need
    calls = [proxy.begin("hold", {"Holdfast-Route": f"route-{number}"}, key=f"k{number}") for number in range(12)]
    assert [proxy.release(call.wait()) for call in calls] == [(200, None)] * 12


def test_a_daemon_names_the_cause_when_none_is_healthy(stack: ExitStack, kind: str, folder: str) -> None:
    with RedisServer(folder) as redis:
        api = Api.start(stack, redis.url, "--behind-proxy")
        proxy = Proxy(stack, kind, folder, [api])
    until(lambda: api.send("health", None).wait().response.status == 503, TIMEOUT, "the daemon misses its store")
    assert proxy.post("acquire", key="k").outcome == (503, "STORE_UNREACHABLE")
