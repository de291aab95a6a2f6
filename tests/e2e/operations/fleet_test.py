# SPDX-License-Identifier: Apache-2.0
"""Any daemon answers for all daemons on its store: holders, waiters, daemons and losses."""

import json
import signal
import socket
from contextlib import closing

import grpc
import pytest
from holdfast.v1 import admin_pb2, requests_pb2

from framework.access import Caller, PolicyFile, by_token, rule
from framework.cli import holdfast, start_holdfast
from framework.daemon import Daemon
from framework.doctor import Report, assert_names
from framework.raw_session import RawSession
from framework.redis_server import redis_servers, store_url
from framework.store_calls import StoreCalls
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, boot_now, stays, until

HOST = socket.gethostname()


class Sidecar(Daemon):
    def __init__(self, stack, url, *options):
        super().__init__(url, "--no-grace", *options)
        stack.callback(self.close)
        self._stack = stack
        self.client = stack.enter_context(UnaryClient(self.address))

    def session(self, name, **fields):
        return self._stack.enter_context(closing(RawSession(self.address, client_name=name, **fields)))

    def json(self, *arguments):
        run = holdfast(self.address, "--json", *arguments)
        assert run.returncode == 0, run.stderr
        return [json.loads(line) for line in run.stdout.splitlines()]

    @property
    def id(self):
        return next(daemon["daemon_id"] for daemon in self.json("daemons") if daemon["this_daemon"])

    def state_of(self, daemon_id):
        return {daemon["daemon_id"]: daemon["state"] for daemon in self.json("daemons")}.get(daemon_id)

    def client_of(self, key):
        return until(lambda: (client := self.client.inspect(key).holders[0].client).host and client, TIMEOUT, "the client is published")

    def waiters_of(self, key):
        return [waiter.client.name for waiter in self.client.inspect(key).waiters]

    def history(self, key):
        return self.json("inspect", key, "--history")[0]["history"]


@pytest.fixture(params=["redis", "cluster", "redlock", "etcd", "zookeeper", "postgres"])
def any_store(request, new_store):
    return new_store(request.param)


def test_holders_waiters_daemons_and_losses_are_known_at_every_daemon(any_store, stack):
    first, second, idle = (Sidecar(stack, any_store, "--admin=127.0.0.1:0") for _ in range(3))
    first_id = first.id
    holder = first.session("billing")
    holder.acquire("k")
    client = idle.client_of("k")
    assert (client.name, client.host, client.daemon_id, client.daemon_gone) == ("billing", HOST, first_id, False)
    assert idle.client.list()[0].holders[0].client == client
    until(lambda: idle.client.try_acquire("k").holders[0].client == client, TIMEOUT, "a busy answer names the client")

    first.session("beside").begin_acquire("k", wait=60)
    second.session("far").begin_acquire("k", wait=60, note="report 7")
    second.session("far too").begin_acquire("k", wait=60)
    until(lambda: sorted(idle.waiters_of("k")) == ["beside", "far", "far too"], TIMEOUT, "all waiters are named")
    assert idle.client.inspect("k").queue_length == idle.client.list()[0].queue_length == 3
    assert "(report 7) for" in (text := holdfast(idle.address, "inspect", "k").stdout) and f"daemon {second.id} on {HOST}" in text
    assert_names(idle, "ok", "contended-keys", "default:k: 3 waiting")

    listed = until(lambda: next((one for one in idle.json("daemons") if one["holds"] and one["waiters"]), None),
                   TIMEOUT, "the heartbeat has the hold and the waiter")
    assert (listed["daemon_id"], listed["pid"], f"http://{listed['admin_address']}") == (first_id, first.program.process.pid, first.admin)
    assert listed["settings"] == {"max-lease": "1m", "namespace": "default", "replication": "async"}

    assert holdfast(second.address, "force-release", "k", "--note=stuck").returncode == 0
    holder.lost.get(timeout=20)
    first.program.signal(signal.SIGTERM)
    first.program.process.wait(20)
    assert idle.state_of(first_id) == "stopped"
    events = until(lambda: len(found := {event["event"]: event for event in idle.history("k")}) >= 2 and found, TIMEOUT, "both are stored")
    assert events["force_release"]["note"] == "stuck" and events["force_release"]["client"]["daemon_id"] == second.id
    assert any(event.get("loss_reason") == "forced" and event["client"]["name"] == "billing" for event in idle.history("k"))


def test_a_dead_daemon_is_named_as_gone(redis_server, stack):
    dying, other = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    dying_id = dying.id
    dying.session("billing", lease=60).acquire("k")
    assert_names(other, "ok", "key", "renewed by its session", "k")
    until(lambda: any(daemon["holds"] for daemon in other.json("daemons")), TIMEOUT, "the heartbeat has the hold")
    dying.kill()
    until(lambda: other.state_of(dying_id) == "dead", 30, "it is dead for all of the report")
    report = assert_names(other, "warning", "key", "that daemon is gone", "k")
    assert report.names("warning", "key", f"billing on {HOST}") and report.names("warning", "daemons", dying_id)
    assert report.names("warning", "key-losses", "when that daemon died")
    assert "which is gone" in (text := holdfast(other.address, "inspect", "k").stdout) and "renews it" not in text
    assert [(event["event"], event["client"]["name"]) for event in other.history("k")] == [("granted", "billing"), ("abandoned", "billing")]


def test_a_hold_that_was_resumed_after_a_crash_is_not_abandoned(redis_server, stack):
    dying, second, idle = (Sidecar(stack, redis_server.url) for _ in range(3))
    dying_id, session = dying.id, dying.session("billing", lease=60, reconnect_grace=60)
    session.acquire("k")
    until(lambda: any(daemon["holds"] for daemon in idle.json("daemons")), TIMEOUT, "the heartbeat has the hold")
    dying.kill()
    second.session("billing", resumes=session)
    until(lambda: idle.state_of(dying_id) == "dead", 20, "it is dead")
    assert idle.history("k") == [] and [event["event"] for event in second.history("k")] == ["granted"]


def test_heartbeats_go_on_in_a_full_redis(redis_server, stack):
    daemon = Sidecar(stack, redis_server.url)
    name = daemon.id
    until(lambda: redis_server.client.hexists("holdfast:#fleet:daemons", name), TIMEOUT, "it is listed")
    redis_server.client.config_set("maxmemory", 1)
    last = redis_server.client.hget("holdfast:#fleet:daemons", name)
    until(lambda: redis_server.client.hget("holdfast:#fleet:daemons", name) != last, TIMEOUT, "the next heartbeat is stored")


def test_a_redlock_server_that_restarts_hides_no_history(folder, stack):
    servers = redis_servers(stack, folder, 3)
    writer, reader = (Sidecar(stack, store_url(servers)) for _ in range(2))
    for note in "before", "after":
        servers[0].client.delete("holdfast:#fleet:history")
        holdfast(writer.address, "force-release", "k", f"--note={note}")
        until(lambda: all(server.client.exists("holdfast:#fleet:history") for server in servers), TIMEOUT, "all have it")
    servers[1].kill()
    until(lambda: len(reader.history("k")) == 2, TIMEOUT, "both are listed")
    for _ in range(20):  # whichever copy is the younger
        assert [event["note"] for event in reader.history("k")] == ["before", "after"]


def test_a_holder_without_an_entry_is_not_looked_up_for_each_busy_answer(redis_server, stack):
    first, second = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    first.client.acquire("k")
    until(lambda: redis_server.client.delete("holdfast:#fleet:clients"), 10, "the entry is gone, as for an older daemon")
    session, began = second.session("rival"), boot_now()
    lookups = StoreCalls(redis_server, "holdfast:#fleet:clients")
    assert not any(session.try_acquire("k").holders[0].HasField("client") for _ in range(300))
    lookups.close()
    assert 1 <= len(lookups.calls) <= 10 + 12 * (boot_now() - began)  # ten lookups a second


def test_fifo_waiters_of_several_daemons_are_listed_in_order(redis_server, stack):
    daemons = [Sidecar(stack, redis_server.url, "--default-ordering=fifo") for _ in range(3)]
    daemons[0].session("holder").acquire("k")
    for number, daemon in enumerate([1, 2, 1, 0]):
        daemons[daemon].session(f"w{number}").begin_acquire("k", wait=60)
        until(lambda last=f"w{number}", other=daemons[daemon - 1]: last in other.waiters_of("k"), TIMEOUT, "it is published")
    for daemon in daemons:
        until(lambda daemon=daemon: daemon.waiters_of("k") == ["w0", "w1", "w2", "w3"], TIMEOUT, "the order is that of arrival")
        assert daemon.client.inspect("k").queue_length == 4


def test_the_command_line_reports_its_process_with_and_without_a_session(redis_server, stack):
    first, second = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    for key, command in ("job", ["run", "job", "--", "sh", "-c", "echo token; exec sleep 60"]), ("lease", ["acquire", "lease", "--lease=50s"]):
        program = start_holdfast(first.address, *command)
        stack.callback(program.kill)
        until(lambda key=key: second.client.inspect(key).holders, TIMEOUT, "it holds the key")
        client = second.client_of(key)
        assert client.name.startswith("holdfast") and (client.host, client.pid) == (HOST, program.process.pid)
        assert f"pid {client.pid}), daemon {first.id}" in holdfast(second.address, "acquire", key).stderr


def test_a_sessionless_lock_keeps_its_lease_and_client_at_another_daemon(redis_server, stack):
    first, second = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    metadata = [("holdfast-client-name", "cron"), ("holdfast-client-host", "pod-7"), ("holdfast-client-pid", "x" * 300)]
    grant = first.client.stub.Acquire(requests_pb2.AcquireRequest(key="k", lease={"seconds": 50}), metadata=metadata).grant
    assert second.client.renew(grant).lease.seconds >= 49
    client = second.client_of("k")
    assert (client.name, client.host, client.pid, client.daemon_id) == ("cron", "pod-7", 0, first.id)


def test_a_resumed_session_names_its_new_daemon(redis_server, stack):
    first, second, idle = (Sidecar(stack, redis_server.url) for _ in range(3))
    session = first.session("mover", reconnect_grace=30)
    session.acquire("k")
    assert idle.client_of("k").daemon_id == first.id
    session.break_off()
    second.session("mover", resumes=session)
    for daemon in first, second, idle:
        until(lambda daemon=daemon: daemon.client_of("k").daemon_id == second.id, 10, "the move is known")


def test_entries_return_after_a_flush_and_leave_with_their_sessions(redis_server, stack):
    first, second = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    session = first.session("billing", lease=3)
    session.acquire("k")
    until(lambda: redis_server.client.hlen("holdfast:#fleet:clients") == 1, TIMEOUT, "it is published")
    redis_server.client.flushall()
    until(lambda: any(holder.client.name == "billing" for holder in second.client.inspect("k").holders), TIMEOUT, "it is published again")
    session.close()
    until(lambda: not redis_server.client.exists("holdfast:#fleet:clients"), 20, "the entry is removed")
    assert all(redis_server.client.pttl(key) > 0 for key in redis_server.client.keys("holdfast:#fleet:*"))


def test_a_loss_during_an_outage_reaches_the_history_afterwards(redis_server, stack):
    first, second = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    session = first.session("billing", lease=1)
    session.acquire("k")
    redis_server.kill()
    session.lost.get(timeout=20)
    assert holdfast(second.address, "daemons").returncode == 69
    redis_server.start()
    assert_names(second, "warning", "losses-elsewhere", "lease_expired; the last was default:k")
    assert [event["loss_reason"] for event in second.history("k")] == ["lease_expired"]


def test_the_embedded_store_keeps_losses_over_a_restart(memory, stack):
    daemon = Sidecar(stack, memory, "--drain-limit=1ms")
    daemon.session("billing").acquire("k")
    daemon.program.signal(signal.SIGTERM)
    daemon.program.process.wait(20)
    assert [(event["loss_reason"], event["client"]["name"]) for event in Sidecar(stack, memory).history("k")] == [("drained", "billing")]


def test_doctor_names_settings_that_differ(redis_server, stack):
    daemon = Sidecar(stack, redis_server.url)
    assert "daemon-settings" in Report(daemon).checks("ok")
    other = Sidecar(stack, redis_server.url, "--max-lease=40s")
    assert_names(daemon, "warning", "daemon-settings", f"40s on 1 ({other.id} on {HOST})")


def test_doctor_names_default_namespaces_that_differ(redis_server, stack):
    daemon, _ = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url, "--namespace=prod")
    assert "the same on all" not in assert_names(daemon, "warning", "daemon-settings", "--namespace differs").text


def test_doctor_denies_no_loss_of_a_daemon_that_died_with_many_locks(redis_server, stack):
    dying, other = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    session, keys = dying.session("billing"), [f"job{number}" for number in range(10)]
    for key in keys:
        session.acquire(key)
    until(lambda: any(daemon["holds"] == 10 for daemon in other.json("daemons")), TIMEOUT, "the heartbeat counts them")
    dying.kill()
    assert_names(other, "skipped", "losses-elsewhere", "died with locks")
    assert [key for key in keys if "key-losses" in Report(other, key).checks("ok")] == []


def test_doctor_denies_no_loss_if_the_history_is_full_or_unreadable(redis_server, stack):
    first, second = Sidecar(stack, redis_server.url), Sidecar(stack, redis_server.url)
    with Caller(first.address, "operator") as operator:
        for number in range(100):
            operator.admin.ForceRelease(admin_pb2.ForceReleaseRequest(key="k", note=f"{number:200}"))
    for daemon, check in (first, "recent-losses"), (second, "losses-elsewhere"), (second, "key-losses"):
        assert check not in assert_names(daemon, "skipped", check, "only the latest events", "k").checks("ok")
    assert_names(second, "ok", "key-losses", "none recorded", "other")
    redis_server.client.set("holdfast:#fleet:history", "another type")
    assert_names(second, "skipped", "key-losses", "could not be read", "other")


def test_doctor_tells_a_force_release_at_another_daemon_from_a_deletion(redis_server, stack):
    first, second, idle = (Sidecar(stack, redis_server.url) for _ in range(3))
    session = first.session("billing", lease=15)
    session.acquire("k")
    stays(session.lost.empty, 1.5, "it is held for longer than clocks may differ")
    assert holdfast(second.address, "force-release", "k", "--immediate").returncode == 0
    for daemon, check in (first, "recent-losses"), (second, "losses-elsewhere"), (idle, "losses-elsewhere"), (idle, "key-losses"):
        assert check not in assert_names(daemon, "ok", check, "1 recorded as forced", "k").problems
    assert "or force-released at another daemon" in holdfast(idle.address, "inspect", "k", "--history").stdout
    first.session("next", lease=15).acquire("k", wait=30)
    assert redis_server.client.delete("holdfast:default:k")
    assert_names(idle, "warning", "key-losses", "1 recorded as store_lost_it", "k")


def test_damaged_entries_are_skipped(redis_server, stack):
    daemon = Sidecar(stack, redis_server.url)
    daemon.session("billing").acquire("k")
    for table in "daemons", "waiters", "history":
        redis_server.client.hset(f"holdfast:#fleet:{table}", mapping={"a": "text", "latest": b"1 99999999999999 \xff\xff\n"})
    assert len(daemon.json("daemons")) == 1 and Report(daemon, "k").problems == {}
    redis_server.client.set("holdfast:#fleet:waiters", "another type")
    assert daemon.client_of("k").name == "billing" and daemon.client.acquire("other")


def test_the_policy_decides_who_sees_clients_and_daemons(redis_server, folder, stack):
    policy = PolicyFile(folder, {name: by_token(name) for name in ("app", "blind", "viewer")},
                        [rule("app", "acquire"), rule("blind", "acquire"), rule("viewer", "inspect")])
    first, second = (Sidecar(stack, redis_server.url, policy.option) for _ in range(2))
    stack.enter_context(Caller(first.address, "app")).session(client_name="billing").acquire("k")
    viewer, blind = (stack.enter_context(Caller(second.address, name)) for name in ("viewer", "blind"))
    until(lambda: viewer.inspect("k").holders[0].client.principal == "app", TIMEOUT, "the identity is shown")
    busy = blind.try_acquire("k")
    assert busy.holders_hidden and not busy.holders
    with pytest.raises(grpc.RpcError) as refused:
        viewer.admin.ListDaemons(admin_pb2.ListDaemonsRequest())
    assert refused.value.code() == grpc.StatusCode.PERMISSION_DENIED
