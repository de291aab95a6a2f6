# SPDX-License-Identifier: Apache-2.0
"""The only daemon of an embedded store is replaced. The plain lock is on a Redis that is away for the same time."""

import shutil
import signal
import uuid
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from framework.daemon import Daemon
from framework.redis_server import RedisNode
from framework.waiting import boot_now, boot_to
from framework.zones import Zones
from orders import Orders

AWAY = 2
WITH_BOOT_ID = ("unshare", "--user", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"')


@pytest.mark.parametrize("volume", ["stays", "moves to another node", "is lost"])
def test_the_daemon_is_replaced(stack: ExitStack, folder: str, zones: Zones, check_routine: Callable[..., None], volume: str) -> None:
    is_lost = volume == "is lost"
    daemon = stack.enter_context(Daemon(f"memory:{folder}/volume"))
    node = stack.enter_context(RedisNode(folder, "--save", "" if is_lost else "3600 1")).start()
    boot_id = Path(folder, "boot_id")
    boot_id.write_text(f"{uuid.uuid4()}\n")

    def replace() -> None:
        for program in (daemon.program, node.program):
            program.signal(signal.SIGTERM)
            program.wait()
        if is_lost:
            shutil.rmtree(f"{folder}/volume")
        boot_to(boot_now() + AWAY)
        node.start()
        stack.enter_context(Daemon(daemon.store, "--empty-state=grace", listen=daemon.address,
                                   wrapper=(*WITH_BOOT_ID, boot_id) if volume == "moves to another node" else (), ready=False))

    check_routine(Orders(stack, [(("holdfast", daemon.address), {})] * 3), Orders.on_redis_py(stack, zones, servers=[node.port]),
                  replace, full_grace=is_lost)
