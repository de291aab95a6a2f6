# SPDX-License-Identifier: Apache-2.0
"""What a fleet of sidecars costs the primary of a Sentinel group, while its pods take on one kind of work after another."""

import asyncio
import itertools
import tempfile
import uuid
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, closing
from typing import Any, NamedTuple

import grpc
import redis
from holdfast.v1 import lock_pb2, lock_pb2_grpc, session_pb2

from framework.daemon import Daemon
from framework.requests import acquire_request, with_durations
from framework.sentinel_group import SentinelGroup
from framework.waiting import boot_now

PING_SECONDS = 10
LOCKS = 50
PODS_PER_ELECTION = 10
# The pods begin each kind of work evenly over one renewal period. Redis would serve them more cheaply if they kept in step.
RAMP_SECONDS = 10
SETTLE_SECONDS = 10
# Redis would have a core of its own. At equal priority, 1,000 daemons on the same machine starve it.
LOW_PRIORITY = ("nice", "-n", "19")


class Cost(NamedTuple):
    """Of the whole fleet, in a second."""

    cpu_seconds: float
    reads: float  # from sockets
    scripts: float
    commands: float  # with those that scripts run
    received_bytes: float
    replicated_bytes: float


class Pod:
    """A daemon's client. It uses asyncio, because the threads of 1,000 RawSessions would take the whole machine."""

    def __init__(self, stack: AsyncExitStack, number: int, daemon: Daemon) -> None:
        channel = grpc.aio.insecure_channel(daemon.address, options=[("grpc.enable_http_proxy", 0)])
        stack.push_async_callback(channel.close)
        self._stub = lock_pb2_grpc.LockServiceStub(channel)
        self._number = number
        self._election = f"election-{number // PODS_PER_ELECTION}-leader"
        self._ids = itertools.count(1)
        self._outgoing: asyncio.Queue[list[dict[str, Any]]] = asyncio.Queue()
        self._missing_grants = 0
        self._streams = [asyncio.create_task(self._run_session())]
        stack.push_async_callback(self._end_streams)

    def hold(self) -> None:
        self._missing_grants += LOCKS
        self._acquire([f"{self._number}-{i}" for i in range(LOCKS)])

    def campaign(self) -> None:
        self._acquire([self._election])

    def observe(self) -> None:
        self._streams.append(asyncio.create_task(self._watch()))

    def check(self) -> None:
        for stream in self._streams:
            assert not stream.done(), f"pod {self._number}: a stream has ended: {stream.exception()}"
        assert self._missing_grants == 0, f"pod {self._number} lacks {self._missing_grants} locks"

    async def _end_streams(self) -> None:
        for stream in self._streams:
            stream.cancel()
        await asyncio.gather(*self._streams, return_exceptions=True)

    def _acquire(self, keys: list[str]) -> None:
        self._outgoing.put_nowait([{"acquire": acquire_request(key, max_hold=0, wait=3600, command_id=uuid.uuid4().hex)} for key in keys])

    async def _requests(self) -> AsyncIterator[session_pb2.SessionRequest]:
        yield session_pb2.SessionRequest(open=session_pb2.SessionOpen(
            protocol=1, features=["resume", "detach", "health"], **with_durations({"ttl": 6 * PING_SECONDS})))
        while True:
            try:
                commands = await asyncio.wait_for(self._outgoing.get(), PING_SECONDS)
            except TimeoutError:
                commands = [{"ping": session_pb2.Ping()}]
            yield session_pb2.SessionRequest(commands=[{"request_id": next(self._ids), **command} for command in commands])

    async def _run_session(self) -> None:
        async for response in self._stub.Session(self._requests()):
            for event in response.events:
                if event.WhichOneof("event") in ("opened", "pong", "contended", "health"):
                    continue
                assert event.reply.acquire.HasField("grant"), event
                self._missing_grants -= event.reply.acquire.grant.key != self._election

    async def _watch(self) -> None:
        async for _ in self._stub.Watch(lock_pb2.WatchRequest(prefix=self._election, exact=True)):
            pass


STAGES = {"idle": None, f"{LOCKS} locks": Pod.hold, "+ campaign": Pod.campaign, "+ observe": Pod.observe}


def totals(server: redis.Redis) -> Cost:
    info = server.info("all")
    scripts = sum(info.get(f"cmdstat_{name}", {}).get("calls", 0) for name in ("eval", "evalsha"))
    return Cost(info["used_cpu_user"] + info["used_cpu_sys"], info["total_reads_processed"], scripts, info["total_commands_processed"],
                info["total_net_input_bytes"], info["master_repl_offset"])


async def sample(server: redis.Redis, seconds: float) -> Cost:
    before, began = totals(server), boot_now()
    await asyncio.sleep(seconds)
    after, elapsed = totals(server), boot_now() - began
    return Cost(*((last - first) / elapsed for first, last in zip(before, after, strict=True)))


async def ramp(count: int) -> AsyncIterator[int]:
    began = boot_now()
    for number in range(count):
        await asyncio.sleep(max(0.001, began + RAMP_SECONDS * number / count - boot_now()))
        yield number


async def measure(programs: str, size: int, seconds: float) -> dict[str, Cost]:
    """Prints a row for each stage. Fails if a pod loses a lock, its place in an election or its watch."""
    costs = {}
    print(f"{size} daemons of {programs}; the last five columns are for one daemon and one second")
    print(f"{'':<12}{'% of a core':>12}{'connections':>12}{'reads':>8}{'scripts':>8}{'commands':>9}{'bytes in':>9}{'replicated':>11}")
    async with AsyncExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-"))
        group = stack.enter_context(closing(SentinelGroup(folder, down_after_ms=60_000)))
        primary = group.clients[group.primary()]
        empty = await sample(primary, RAMP_SECONDS)
        print(f"{'no daemons':<12}{100 * empty.cpu_seconds:>12.2f}", flush=True)
        # Starting a daemon blocks the event loop, which open streams would not survive.
        daemons = [stack.enter_context(Daemon(group.url, "--no-grace", programs=programs, ready=False, wrapper=LOW_PRIORITY))
                   async for _ in ramp(size)]
        pods = [Pod(stack, number, daemons[number]) async for number in ramp(size)]
        for stage, begin in STAGES.items():
            if begin:
                async for number in ramp(size):
                    begin(pods[number])
            await asyncio.sleep(SETTLE_SECONDS)
            cost = costs[stage] = await sample(primary, seconds)
            for pod in pods:
                pod.check()
            print(f"{stage:<12}{100 * cost.cpu_seconds:>12.2f}{primary.info('clients')['connected_clients']:>12}{cost.reads / size:>8.2f}"
                  f"{cost.scripts / size:>8.2f}{cost.commands / size:>9.1f}{cost.received_bytes / size:>9.0f}"
                  f"{cost.replicated_bytes / size:>11.0f}", flush=True)
    return costs


async def compare(programs: str, baseline: str | None, size: int, seconds: float) -> None:
    """`programs` and `baseline` are directories with a holdfastd. Their fleets run one after the other."""
    # Keeps gRPC from shutting down with its last channel, which can spin for good after a large fleet.
    grpc.aio.init_grpc_aio()
    costs = await measure(programs, size, seconds)
    if baseline:
        for stage, before in (await measure(baseline, size, seconds)).items():
            print(f"{stage}: {costs[stage].cpu_seconds / before.cpu_seconds:.2f} of the baseline's Redis CPU")
