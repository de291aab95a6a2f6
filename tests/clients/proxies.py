# SPDX-License-Identifier: Apache-2.0
"""Each library behind real nginx and HAProxy. `make test-hosts` runs this file, and `make test` does not."""

import concurrent.futures
import pathlib
import re
import signal
import socket

import pytest

from counter_test import Counter
from daemon_calls import await_free, await_waiter, state
from framework.daemon import Daemon
from framework.ports import free_ports
from framework.process import Program
from framework.waiting import until

MANUAL = (pathlib.Path(__file__).resolve().parents[2] / "docs/deploy.md").read_text()


class Proxy:
    """It has its default limits and balances between the daemons, or has the settings of the manual."""

    def __init__(self, folder, daemons, documented):
        (self.port,) = free_ports(1)
        self.address = f"127.0.0.1:{self.port}"
        section = self.section(daemons)
        if documented:
            section = re.search(rf"```{self.NAME}\n(.*?)```", MANUAL, re.DOTALL)[1]
            section = re.sub(r" :?7420", f" {self.address}", section).replace("holdfastd:7420", daemons[0].address)
        config = pathlib.Path(folder, "proxy.conf")
        config.write_text(self.config(folder, section))
        self.program = Program([f"/usr/sbin/{self.NAME}", *self.OPTIONS, str(config)])
        until(lambda: self._listens() and self._workers(), 20, f"{self.NAME} serves")

    def _listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def _workers(self):
        workers = set()
        for status in pathlib.Path("/proc").glob("[0-9]*/status"):
            try:
                if f"\nPPid:\t{self.program.pid}\n" in status.read_text():
                    workers.add(status.parent.name)
            except OSError:
                continue  # it has just ended
        return workers

    def reload(self):
        """Returns when the old workers, and so their connections, are gone."""
        old = self._workers()
        self.program.signal(self.RELOAD)
        until(lambda: not old & self._workers(), 30, "the old workers end")

    def close(self):
        self.program.signal(signal.SIGTERM)
        self.program.wait()


class Nginx(Proxy):
    NAME, OPTIONS, RELOAD = "nginx", ("-e", "stderr", "-c"), signal.SIGHUP

    def section(self, daemons):
        servers = "".join(f"server {daemon.address};" for daemon in daemons)
        return f"upstream locks {{ {servers} }} server {{ listen {self.address} http2; location / {{ grpc_pass grpc://locks; }} }}"

    def config(self, folder, section):
        paths = "".join(f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        return f"daemon off; pid {folder}/pid; worker_shutdown_timeout 2s; events {{}} http {{ access_log off; {paths}\n{section} }}"


class HAProxy(Proxy):
    NAME, OPTIONS, RELOAD = "haproxy", ("-W", "-f"), signal.SIGUSR2

    def section(self, daemons):
        servers = "".join(f"server s{number} {daemon.address} proto h2\n" for number, daemon in enumerate(daemons))
        # The timeouts are those of Debian's haproxy.cfg.
        return f"listen locks\nmode http\nbind {self.address} proto h2\ntimeout connect 5s\ntimeout client 50s\ntimeout server 50s\n{servers}"

    def config(self, _folder, section):
        return f"global\nhard-stop-after 2s\n{section}"


class HAProxyWithoutRetries(HAProxy):
    """It responds with 503 at once."""

    def section(self, daemons):
        return f"{super().section(daemons)}retries 0\n"


@pytest.mark.parametrize(("kind", "settings"), [(Nginx, "default"), (Nginx, "documented"), (HAProxy, "default"), (HAProxy, "documented"),
                                                (HAProxyWithoutRetries, "default")])
def test_error_pages_during_a_restart_lose_no_lock_and_fail_no_call(connect, stack, folder, kind, settings):
    daemon = stack.enter_context(Daemon(f"memory:{folder}/state", listen=f"127.0.0.1:{free_ports(1)[0]}"))
    proxy = kind(folder, [daemon], settings == "documented")
    stack.callback(proxy.close)
    # Many sessions, so that the error page arrives at different points in the start of a stream.
    holders = {f"k{number}": connect(proxy.address, ttl_ms=20_000) for number in range(12)}
    tokens = {key: holder.call("acquire", key)["tokens"] for key, holder in holders.items()}
    client = connect(proxy.address)
    client.call("acquire_sessionless", "old")
    observers = [client.start("observe", "e", until="elected")]

    daemon.kill()
    observers.append(connect(proxy.address).start("observe", "e", until="elected"))
    calls = [client.start("inspect", "k0"), client.start("renew", "old"), client.start("acquire_sessionless", "new"),
             client.start("campaign", "e", value="elected"), *observers]
    assert [call.result() for call in concurrent.futures.wait(calls, timeout=4).done] == []
    daemon.start()

    assert [call.result(20).get("error") for call in calls] == [None] * len(calls)
    for key, holder in holders.items():
        assert holder.call("check", key)["held"] and [state(daemon, key).fencing_token] == tokens[key]
        holder.call("release", key)
        await_free(daemon, key)


@pytest.mark.parametrize("settings", ["default", "documented"])
@pytest.mark.parametrize("kind", [Nginx, HAProxy])
def test_reloads_and_long_streams_lose_no_lock_and_no_update(connect, stack, folder, two_daemons, kind, settings):
    proxy = kind(folder, two_daemons, settings == "documented")
    stack.callback(proxy.close)
    daemon = two_daemons[0]
    leader, candidate = clients = [connect(proxy.address) for _ in range(2)]
    tokens = leader.call("campaign", "e", value="leader")["tokens"]
    elected = candidate.start("campaign", "e", value="candidate")
    await_waiter(daemon, "e")
    counter = Counter(clients)
    pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(clients)))
    stack.callback(counter.stop.set)
    running = [pool.submit(counter.work, client) for client in clients]

    for number in range(700):  # 1.4 MB on the leader's stream
        leader.call("acquire", f"{number:0500}", note="n" * 1000)
        leader.call("release", f"{number:0500}")
    for _ in range(2):
        proxy.reload()
        for client in clients:
            client.call("acquire_sessionless", "unary")
            client.call("release", "unary")

    counter.stop.set()
    for future in running:
        future.result()
    assert counter.value == sum(counter.increments.values()) > 0
    assert [state(daemon, "e").fencing_token] == tokens
    assert not elected.done()
    leader.call("release", "e")
    assert "tokens" in elected.result(20)
    await_free(daemon, "counter")
