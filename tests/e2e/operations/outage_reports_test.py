# SPDX-License-Identifier: Apache-2.0
"""What stops locking or loses a lock shows in the probes, the metrics, doctor and the audit log."""

import os
import pathlib
import signal
import time
from contextlib import ExitStack, closing

import pytest

from framework.access import Caller, PolicyFile, by_token, refusal, rule
from framework.admin_http import ADMIN, Metrics, audit_record, fetch
from framework.certificates import Authority, put
from framework.cli import holdfast, start_holdfast
from framework.daemon import Daemon
from framework.doctor import Report, assert_names
from framework.ports import free_ports
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.sentinel_group import SentinelGroup
from framework.waiting import TIMEOUT, stays, until

OPERATOR = {"identity": "anonymous", "allow": "admin"}
EXPIRY = "holdfast_certificate_file_expiry_timestamp_seconds"


def address_of(daemon):
    host, port = daemon.address.split(":")
    return host, int(port)


@pytest.fixture
def policy(folder):
    return PolicyFile(folder, {"ann": by_token("ann", holds=2)}, [OPERATOR, rule("ann", "acquire", prefix="a/")])


def wait_for_metric(daemon, value, name, **labels):
    until(lambda: Metrics(daemon)(name, **labels) == value, 30, f"{name}{labels} is {value}")


def break_and_repair(daemon, file, path, words, broken="rulez: ["):
    good = pathlib.Path(path).read_text()
    assert Metrics(daemon)("holdfast_config_file_valid", file=file) == 1
    for damage in (lambda: pathlib.Path(path).write_text(broken), lambda: os.remove(path)):
        damage()
        wait_for_metric(daemon, 0, "holdfast_config_file_valid", file=file)
        assert_names(daemon, "error", "reload", words)
        pathlib.Path(path).write_text(good)
        wait_for_metric(daemon, 1, "holdfast_config_file_valid", file=file)
    assert "reload" not in Report(daemon).problems


@pytest.mark.parametrize("file", ["policy", "config", "tls"])
def test_an_invalid_file_is_reported_until_it_is_repaired(file, memory, folder, policy):
    certificate, key = Authority(folder).issue("daemon")
    config = pathlib.Path(folder, "config.yaml")
    config.write_text("max-lease: 30s\n")
    with Daemon(memory, ADMIN, policy.option, f"--config={config}", f"--tls-cert={certificate}", f"--tls-key={key}",
                listen=f"unix://{folder}/s") as daemon:
        path = {"policy": policy.path, "config": config, "tls": key}[file]
        break_and_repair(daemon, file, path, str(path))


def test_an_empty_configuration_is_logged(memory, folder):
    pathlib.Path(folder, "config.yaml").touch()
    with Daemon(memory, f"--config={folder}/config.yaml") as daemon:
        assert memory in daemon.log.wait_for("the configuration file is empty")


def test_an_unusable_password_file_is_reported_before_the_next_connection(redis_server, folder):
    redis_server.client.execute_command("ACL", "SETUSER", "app", "on", ">right", "+@all", "~*", "&*")
    password = pathlib.Path(folder, "password")
    password.write_text("right\n")
    with Daemon(f"{redis_server.url.replace('://', '://app@')}?password_file={password}", ADMIN, "--no-grace") as daemon:
        break_and_repair(daemon, "store", password, str(password), broken="")


def test_each_certificate_file_reports_its_earliest_expiry(folder):
    authority = Authority(folder)  # valid for 30 days

    def bundle(name, *files):
        pathlib.Path(folder, name).write_text("".join(pathlib.Path(file).read_text() for file in files))
        return f"{folder}/{name}"

    serving, serving_key = authority.issue("daemon", days=20)
    chain = bundle("chain", serving, authority.issue("intermediate", days=10)[0])
    superseded = bundle("superseded", authority.issue("ca", days=1)[0])
    client_ca = bundle("clients", superseded, authority.file)
    store_ca = bundle("store", authority.file, authority.issue("old-ca", days=3)[0])
    client, client_key = authority.issue("client", days=5)
    with Daemon(f"rediss://127.0.0.1:{free_ports(1)[0]}?cacert={store_ca}&cert={client}&key={client_key}", ADMIN,
                f"--tls-cert={chain}", f"--tls-key={serving_key}", f"--tls-client-ca={client_ca}",
                listen=f"unix://{folder}/s", ready=False) as daemon:
        def days_left():
            return {file: round((at - time.time()) / 86400) for file, at in Metrics(daemon).nonzero(EXPIRY, "file").items()}

        assert days_left() == {"tls-cert": 10, "tls-client-ca": 30, "store-cacert": 3, "store-cert": 5}
        report = assert_names(daemon, "warning", "certificate", "store-cacert: /CN=old-ca expires at")
        assert report.names("ok", "certificate", "tls-cert: /CN=intermediate")
        put(authority.file, store_ca)
        until(lambda: days_left()["store-cacert"] == 30, TIMEOUT, "the new file counts")


def test_each_denial_is_counted_once(memory, policy):
    with Daemon(memory, ADMIN, policy.option) as daemon, Caller(daemon.address, "ann") as ann, \
            Caller(daemon.address, "stranger") as stranger:
        assert refusal(ann.inspect, "a/1")
        assert "denials" not in Report(daemon).problems
        session = ann.session()
        for _ in range(15):  # more than the audit log takes in a second
            assert refusal(ann.acquire, "b/1") and refusal(session.acquire, "b/1")
        session.acquire_all(["a/1", "a/2"])
        assert refusal(session.acquire, "a/3") and refusal(stranger.acquire, "a/1")
        assert Metrics(daemon).nonzero("holdfast_denials_total", "action") == {"acquire": 30, "authenticate": 1, "quota": 1, "other": 1}
        assert_names(daemon, "warning", "denials", "acquire: 30 since the start")


@pytest.mark.parametrize(("action", "key"), [("revoke_lock", "a/1"), ("revoke_session", "")])
def test_a_revoked_lock_is_counted_and_audited(action, key, memory, policy):
    with Daemon(memory, ADMIN, policy.option) as daemon, Caller(daemon.address, "ann") as ann:
        session = ann.session()
        held = session.acquire("a/1")
        if action == "revoke_lock":
            policy.rules = [OPERATOR, rule("ann", "acquire", prefix="b/")]
        else:
            policy.identities = {"ann": by_token("rotated")}
        policy.reload(daemon)
        session.wait_lost(held, 10)
        record = audit_record(daemon, action)
        assert (record["principal"], record["key"]) == ("ann", key) and record["session"] and record["peer"]
        assert Metrics(daemon)("holdfast_revoked_locks_total") == 1
        assert_names(daemon, "warning", "revoked-locks", "1 since the start")


def test_the_audit_log_names_a_unix_peer_without_a_policy(memory, folder):
    with Daemon(memory, listen=f"unix://{folder}/s") as daemon:
        holdfast(daemon.address, "force-release", "k")
        assert audit_record(daemon, "force_release")["peer"].startswith(f"unix:uid={os.getuid()},pid=")


@pytest.mark.parametrize(("stop", "reason"), [(signal.SIGKILL, "crashed"), (signal.SIGTERM, "drained")])
def test_the_next_daemon_reports_what_its_predecessor_lost(stop, reason, store):
    with Daemon(store, "--no-grace", "--drain-limit=1ms") as daemon, RawSession(daemon.address) as session:
        held = session.acquire("k")
        stays(held.is_valid, 2.5, "the lock outlasts a heartbeat interval")
        daemon.program.signal(stop)
        daemon.program.wait()
    with Daemon(store, ADMIN, "--no-grace") as successor:
        wait_for_metric(successor, 1, "holdfast_exited_daemon_losses", reason=reason)
        assert Metrics(successor)("holdfast_exited_daemon_losses") == 1


def test_a_dead_daemon_has_lost_only_the_locks_that_did_not_move(stack, redis_server):
    first, second = (stack.enter_context(Daemon(redis_server.url, ADMIN, "--no-grace")) for _ in range(2))
    relay = stack.enter_context(closing(Relay(("127.0.0.1", 0), address_of(first))))
    job = stack.enter_context(start_holdfast(f"127.0.0.1:{relay.port}", "run", "moves", "--", "sh", "-c", "echo in; exec sleep 90"))
    job.out.wait_for("in")
    stack.enter_context(RawSession(first.address)).acquire("stays")
    until(lambda: '"holds":2' in holdfast(second.address, "--json", "daemons").stdout, TIMEOUT, "its heartbeat has both locks")
    first.kill()
    relay.lead_to(address_of(second))
    job.err.wait_for("reconnected")
    wait_for_metric(second, 1, "holdfast_exited_daemon_losses", reason="crashed")


def test_a_move_that_ends_nowhere_is_a_loss_and_a_completed_one_is_not(redis_server, folder):
    with ExitStack() as stack:
        def daemon_at(name):
            return stack.enter_context(Daemon(redis_server.url, ADMIN, "--no-grace", "--drain-limit=1s", listen=f"unix://{folder}/{name}"))

        observer = daemon_at("observer")
        for name in ("replaced", "gone"):
            daemon = daemon_at(name)
            holder = stack.enter_context(start_holdfast(daemon.address, "run", name, "--", "sh", "-c", "echo in; exec sleep 90"))
            holder.out.wait_for("in")
            daemon.program.signal(signal.SIGTERM)
            assert daemon.program.wait() == 0
            if name == "replaced":
                wait_for_metric(daemon_at(name), 1, "holdfast_holds")
        assert holder.wait(40) == 125
        wait_for_metric(observer, 1, "holdfast_exited_daemon_losses", reason="not_resumed")
        stays(lambda: Metrics(observer)("holdfast_exited_daemon_losses") == 1, 6, "only one of the two counts")
        assert_names(observer, "warning", "not-resumed", "reached no other: 1")


def test_an_earlier_reconnect_does_not_hide_a_move_that_ends_nowhere(redis_server):
    with Daemon(redis_server.url, "--no-grace") as observer, Daemon(redis_server.url, "--no-grace", "--drain-limit=1ms") as daemon, \
            RawSession(daemon.address, reconnect_grace=10) as session:
        session.acquire("k")
        session.break_off()
        with RawSession(daemon.address, resumes=session):
            daemon.program.signal(signal.SIGTERM)
            assert daemon.program.wait() == 0
        assert_names(observer, "warning", "not-resumed", "reached no other: 1")


def test_daemons_that_lack_a_replica_do_not_start_until_it_is_there(folder):
    with closing(SentinelGroup(folder, replicas=1, sentinels=0)) as group:
        primary = group.servers[0]
        url = f"redis://127.0.0.1:{primary}"
        group.cut_replication(primary)
        with Daemon(url, ADMIN, "--no-grace", "--replication=acked:1", ready=False) as first, \
                Daemon(url, ADMIN, "--no-grace", "--replication=acked:1", ready=False) as second:
            def statuses():
                return {fetch(f"{daemon.admin}/{probe}").status
                        for daemon in (first, second) for probe in ("startupz", "readyz?exclude=store", "readyz")}

            stays(lambda: statuses() == {503}, 3, "all probes fail")
            until(lambda: "0 of 1 replicas" in fetch(f"{first.admin}/startupz").text, 10, "the probe names the cause")
            assert first.health() == "NOT_SERVING" and Metrics(first)("holdfast_store_up") == 0
            group.mend_replication(primary)
            until(lambda: statuses() == {200}, 30, "all probes pass")
