# SPDX-License-Identifier: Apache-2.0
"""Sequences of operations: how a seed becomes one, its text form, and the timeline on which it runs."""
import random
from typing import NamedTuple

from framework.waiting import boot_now, boot_to

_GAPS = (0.2, 0.5, 1.0, 2.0, 3.0)


class NotApplicable(Exception):
    """The operation makes no sense in the current state, for example a failover without a replica."""


class Step(NamedTuple):
    operation: str
    choice: int  # selects the operation's target and variant
    gap: float  # seconds until the next step

    def __str__(self):
        return f"{self.operation}:{self.choice}:{self.gap:g}"

    @classmethod
    def parse(cls, text):
        operation, choice, gap = (text.split(":") + [None, None])[:3]
        return cls(operation, int(choice or 0), float(gap or 1))


def sequence_of(seed, weights, network_operations, hazards):
    chance = random.Random(seed)
    operations = chance.choices(list(weights), list(weights.values()), k=chance.choice([2, 3, 4, 4, 5, 5]))
    steps = [Step(operation, chance.randrange(12), chance.choice(_GAPS)) for operation in operations]
    # Most real primaries were promoted at some time, which leaves traces in their data.
    was_promoted = "failback" in weights and seed % 4 == 3
    if was_promoted:
        steps = [Step("crash", 0, 3), *steps[:4]]
    if chance.random() < 0.6:
        steps.insert(chance.randrange(len(steps)), Step("connections-break", chance.randrange(12), 0))
    if network_operations and chance.random() < 0.6:
        steps.insert(chance.randrange(len(steps)), Step(chance.choice(network_operations), chance.randrange(12), chance.choice(_GAPS)))
    failovers = [number for number, step in enumerate(steps) if step.operation in ("crash", "failover", "failback")]
    if failovers and seed % 5 == 2:  # as in a rollout; the replica may or may not get the daemon's last write
        steps.insert(chance.choice(failovers), Step("daemon-drains", chance.randrange(12), chance.choice(_GAPS[:3])))
    for _ in range(chance.choice([0, 1, 1, 1, 2]) if hazards else 0):
        (hazard,) = chance.choices(list(hazards), list(hazards.values()))
        steps.insert(chance.randrange(len(steps) + 1), Step(hazard, chance.randrange(12), chance.choice(_GAPS)))
    return steps


def pick(candidates, choice):
    if not candidates:
        raise NotApplicable
    return candidates[choice % len(candidates)]


class Timeline:
    """Runs the later halves of operations, such as the end of a stall, on the main thread, which may start programs."""

    def __init__(self):
        self.began = boot_now()
        self.last_action = self.began
        self.log = []
        self._pending = []

    def note(self, text):
        self.last_action = boot_now()
        self.log.append((self.last_action, text))

    def when(self, condition, action):
        self._pending.append((condition, action))

    def after(self, seconds, action):
        due = boot_now() + seconds
        self.when(lambda: boot_now() >= due, action)

    def run(self, seconds, until=lambda: False):
        """Returns the result of `until` as soon as it is true, or a false value after `seconds`."""
        end = boot_now() + seconds
        while not (result := until()) and boot_now() < end:
            for entry in list(self._pending):
                if entry[0]():
                    self._pending.remove(entry)
                    entry[1]()
            boot_to(min(end, boot_now() + 0.05))
        return result

    def drain(self, seconds):
        self.run(seconds, until=lambda: not self._pending)
        self._pending.clear()
