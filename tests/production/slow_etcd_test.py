# SPDX-License-Identifier: Apache-2.0
"""The documented user's locks are spread over many etcd leases. On a slow store, their renewals cannot wait for new ones."""

import json
from collections import Counter
from contextlib import ExitStack, closing

from framework.daemon import Daemon
from framework.etcd_group import EtcdGroup
from framework.raw_session import RawSession
from framework.relay import Relay
from framework.waiting import TIMEOUT, boot_now, boot_to

LEASE = 15
LOCKS = 180  # their renewals fit in etcd's flow-control window


def test_many_locks_survive_responses_that_take_a_fifth_of_the_lease(stack: ExitStack, folder: str) -> None:
    etcd = stack.enter_context(EtcdGroup(folder))
    (port,) = etcd.members
    relay = stack.enter_context(closing(Relay(("127.0.0.1", 0), ("127.0.0.1", port))))
    daemon = stack.enter_context(Daemon(etcd.require_login().replace(f":{port}", f":{relay.port}")))
    session = stack.enter_context(RawSession(daemon.address, ttl=300, lease=LEASE))
    grants = [pending.result(TIMEOUT).grant for pending in [session.begin_acquire(f"k{number}") for number in range(LOCKS)]]
    holds = [session.holds[grant.hold_id] for grant in grants]
    relay.delay = LEASE / 5 - 0.1
    fullest, end = 0, boot_now() + 3 * LEASE
    while boot_now() < end:
        boot_to(boot_now() + relay.delay)
        records = json.loads(etcd.run("etcdctl get --prefix holdfast/default/ --write-out=json"))["kvs"]
        fullest = max(fullest, *Counter(record["lease"] for record in records).values())
    relay.delay = 0
    assert sum(bool(hold.lost) for hold in holds) == 0
    assert fullest > 64, "renewals use a full lease instead of waiting"
