# SPDX-License-Identifier: Apache-2.0
"""Each alert is quiet at first, and fires when its condition is caused."""

import re
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from framework.access import Caller, PolicyFile, refusal, rule
from framework.admin_http import ADMIN, fetch
from framework.certificates import Authority, put
from framework.cli import holdfast
from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.raw_session import RawSession
from framework.redis_server import redis_servers, store_url
from framework.waiting import boot_now, boot_to, until
from prometheus_server import MONITORING, RULES, Prometheus


def pause(process, seconds):
    process.stop()
    boot_to(boot_now() + seconds)
    process.go_on()


def time_out_acquires(system):
    system.session.acquire("k")
    for _ in range(10):
        system.session.try_acquire("k", wait=0.05)


def wait_behind_a_holder(system):
    system.session.acquire("k")
    system.session.begin_acquire("k", wait=120)


def stall_the_store_at_a_renewal(system):
    system.session.acquire("k", lease=6)
    pause(system.redis, 3.5)


def install_an_expiring_certificate(system):
    for source, target in zip(system.authority.issue("expiring", days=2), system.tls_files, strict=True):
        put(source, target)


def crash_another_daemon(system):
    with Daemon(system.redis.url, "--no-grace") as other, RawSession(other.address) as session:
        session.acquire("k")
        until(lambda: '"holds":1' in holdfast(system.daemon.address, "--json", "daemons").stdout, 10, "its heartbeat has the lock")
        other.kill()


def revoke_a_lock(system):
    system.session.acquire("k")
    system.policy.rules = [rule("anonymous", "acquire", prefix="other/")]
    system.policy.write()


def present_an_unknown_token(system):
    with Caller(system.daemon.address, "stranger") as caller:
        assert refusal(caller.acquire, "k")


CAUSES = {
    "HoldfastDown": lambda system: system.daemon.kill(),
    "HoldfastStoreDown": lambda system: system.redis.kill(),
    "HoldfastGracePeriod": lambda system: system.redis.restart(),
    "HoldfastAcquireSuccessRateLow": time_out_acquires,
    "HoldfastLongWaits": wait_behind_a_holder,
    "HoldfastLateRenewals": stall_the_store_at_a_renewal,
    "HoldfastLocksLost": lambda system: system.session.acquire("k", max_hold=0.3),
    "HoldfastLocksLostAtExit": crash_another_daemon,
    "HoldfastLocksRevoked": revoke_a_lock,
    "HoldfastAccessDenied": present_an_unknown_token,
    "HoldfastInvalidFile": lambda system: system.policy.write("rulez: []"),
    "HoldfastLongHold": lambda system: system.session.acquire("k"),
    "HoldfastEventLoopLag": lambda system: pause(system.daemon.program, 2),
    "HoldfastCertificateExpiring": install_an_expiring_certificate,
}


@pytest.fixture
def system(folder, redis_server):
    authority = Authority(folder)
    tls_files = authority.issue("daemon")
    policy = PolicyFile(folder, {}, [rule("anonymous", "acquire"), {"identity": "anonymous", "allow": "admin"}])
    with Daemon(redis_server.url, ADMIN, "--no-grace", policy.option, f"--tls-cert={tls_files[0]}", f"--tls-key={tls_files[1]}",
                listen=f"unix://{folder}/holdfast.sock") as daemon, RawSession(daemon.address) as session:
        yield SimpleNamespace(daemon=daemon, redis=redis_server, session=session, authority=authority, tls_files=tls_files,
                              policy=policy)


def test_each_alert_has_a_cause_a_unit_test_and_a_runbook_section():
    alerts = set(re.findall(r"- alert: (\w+)", RULES))
    assert {*CAUSES, "HoldfastJobOverdue", "HoldfastStoreMemberDown", "HoldfastEtcdNearlyFull"} == alerts
    assert set(re.findall(r"- alertname: (\w+)", (MONITORING / "alerts_test.yaml").read_text())) == alerts
    assert set(re.findall(r"^## (\w+)", (MONITORING / "../../docs/runbook.md").read_text(), re.MULTILINE)) == alerts
    assert set(re.findall(r"runbook.md#(\w+)", RULES)) == {alert.lower() for alert in alerts}


@pytest.mark.parametrize("alert", CAUSES)
def test_the_alert_fires(alert, system, folder):
    with Prometheus(folder, system.daemon) as prometheus:
        assert alert not in prometheus.firing()
        CAUSES[alert](system)
        until(lambda: alert in prometheus.firing(), 40, f"{alert} fires")


def test_a_job_alerts_until_it_succeeds(folder):
    with Daemon(f"memory:{folder}/state", ADMIN, "--monitor-job=default:report=8s") as daemon, Prometheus(folder, daemon) as prometheus:
        assert holdfast(daemon.address, "run", "report", "--", "false").returncode == 1
        until(lambda: "HoldfastJobOverdue" in prometheus.firing(), 40, "the alert fires")
        assert holdfast(daemon.address, "run", "report", "--", "true").returncode == 0
        until(lambda: "HoldfastJobOverdue" not in prometheus.firing(), 40, "the alert ends")


def test_a_dead_redlock_server_alerts(folder):
    with ExitStack() as stack:
        servers = redis_servers(stack, folder, 3)
        daemon = stack.enter_context(Daemon(store_url(servers), ADMIN, "--no-grace"))
        prometheus = stack.enter_context(Prometheus(folder, daemon))
        assert "HoldfastStoreMemberDown" not in prometheus.firing()
        servers[1].kill()
        until(lambda: "HoldfastStoreMemberDown" in prometheus.firing(), 40, "the alert fires")
        assert [alert["member"] for alert in prometheus.alerts() if "member" in alert] == [servers[1].url]


def test_etcd_alerts_while_it_still_grants(folder, monkeypatch):
    def size():
        metrics = fetch(f"http://127.0.0.1:{etcd.members[0]}/metrics").text
        return float(re.search(r"^etcd_mvcc_db_total_size_in_bytes (.+)", metrics, re.MULTILINE)[1])

    quota = 4 << 20
    monkeypatch.setenv("ETCD_QUOTA_BACKEND_BYTES", str(quota))
    monkeypatch.setenv("ETCD_BACKEND_BATCH_LIMIT", "1")  # so that each write shows in the size at once
    with EtcdGroup(folder) as etcd, Daemon(etcd.url, ADMIN) as daemon, \
            Prometheus(folder, daemon, others=[f"127.0.0.1:{etcd.members[0]}"]) as prometheus:
        assert "HoldfastEtcdNearlyFull" not in prometheus.firing()
        for _ in range(1000):
            if size() > 0.8 * quota:
                break
            etcd.put({"filler": bytes(32 << 10)})
        until(lambda: "HoldfastEtcdNearlyFull" in prometheus.firing(), 40, "the alert fires")
        with RawSession(daemon.address) as session:
            session.acquire("k")
