# SPDX-License-Identifier: Apache-2.0
"""What a session asks for in `open`, and what each `opened` grants."""

import os
from dataclasses import dataclass
from typing import Self

from ._candidates import Peer
from ._config import Config
from ._pb.session_pb2 import ClientProcess, SessionOpen, SessionOpened
from ._validity import seconds, set_seconds

_RESUME, _DETACH, _HEALTH = "resume", "detach", "health"
_FALLBACK_GRACE = 2  # for a move to a daemon that knows neither feature


@dataclass(frozen=True)
class Terms:
    """How a session behaves until its next `opened`."""

    survives_break: bool = False
    can_detach: bool = False
    direct: bool = False
    ttl: float = 0
    grace: float = 0

    @classmethod
    def granted(cls, config: Config, opened: SessionOpened, *, resumed: bool) -> Self:
        resume, ttl = _RESUME in opened.features, seconds(opened.ttl)
        detach = resume or _DETACH in opened.features
        grace = 0 if detach else _grace(config, resumed)
        # Without a TTL, the client cannot tell when a grace began.
        return cls(resume or bool(grace and ttl), detach, resume and opened.direct, ttl, grace)

    @property
    def outlasts_stalls(self) -> bool:
        """Whether the daemon renews the holds for as long as this process lives."""
        return self.direct and not self.ttl


def request_terms(config: Config, peer: Peer, *, resumed: bool) -> SessionOpen:
    message = SessionOpen(protocol=1, client_name=config.name, features=[_HEALTH])
    set_seconds(message.ttl, config.ttl)
    set_seconds(message.reconnect_grace, _grace(config, resumed))
    if config.release_on_disconnect:
        message.features.append(_DETACH)
    elif not config.reconnect_grace:
        message.features.extend((_RESUME, _DETACH))
        if process := _process(peer):
            message.process.CopyFrom(process)
    return message


def _grace(config: Config, resumed: bool) -> float:
    return config.reconnect_grace or (_FALLBACK_GRACE if resumed else 0)


def _process(peer: Peer) -> ClientProcess | None:
    """None without Linux's /proc."""
    try:
        with open("/proc/sys/kernel/random/boot_id", "rb") as file:
            boot_id = file.read().decode().strip()
        process = ClientProcess(boot_id=boot_id, pid_namespace=os.stat("/proc/self/ns/pid").st_ino, pid=os.getpid())
        if isinstance(peer, bytes):
            socket = os.stat(peer)
            process.socket_device, process.socket_inode = socket.st_dev, socket.st_ino
        else:
            process.port = peer[1]
    except OSError, ValueError:
        return None
    return process
