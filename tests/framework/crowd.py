# SPDX-License-Identifier: Apache-2.0
"""A thousand sessions that hold a key each and can be taken up again: streams of one event loop, without a thread each."""

import asyncio

import grpc
from holdfast.v1 import lock_pb2_grpc, session_pb2

from framework.requests import acquire_request, duration, outcome
from framework.waiting import TIMEOUT

_ON_A_CHANNEL = 100
_AT_ONCE = 50
# The ttl, the lease and the reconnect grace. Nobody pings, and a busy machine needs a minute for all sessions.
_SECONDS = 600
MAX_LEASE = f"--max-lease={_SECONDS}s"


class Crowd:
    """Sessions 0 to `size`, each of which holds the key of its number. Their daemons need MAX_LEASE."""

    def __init__(self, size):
        self._loop, self._size = asyncio.new_event_loop(), size
        self._streams, self._opened, self.grants = [], [], []

    def take(self, daemon):
        async def one(stream, number):
            await stream.write(session_pb2.SessionRequest(open=self._open()))
            opened = (await _events(stream))[0].opened
            request = acquire_request(f"crowd/{number}", max_hold=0)
            command = session_pb2.SessionCommand(request_id=1, acquire=request)
            await stream.write(session_pb2.SessionRequest(commands=[command]))
            response = (await _events(stream))[0].reply.acquire
            assert outcome(response) == "ACQUIRED", response
            return opened, response.grant
        both = self._loop.run_until_complete(self._each(daemon, one))
        self._opened, self.grants = [opened for opened, _ in both], [grant for _, grant in both]

    def come_back(self, daemon):
        """What each is told on its return."""
        async def one(stream, number):
            opened, grant = self._opened[number], self.grants[number]
            open_again = self._open()
            open_again.resume.session_id, open_again.resume.resume_secret = opened.session_id, opened.resume_secret
            open_again.resume.holds.add(key=grant.key, owner=grant.owner, hold_id=grant.hold_id, mode=grant.mode)
            await stream.write(session_pb2.SessionRequest(open=open_again))
            return (await _events(stream))[0].opened
        self._opened = self._loop.run_until_complete(self._each(daemon, one))
        return self._opened

    def _open(self):
        return session_pb2.SessionOpen(protocol=1, ttl=duration(_SECONDS), lease=duration(_SECONDS), reconnect_grace=duration(_SECONDS))

    async def _each(self, daemon, do):
        channels = [grpc.aio.insecure_channel(daemon.address, [("grpc.use_local_subchannel_pool", 1)])
                    for _ in range(0, self._size, _ON_A_CHANNEL)]
        self._streams = [lock_pb2_grpc.LockServiceStub(channels[number // _ON_A_CHANNEL]).Session()
                         for number in range(self._size)]
        turns = asyncio.Semaphore(_AT_ONCE)

        async def in_turn(number):
            async with turns:
                return await do(self._streams[number], number)
        return await asyncio.gather(*map(in_turn, range(self._size)))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for stream in self._streams:
            stream.cancel()
        self._loop.run_until_complete(asyncio.sleep(0))
        self._loop.close()


async def _events(stream):
    message = await asyncio.wait_for(stream.read(), TIMEOUT)
    assert message is not grpc.aio.EOF, await stream.details()
    return message.events
