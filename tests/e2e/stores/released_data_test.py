# SPDX-License-Identifier: Apache-2.0
"""Records that the release c72b093 wrote to ZooKeeper and etcd open whole.

The fixture has an exclusive lock, a read lock and a permit, each with its key as its note, and a key within its minimum hold.
"""
import base64
import json
import pathlib
from types import SimpleNamespace

import pytest

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.requests import outcome
from framework.unary_client import UnaryClient
from framework.zookeeper_group import ZooKeeperGroup

FIXTURE = json.loads((pathlib.Path(__file__).parent / "fixtures/c72b093.json").read_text())


@pytest.mark.parametrize("kind", ["zookeeper", "etcd"])
def test_released_records_keep_their_holders(kind, folder):
    with {"zookeeper": ZooKeeperGroup, "etcd": EtcdGroup}[kind](folder) as group:
        group.put({name: base64.b64decode(value) for name, value in FIXTURE[kind]["records"].items()})
        with Daemon(group.url) as daemon, UnaryClient(daemon.address) as client:
            assert outcome(client.try_acquire("min-hold")) == "BUSY"
            for fields in FIXTURE[kind]["grants"]:
                grant = SimpleNamespace(**fields)
                (holder,) = client.try_acquire(grant.key).holders
                assert (holder.hold_id, holder.mode, holder.note) == (grant.hold_id, grant.mode, grant.key)
                client.renew(grant)
                assert client.release(grant) == 0
                client.acquire(grant.key)
