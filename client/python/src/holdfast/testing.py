# SPDX-License-Identifier: Apache-2.0
"""Runs the real daemon for a test. With pytest, use the fixture `holdfast_server`."""

import contextlib
import functools
import os
from collections.abc import Sequence
from typing import Self, TypeVar, Unpack

from . import _blocking, _broker, aio
from ._calls import RESPONSE_TIMEOUT, Call
from ._config import ClientOptions, File
from ._core import BaseClient
from ._daemon import Daemon, find_binary
from ._handle import run_blocking, wait_blocking
from ._holds import Hold
from ._loop import Task
from ._pb.admin_pb2 import ForceReleaseRequest, ForceReleaseResponse
from ._request import Keys, LockOptions, check_keys
from ._validity import clock
from .errors import ClientClosedError, HoldfastError, InvalidArgumentError, NotHeldError, UnavailableError

__all__ = ["Server"]

C = TypeVar("C", bound=BaseClient)

_CREDENTIALS = ("AUTH_TOKEN", "AUTH_TOKEN_FILE", "TLS_CA", "TLS_CERT", "TLS_KEY", "TLS_SERVER_NAME")


class _Client(_blocking.Client):
    _use_env = False


class _AioClient(aio.Client):
    _use_env = False


class Server:
    """A daemon with an empty embedded store on a private socket. It ends with this process, even after SIGKILL.

    The methods block briefly and need no event loop, so asyncio tests call them as they are.
    """

    address: str
    namespace: str  #: Unique if the daemon was already running. Otherwise empty, which means the daemon's default.

    def __init__(self, *, binary: File | None = None, address: str | None = None, args: Sequence[str] = ()) -> None:
        """Starts `binary` with the extra flags `args`, or uses the running daemon at `address`.

        Without either, it takes the first of HOLDFAST_TEST_ADDRESS, HOLDFAST_TEST_BINARY, the package
        `holdfast-server` and PATH. Raises `UnavailableError` if there is no daemon or it fails to start.
        """
        if binary and address:
            raise InvalidArgumentError("pass either binary or address")
        if isinstance(args, str):
            raise InvalidArgumentError("args must be a list of flags")
        self._daemon: Daemon | None = None
        self._clients: list[BaseClient] = []
        self._stopped = False
        if not binary and (running := address or os.environ.get("HOLDFAST_TEST_ADDRESS")):
            self.address, self.namespace = running, f"test-{os.urandom(8).hex()}"
        else:
            self._daemon = Daemon(binary or find_binary(), args)
            self.address, self.namespace = self._daemon.address, ""
        self._rival = self.client(name="holdfast.testing")

    @property
    def env(self) -> dict[str, str]:
        """The variables that point a default client, or a child process, at this server. Credentials are empty."""
        credentials = {f"HOLDFAST_{name}": "" for name in _CREDENTIALS}
        return {"HOLDFAST_ADDRESS": self.address, "HOLDFAST_NAMESPACE": self.namespace, **credentials}

    def client(self, **options: Unpack[ClientOptions]) -> _blocking.Client:
        """A new client that ignores the HOLDFAST_* variables. It is closed with the server."""
        return self._new_client(_Client, options)

    def aio_client(self, **options: Unpack[ClientOptions]) -> aio.Client:
        """Like `client`, for asyncio."""
        return self._new_client(_AioClient, options)

    def hold(self, key: Keys, **options: Unpack[LockOptions]) -> _blocking.Lock:
        """Makes the key busy until the result is released or its `with` block ends.

        Raises `LockBusyError` if the key is already held.
        """
        defaults: LockOptions = {"max_hold": 0, "reentrant": False}
        return self._rival.acquire(key, wait=0, **(defaults | options))

    def lose(self, key: str) -> None:
        """Takes the key from its holders, who see a loss with the reason `FORCED`. The key is free at once.

        Holders in this process know of the loss when it returns. Raises `NotHeldError` if nobody holds the key.
        """
        holds = self._holds(check_keys([key])[0])
        response = self._force_release(key)
        if not response.ended:
            raise NotHeldError(f"nobody holds {key!r}")
        listed = {holder.hold_id for holder in response.holders}  # at most 16
        ended = [hold for hold in self._holds(key) if hold.id in listed]
        if response.ended > len(listed):
            ended += [hold for hold, namespace in holds.items() if namespace == self.namespace]
        for claim in [claim for hold in ended for claim in hold.claims.copy()]:
            notified = Call()
            claim.listen(notified.finish)
            wait_blocking(notified)
            if notified.error:
                raise notified.error

    def stop(self) -> None:
        """Closes the clients, stops the daemon and removes its socket. Further calls do nothing."""
        self._stopped = True
        try:
            while self._clients:
                run_blocking(self._clients.pop()._close())
        finally:
            if self._daemon:
                self._daemon.stop()
                gone = UnavailableError("the test server was stopped")
                for broker in _broker.active.copy():  # it will not return, so nobody need wait for it
                    if broker.dialer.config.addresses == [self.address] and not broker.loop.inherited:
                        broker.loop.post(functools.partial(broker.end_sessions, gone))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def _new_client(self, kind: type[C], options: ClientOptions) -> C:
        if self._stopped:
            raise ClientClosedError("the test server was stopped")
        defaults: ClientOptions = {"namespace": self.namespace}
        client = kind(self.address, **(defaults | options))
        self._clients.append(client)
        return client

    def _force_release(self, key: str) -> ForceReleaseResponse:
        broker, done, response = self._rival._broker(), Call(2 * RESPONSE_TIMEOUT), ForceReleaseResponse()
        request = ForceReleaseRequest(namespace=self.namespace, key=key, immediate=True, note="holdfast.testing")

        def call() -> Task[None]:
            try:
                connection = yield from broker.dialer.connect(broker.loop, clock() + RESPONSE_TIMEOUT)
                with contextlib.closing(connection):
                    reply = yield from connection.unary(
                        "ForceRelease", request, ForceReleaseResponse, "holdfast.v1.AdminService"
                    )
                response.CopyFrom(reply)
                done.finish()
            except HoldfastError as error:
                done.finish(error)

        broker.loop.post(lambda: broker.loop.spawn(call()))
        wait_blocking(done)
        if done.error:
            raise done.error
        return response

    def _holds(self, key: str) -> dict[Hold, str]:
        """This process's holds of the key, with their client's namespace. The I/O threads change the tables."""
        return {
            hold: broker.dialer.config.namespace
            for broker in _broker.active.copy()
            if self.address in broker.dialer.config.addresses and not broker.loop.inherited
            for session in broker._sessions.copy()
            for hold in session.holds.by_id.copy().values()
            if hold.key == key
        }
