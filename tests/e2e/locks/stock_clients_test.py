# SPDX-License-Identifier: Apache-2.0
"""gRPC's standard features work as its documentation says: retries, health checks, error details and reflection."""

import hashlib
import json
import signal
import uuid
from contextlib import closing

import grpc
import pytest
from google.protobuf import any_pb2, descriptor_pb2, duration_pb2, empty_pb2
from google.protobuf.unknown_fields import UnknownFieldSet
from holdfast.v1 import lock_pb2, lock_pb2_grpc, requests_pb2

from framework import health
from framework.access import Caller, PolicyFile, by_token, refusal, rule
from framework.admin_http import ADMIN, fetch
from framework.channels import channel_to
from framework.daemon import Daemon
from framework.http_api import Api
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.requests import duration, outcome, seconds
from framework.unary_client import UnaryClient
from framework.waiting import TIMEOUT, until

BALANCER = "load-balancer"
RETRY = {"maxAttempts": 5, "initialBackoff": "0.1s", "maxBackoff": "1s", "backoffMultiplier": 2, "retryableStatusCodes": ["UNAVAILABLE"]}


def fields_of(data):
    """The values of a message by field number, so that no generated code of google.rpc or reflection is needed."""
    found = {}
    for field in UnknownFieldSet(empty_pb2.Empty.FromString(data)):
        found.setdefault(field.field_number, []).append(field.data)
    return found


def details_of(error):
    status = fields_of(dict(error.trailing_metadata())["grpc-status-details-bin"])
    assert (status[1], status[2]) == ([error.code().value[0]], [error.details().encode()])
    packed = [any_pb2.Any.FromString(one) for one in status[3]]
    return {one.type_url.removeprefix("type.googleapis.com/"): fields_of(one.value) for one in packed}


def failure_of(call):
    with pytest.raises(grpc.RpcError) as raised:
        call()
    return raised.value


def two_daemons(stack, store, *options):
    return [stack.enter_context(Daemon(store, "--no-grace", *options)) for _ in range(2)]


def port_of(daemon):
    return "127.0.0.1", int(daemon.address.rpartition(":")[2])


def test_a_retry_policy_gets_its_first_grant_at_another_daemon(stack, redis_server):
    first, second = two_daemons(stack, redis_server.url)
    relay = stack.enter_context(closing(Relay(("127.0.0.1", 0), port_of(first))))
    config = json.dumps({"methodConfig": [{"name": [{"service": "holdfast.v1.LockService"}], "retryPolicy": RETRY}]})
    stub = lock_pb2_grpc.LockServiceStub(stack.enter_context(channel_to(f"127.0.0.1:{relay.port}", ("grpc.service_config", config))))
    observer = stack.enter_context(UnaryClient(second.address))
    stub.WhoAmI(lock_pb2.WhoAmIRequest())
    relay.lose_answers()
    call = stub.Acquire.future(requests_pb2.AcquireRequest(key="k", command_id=str(uuid.uuid4())), timeout=TIMEOUT)
    token = until(lambda: observer.inspect("k").fencing_token, TIMEOUT, "the first attempt is granted")
    relay.lead_to(port_of(second))
    relay.cut()
    grant = call.result().grant
    assert (grant.fencing_token, grant.hold_count) == (token, 1)
    assert observer.release(grant) == 0 and observer.inspect("k").free


def test_every_kind_of_acquire_is_recognized_by_a_random_uuid(stack, shared_store):
    one, other = (stack.enter_context(UnaryClient(daemon.address)) for daemon in two_daemons(stack, shared_store))
    for mode, limit in (("EXCLUSIVE", 0), ("SHARED", 0), ("PERMIT", 2)):
        request = {"mode": f"MODE_{mode}", "limit": limit, "command_id": uuid.uuid4().hex}
        first, retry = (client.acquire(mode, **request) for client in (one, other))
        assert (retry.owner, retry.hold_id, other.inspect(mode).holder_count) == (first.owner, first.hold_id, 1)
    command_id = str(uuid.uuid4()).upper()
    first, retry = (client.acquire_all(["a", "b"], command_id=command_id) for client in (one, other))
    assert [(grant.hold_id, grant.hold_count) for grant in retry] == [(grant.hold_id, 1) for grant in first]


def test_a_guessable_command_id_does_not_determine_the_owner(stack, redis_server):
    one, other = (stack.enter_context(UnaryClient(daemon.address)) for daemon in two_daemons(stack, redis_server.url))
    for guessable in ("checkout-of-order-1001", str(uuid.uuid5(uuid.NAMESPACE_URL, "1001")), hashlib.sha256(b"1001").hexdigest()):
        one.acquire(guessable, command_id=guessable)
        assert outcome(other.try_acquire(guessable, command_id=guessable)) == "BUSY"
        refused = refusal(next, one.stub.Hold(lock_pb2.HoldRequest(key="k", command_id=guessable)))
        assert (refused.reason, refused.field) == ("INVALID_FIELD", "command_id")


def test_another_identity_does_not_get_the_grant_of_a_uuid(stack, memory, folder):
    policy = PolicyFile(folder, {name: by_token(name) for name in "ab"}, [rule(name, "acquire") for name in "ab"])
    daemon = stack.enter_context(Daemon(memory, policy.option))
    command_id = str(uuid.uuid4())
    outcomes = [outcome(stack.enter_context(Caller(daemon.address, name)).try_acquire("k", command_id=command_id)) for name in "aba"]
    assert outcomes == ["ACQUIRED", "BUSY", "ACQUIRED"]


def test_the_balancers_name_fails_without_a_store_and_passes_in_a_grace_period(stack, redis_server):
    daemon = stack.enter_context(Daemon(redis_server.url, ready=False))
    until(lambda: daemon.health(BALANCER) == "SERVING", TIMEOUT, "the store is reached")
    daemon.log.wait_for("grace period")
    assert (daemon.health(), daemon.health(BALANCER)) == ("NOT_SERVING", "SERVING")
    redis_server.kill()
    until(lambda: daemon.health(BALANCER) == "NOT_SERVING", TIMEOUT, "the outage is noticed")
    assert daemon.health("") == "SERVING"


def test_the_balancers_name_fails_in_a_drain(stack, memory):
    daemon = stack.enter_context(Daemon(memory, "--drain-limit=1m"))
    responses = stack.enter_context(UnaryClient(daemon.address)).stub.Hold(lock_pb2.HoldRequest(key="k"))
    next(responses)
    assert daemon.health(BALANCER) == "SERVING"
    daemon.program.signal(signal.SIGTERM)
    until(lambda: next(responses).event == lock_pb2.HOLD_EVENT_DRAINING, TIMEOUT, "the drain begins")
    assert daemon.health(BALANCER) == "NOT_SERVING"


def test_an_idle_daemon_is_unhealthy_while_its_store_is_silent(stack, redis_server):
    api = Api.start(stack, redis_server.url, ADMIN, "--max-lease=5m")  # the connection times out after a minute
    daemon = api.daemon
    redis_server.stop()
    until(lambda: daemon.health() == "NOT_SERVING", 30, "the silence is noticed")
    assert (daemon.health(BALANCER), api.send("health", None).wait().outcome) == ("NOT_SERVING", (503, "STORE_UNREACHABLE"))
    assert "[-]store failed: the store does not respond" in fetch(f"{daemon.admin}/readyz").text
    assert fetch(f"{daemon.admin}/readyz?exclude=store").status == 200
    daemon.log.wait_for("the store does not respond")
    redis_server.go_on()
    daemon.wait_serving()
    assert (daemon.health(BALANCER), fetch(f"{daemon.admin}/readyz").status) == ("SERVING", 200)


@pytest.mark.parametrize(("fields", "options", "is_warned"), [
    ({}, [], True), ({"features": ["detach"]}, [], True), ({"features": ["resume", "detach"]}, [], False),
    ({"reconnect_grace": 5}, [], False), ({}, ["--behind-proxy"], False)])
def test_a_session_whose_locks_end_with_its_stream_is_warned(stack, memory, fields, options, is_warned):
    session = stack.enter_context(closing(RawSession(stack.enter_context(Daemon(memory, *options)).address, **fields)))
    assert any("two holders" in warning for warning in session.opened.warnings) == is_warned


def test_errors_have_standard_details(stack, redis_server):
    daemon = stack.enter_context(Daemon(redis_server.url, ready=False))
    daemon.log.wait_for("grace period")
    stub = stack.enter_context(UnaryClient(daemon.address)).stub
    invalid = details_of(failure_of(lambda: stub.Acquire(requests_pb2.AcquireRequest(key="k", lease=duration(0)))))
    assert invalid == {"google.rpc.ErrorInfo": {1: [b"INVALID_FIELD"], 2: [b"holdfast"], 3: [b"\x0a\x05field\x12\x05lease"]}}
    paused = details_of(failure_of(lambda: next(stub.Hold(lock_pb2.HoldRequest(key="k")))))
    assert paused["google.rpc.ErrorInfo"][1] == [b"GRACE_PERIOD"]
    assert 0 < seconds(duration_pb2.Duration.FromString(paused["google.rpc.RetryInfo"][1][0])) < 70


def test_a_hold_reports_its_terms_and_refusals(stack, memory):
    stub = stack.enter_context(UnaryClient(stack.enter_context(Daemon(memory)).address)).stub
    responses = stub.Hold(lock_pb2.HoldRequest(key="k", lease=duration(50), max_hold=duration(100)))
    grant = next(responses)
    assert seconds(grant.max_hold_end) - seconds(grant.validity) == pytest.approx(100 - (50 - 1.01), abs=0.01)
    busy = failure_of(lambda: next(stub.Hold(lock_pb2.HoldRequest(key="k"))))
    assert (busy.code(), details_of(busy)["google.rpc.ErrorInfo"][1]) == (grpc.StatusCode.ABORTED, [b"BUSY"])
    assert refusal(next, stub.Hold(lock_pb2.HoldRequest(key="k", process={"pid": 1}))).field == "process"
    assert refusal(stub.ReleaseHold, lock_pb2.ReleaseHoldRequest(handle="k")).field == "handle"
    release = lock_pb2.ReleaseHoldRequest(handle=grant.handle, command_id="once")
    assert (refusal(stub.ReleaseHold, release), refusal(stub.ReleaseHold, release)) == (None, None)
    assert [response.event for response in responses][-1] == lock_pb2.HOLD_EVENT_RELEASED


@pytest.mark.parametrize("version", ["v1", "v1alpha"])
def test_reflection_lists_the_services(stack, memory, version):
    listed = health.reflected(stack.enter_context(Daemon(memory)).address, version)
    assert b"holdfast.v1.LockService" in listed and b"grpc.reflection.v1.ServerReflection" in listed


@pytest.mark.parametrize("version", ["v1", "v1alpha"])
def test_reflection_describes_each_service_that_it_lists(stack, memory, version):
    files_field, services_field = 4, 6
    address = stack.enter_context(Daemon(memory)).address
    listed = fields_of(fields_of(health.reflected(address, version))[services_field][0])[1]
    assert len(listed) == 5
    for name in (fields_of(service)[1][0] for service in listed):
        response = fields_of(health.reflected(address, version, name))
        assert files_field in response, name
        files = map(descriptor_pb2.FileDescriptorProto.FromString, fields_of(response[files_field][0])[1])
        assert name.decode() in [f"{file.package}.{service.name}" for file in files for service in file.service]
