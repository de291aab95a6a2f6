# SPDX-License-Identifier: Apache-2.0
"""Checks the connections of calls without a session.

To those, a daemon that is frozen or has lost its store looks like a busy key or a quiet watch.
"""

import contextlib

from google.protobuf.wrappers_pb2 import Int32Value, StringValue

from ._candidates import Candidate
from ._dialer import Dialer
from ._grpc import LOCK_SERVICE, Connection, Stream
from ._loop import MAX_SLEEP, Loop, Task
from ._pb.lock_pb2 import WhoAmIRequest
from ._validity import clock
from .errors import HoldfastError, UnavailableError

CHECK_INTERVAL, CHECK_TIMEOUT = 2, 3
_SERVING = 1


def check(dialer: Dialer, loop: Loop, connection: Connection) -> Task[None]:
    """Fails the connection if its calls should leave it. The caller reads and flushes it meanwhile.

    If no daemon is serving, as in a grace period, a waiter keeps its queue entry where it is.
    """
    try:
        metadata = yield from dialer.fresh_metadata(loop)
        probe = None  # a connection that cannot be probed is left too
        if connection.accepts_probe:
            probe = connection.call("WhoAmI", WhoAmIRequest(), half_close=True, metadata=metadata)
    except UnavailableError:
        return
    deadline = loop.uptime + CHECK_TIMEOUT
    while not (probe and probe.end) and loop.uptime < deadline:
        yield MAX_SLEEP
    if not (probe and probe.end):
        connection.fail("no response")
        return
    dialer.connected = True
    if len(dialer.candidates) == 1 or not connection.accepts_probe:
        return
    serving = yield from _is_serving(loop, connection, CHECK_TIMEOUT)
    if serving is False and (yield from _prefer_serving(dialer, loop, connection)):
        connection.fail("it cannot use its store")


def _prefer_serving(dialer: Dialer, loop: Loop, current: Connection) -> Task[bool]:
    """Returns whether another candidate is serving, and has become the preferred one."""
    candidate = current.candidate
    for _ in range(len(dialer.candidates) - 1):
        candidate = dialer.candidates.after(candidate)
        if (yield from prefer_if_serving(dialer, loop, candidate)):
            return True
    return False


def prefer_if_serving(dialer: Dialer, loop: Loop, candidate: Candidate) -> Task[bool]:
    """Returns whether the candidate is serving, and has become the preferred one."""
    with contextlib.suppress(UnavailableError):
        other = yield from dialer.connect(loop, clock() + dialer.attempt_timeout, candidate)
        with contextlib.closing(other):
            if (yield from _is_serving(loop, other, dialer.attempt_timeout)):
                dialer.candidates.preferred = other.candidate
                return True
    return False


def _is_serving(loop: Loop, connection: Connection, timeout: float) -> Task[bool | None]:
    """None if the daemon does not say. The wrapper types have the wire format of the health service's messages."""
    deadline = loop.uptime + timeout
    call: Stream | None = None
    try:
        request = StringValue(value=LOCK_SERVICE)
        call = connection.call("Check", request, half_close=True, service="grpc.health.v1.Health")
        while not call.end and loop.uptime < deadline:
            connection.flush()
            yield MAX_SLEEP
            connection.read()
        response = next(call.receive(Int32Value), None)
    except HoldfastError:
        return None
    finally:
        if call and not loop.inherited:
            connection.cancel(call)
    return None if response is None else response.value == _SERVING
