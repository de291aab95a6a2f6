# SPDX-License-Identifier: Apache-2.0
"""What tooz's own tests do not cover."""

import pytest
from helpers import is_free
from tooz import ToozError, coordination


def test_stopping_a_tooz_coordinator_keeps_the_key_of_a_block(key):
    coordinator = coordination.get_coordinator("holdfast://", b"member")
    coordinator.start()
    assert coordinator.get_lock(f"{key}/plain".encode()).acquire()
    with coordinator.get_lock(key.encode()) as lock:
        coordinator.stop()
        assert not lock.is_still_owner() and not is_free(key) and is_free(f"{key}/plain")
    assert is_free(key, wait=20)


def test_flags_in_the_url():
    url = "holdfast://?reconnect_grace=5&background_release=true&release_on_disconnect="
    with pytest.raises(ToozError, match="cannot be combined"):
        coordination.get_coordinator(url + "true", b"member").start()
    coordination.get_coordinator(url + "false", b"member").start()


def test_tooz_rejects_near_misses_and_warns_of_other_options(caplog):
    for query, message in (("maxHold=5", "max_hold"), ("ttl=soon", "ttl")):
        with pytest.raises(ToozError, match=message):
            coordination.get_coordinator(f"holdfast://?{query}", b"member")
    coordination.get_coordinator("holdfast://?socket_keepalive=1", b"member")
    assert "socket_keepalive" in caplog.text
