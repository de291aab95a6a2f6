# SPDX-License-Identifier: Apache-2.0
"""What `inspect` returns. Times are seconds."""

from dataclasses import dataclass
from typing import Literal

from ._pb import requests_pb2, types_pb2
from ._validity import seconds

Mode = Literal["exclusive", "shared", "permit"]

_MODES: dict[int, Mode] = {types_pb2.MODE_SHARED: "shared", types_pb2.MODE_PERMIT: "permit"}


@dataclass(frozen=True)
class ClientInfo:
    """The program behind a hold or a wait, as it describes itself. Only `principal` is authenticated."""

    name: str
    host: str
    pid: int  #: 0 if unknown.
    principal: str


@dataclass(frozen=True)
class Holder:
    """A holder of a key. In an election it is the leader, and `note` is its value."""

    note: str
    token: int
    mode: Mode
    held_for: float | None  #: None for a lock that another program took directly in the store.
    expires_in: float | None  #: Unless it is renewed. None if such a lock has no expiry.
    client: ClientInfo | None  #: None if the daemon does not know it.


@dataclass(frozen=True)
class Waiter:
    """A waiting acquire. In an election it is a candidate, and `note` is its value."""

    note: str
    mode: Mode
    waiting_for: float
    client: ClientInfo | None


@dataclass(frozen=True)
class KeyState:
    """A key at one past moment. To act on a free key, use `try_acquire`."""

    key: str
    locked: bool  #: It has a holder, or a minimum hold or release delay keeps it.
    holders: tuple[Holder, ...]  #: At most 1,000.
    holder_count: int
    waiters: tuple[Waiter, ...]  #: The next one first, at most 100. Those at other daemons can be 0.5 s late.
    waiter_count: int


def _client(entry: types_pb2.Holder | types_pb2.WaiterInLine) -> ClientInfo | None:
    client = entry.client
    return ClientInfo(client.name, client.host, client.pid, client.principal) if entry.HasField("client") else None


def _holder(holder: types_pb2.Holder) -> Holder:
    return Holder(
        holder.note,
        holder.fencing_token,
        _MODES.get(holder.mode, "exclusive"),
        seconds(holder.held_for) if holder.HasField("held_for") else None,
        seconds(holder.expires_in) if holder.HasField("expires_in") else None,
        _client(holder),
    )


def _waiter(waiter: types_pb2.WaiterInLine) -> Waiter:
    return Waiter(waiter.note, _MODES.get(waiter.mode, "exclusive"), seconds(waiter.waiting_for), _client(waiter))


def key_state(key: str, state: requests_pb2.KeyState) -> KeyState:
    holders, waiters = tuple(map(_holder, state.holders)), tuple(map(_waiter, state.waiters))
    return KeyState(key, not state.free, holders, state.holder_count, waiters, state.queue_length)
