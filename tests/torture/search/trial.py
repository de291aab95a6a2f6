# SPDX-License-Identifier: Apache-2.0
"""Runs one sequence on servers of its own, and has it judged."""
import tempfile
import threading
from contextlib import ExitStack, closing
from dataclasses import dataclass, field

import grpc
import hazards
import judge
import network
import redis
from consensus import Etcd, ZooKeeper
from fleet import OPERATIONS, WEIGHTS, Fleet
from hosts import Hosts
from load import TAGS, Load, tag_of
from redlock import Redlock, RedlockOfFive
from replicated import MovingAddress, Sentinel
from single import Single

from cluster import Cluster, ValkeyCluster
from framework.requests import Refused
from framework.unary_client import UnaryClient
from framework.waiting import boot_now
from postgres import PooledPostgres, Postgres, SynchronousPostgres
from schedule import NotApplicable, Timeline
from servers import RedisTopology

TOPOLOGIES = {"sentinel": Sentinel, "address": MovingAddress, "cluster": Cluster, "valkey": ValkeyCluster, "etcd": Etcd,
              "zookeeper": ZooKeeper, "postgres": Postgres, "postgres-sync": SynchronousPostgres, "pgbouncer": PooledPostgres,
              "redlock": Redlock, "redlock-5": RedlockOfFive, "single": Single}
LEASE = 6  # longer than two failovers, so that a replica that missed both can still look recent


@dataclass
class Result:
    faults: list = field(default_factory=list)  # (kind, time, text)
    events: list = field(default_factory=list)  # (time, text)
    logs: dict = field(default_factory=dict)
    grants: int = 0
    losses: int = 0
    longest_pause: float = 0
    recovered: bool = True  # false: the store itself did not work again

    @property
    def kinds(self):
        return {kind for kind, _, _ in self.faults}


def weights_of(topology):
    return {**TOPOLOGIES[topology].WEIGHTS, **WEIGHTS}


def hazards_of(topology: str) -> dict[str, int]:
    return getattr(TOPOLOGIES[topology], "HAZARDS", {})


def _default_leases(operations: set[str], seed: int) -> tuple[int, int]:
    """That of the locks, and --max-lease. Only a shorter lease expires on a replaced primary while that may still grant."""
    if "cut-zone" not in operations:
        return LEASE, LEASE
    return LEASE if seed % 3 else 2 * LEASE, 2 * LEASE


def operations_of(topology):
    return [*TOPOLOGIES[topology].WEIGHTS, *sorted(OPERATIONS), *network.OPERATIONS, *hazards_of(topology)]


class OutageMonitor:
    """The spans in which the store, or a shard of it, could not serve any client."""

    def __init__(self, store):
        self.spans = []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, args=(store,), daemon=True)
        self._thread.start()

    def close(self):
        self._stop.set()
        self._thread.join()

    def _run(self, store):
        last = boot_now()
        while not self._stop.wait(0.3):
            # A check that hangs has met a server that clients wait for too.
            if not store.is_available() or boot_now() - last > 1:
                self.spans.append((last, boot_now()))
            last = boot_now()


def _perform(step, target, timeline):
    operation = getattr(target, step.operation.replace("-", "_"))
    timeline.note(f"{step} begins")
    try:
        timeline.note(f"{step.operation} {operation(step.choice)}")
    except NotApplicable:
        timeline.note(f"{step.operation} does not apply")
    except redis.RedisError as error:  # an operator's command can fail too
        timeline.note(f"{step.operation} failed: {error}")
    timeline.run(step.gap)


def _await_grants(load, timeline, seconds):
    """Waits until every shard has granted a lock from now on."""
    since = boot_now()
    return timeline.run(seconds, until=lambda: set(TAGS) <= {tag_of(use.key) for use in load.uses if use.sent > since})


def _left_locked(load, fleet, timeline, lateness):
    """No key keeps a holder after the clients stop. A request in flight has one lease to be granted, and another to expire."""
    def held():
        try:
            return [f"{state.key} is still held: {' '.join(str(state.holders[0]).split())}; "
                    f"granted to {[use.client + ' (re-entry)' * use.reentry for use in load.uses if use.key == state.key]}"
                    for state in (client.inspect(listed.key) for listed in client.list()) if state.holders]
        except (grpc.RpcError, Refused) as error:
            return [f"cannot list the keys: {error}"]

    load.winding_down = True
    deadline = boot_now() + 2 * load.lease + lateness + judge.PAUSE_SLACK
    with UnaryClient(fleet.quiet.address) as client:
        while (remaining := held()) and boot_now() < deadline:
            timeline.run(0.5)
    return [("stuck", boot_now(), text) for text in remaining]


def _describe(use, start):
    loss = f", lost at {use.lost_at - start:.3f} ({use.loss})" if use.loss else ""
    return (f"{use.key} to {use.client} at {use.daemon.name}, token {use.token}{', shared' * use.shared}: requested at {use.sent - start:.3f}, "
            f"used from {use.began - start:.3f} to {use.ended - start:.3f}{loss}")


def run(topology, seed, sequence, *, sticky, only, light, lease, older):
    operations = {step.operation for step in sequence}
    lease, max_lease = (lease, lease) if lease else _default_leases(operations, seed)
    timeline, result, store_steps = Timeline(), Result(), []
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-"))
        hosts = stack.enter_context(closing(Hosts(folder, zoned="cut-zone" in operations, own_clocks="clock-step" in operations)))
        store = stack.enter_context(closing(TOPOLOGIES[topology](folder, timeline)))
        store.hosts = hosts
        store.start(seed, max_lease)
        fleet = stack.enter_context(closing(Fleet(store.url, max_lease, folder, timeline, getattr(store, "daemon_options", ()), older)))
        links = stack.enter_context(closing(network.Network(fleet, lease, timeline)))
        if hosts.zoned or operations.intersection(network.OPERATIONS):
            links.install(folder, hosts)
        hazard = hazards.Hazards(store, hosts, fleet, max_lease, timeline)
        targets = dict.fromkeys(OPERATIONS, fleet) | dict.fromkeys(network.OPERATIONS, links) | dict.fromkeys(hazards.OPERATIONS, hazard)
        fleet.start()
        store.fleet, store.sequence = fleet, sequence
        load = Load(fleet, lease, seed, sticky=sticky, only=only, light=light, renews_released=isinstance(store, Postgres))
        with closing(load), closing(OutageMonitor(store)) as outages:
            assert _await_grants(load, timeline, 30), "no lock is granted before the first operation"
            store.on_load()
            timeline.run(1.5)
            timeline.began = boot_now()
            for step in sequence:
                if hosts.zoned and step.operation in store.COMMANDS:
                    hazard.await_network()
                began = boot_now()
                target = targets.get(step.operation, store)
                _perform(step, target, timeline)
                if target in (store, hazard):
                    store_steps.append((began, boot_now()))
                if step.operation in Cluster.MOVES:
                    hazard.note_move(began, store.moved_tags)
            timeline.run(links.until - boot_now())
            hazard.finish()
            timeline.drain(5)
            began = boot_now()
            store.heal()
            if operations.intersection(Cluster.MOVES):  # healing completes them
                hazard.note_move(began, store.moved_tags)
            result.recovered = bool(timeline.run(20, until=store.is_available))
            if result.recovered:
                _await_grants(load, timeline, 2 * max_lease + hazard.lateness + judge.PAUSE_SLACK)
                timeline.run(2)  # for the rivals to try the keys that were held meanwhile
            end = boot_now()
            if result.recovered:
                result.faults += _left_locked(load, fleet, timeline, max_lease - lease + hazard.lateness)
        result.faults += [("crash", end, f"{name} has exited") for name in fleet.crashed()]
        result.logs = store.logs() | {member.name: "\n".join(life.log.text() for life in member.lives) for member in fleet.started()}

    result.logs["grants"] = "\n".join(_describe(use, timeline.began) for use in load.uses)
    fleet_faults = [fault for member in fleet.members for fault in member.faults]
    away = outages.spans + links.outages + hazard.cuts
    returns = [*getattr(store, "returns", ()), *(healed for _, healed in hazard.cuts)]
    disturbances = [*(moment for moment, _ in timeline.log), *(last for _, last in away)]
    if isinstance(store, Cluster):  # a grace period can begin only once the cluster has noticed a cut
        disturbances += [first + store.ZONED_NODE_TIMEOUT for first, _ in hazard.cuts]
    for member in fleet.members:
        member.started_at = member.first_contacts()
    starts = [moment for member in fleet.members for moment in member.started_at]
    has_ledger = isinstance(store, RedisTopology)
    for tag in (*TAGS, ""):
        uses = [use for use in load.uses if tag_of(use.key) == tag]
        forward_steps = [*hazard.forward_steps, *(last for _, last in hazard.moves[tag])]
        unnoticed = [*store.wiped_at, *hazard.traceless, *forward_steps]
        result.faults += judge.overlaps(uses, unnoticed, forward_steps, hazard.long_steps, starts)
        result.faults += judge.false_losses(uses, lease, away, fleet_faults, store_steps + hazard.cuts, links.slow, returns, unnoticed,
                                            hazard.removals + hazard.moves[tag], hazard.skewed_at, hazard.long_steps, has_ledger,
                                            store.splits_of(tag, store_steps) if has_ledger else [])
        if not store.wiped_at and not isinstance(store, Redlock):  # where a reader in doubt gets a greater one
            result.faults += judge.readers_tokens(uses, [*((step, step) for step in hazard.forward_steps), *hazard.moves[tag]])
    result.faults += [*judge.long_pauses(load.uses, end, max_lease + hazard.lateness, disturbances), *judge.revivals(load.revived)]
    if not store.wiped_at:
        result.faults += judge.falling_tokens(load.uses, redlock=isinstance(store, Redlock))
    result.faults = [(kind, moment - timeline.began, text) for kind, moment, text in result.faults]
    result.events = [(moment - timeline.began, text) for moment, text in timeline.log]
    result.grants, result.losses = len(load.uses), sum(bool(use.loss) for use in load.uses)
    result.longest_pause = max(last - first for _, first, last in judge.pauses(load.uses, end))
    return result
